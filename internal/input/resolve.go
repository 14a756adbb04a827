package input

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/shorten"
)

const (
	// maxAliased bounds how many nodes aliases (*name) may add to a file: a few
	// lines of aliases of aliases would otherwise fill the memory.
	maxAliased = 100_000
	// maxAdded bounds the text that aliases and references add to a file.
	maxAdded = 64 << 20
	// maxDoubts bounds the warnings about the characters of a file.
	maxDoubts = 1000
	// maxShownKey bounds a key in a message, in bytes.
	maxShownKey = 256
)

// Syntax says where a value has references.
type Syntax int

const (
	// Everywhere takes each ${ for a reference, and $${ for a literal ${.
	Everywhere Syntax = iota
	// WhereNamed is like Everywhere in a value that has ${env: or ${file:, and else like WholeValues.
	// So a password with ${ in it needs no escape.
	WhereNamed
	// WholeValues takes only a whole value for a reference, as upstream does.
	WholeValues
	// Nowhere is for a file with shell commands.
	Nowhere
)

// Resolver replaces the aliases of a YAML tree by what they stand for, and the references in its
// values by their content.
type Resolver struct {
	Syntax  Syntax
	Sources map[string]Source
	// Verbatim, if it is set, names the keys whose files are taken as nodes read them, with their line ends.
	Verbatim   func(key string) bool
	Fail, Warn Report
}

// Resolve returns a copy of a tree. For the values in which it has replaced a reference, it also
// returns what the file says, since messages must show no secret.
func (r Resolver) Resolve(root *yaml.Node) (resolved *yaml.Node, spelled map[*yaml.Node]string) {
	run := resolution{Resolver: r, spelled: map[*yaml.Node]string{}, open: map[*yaml.Node]bool{}}
	return run.copy(root, false), run.spelled
}

// resolution is one run of a Resolver.
type resolution struct {
	Resolver
	spelled map[*yaml.Node]string

	// steps lead to the node that is being copied. A path is made of them only for a message,
	// since a path for every node would cost the square of the depth.
	steps   []step
	open    map[*yaml.Node]bool // anchors that are being copied
	aliased int                 // nodes copied for aliases so far
	added   int                 // bytes that aliases and references stood for so far
	doubts  int                 // warnings so far
	full    bool                // aliased or added has reached its bound
}

// Report takes what there is to say about a key.
type Report func(line int, key, text string)

// step is a key of a map or, without one, a place in a list.
type step struct {
	key  *yaml.Node
	item int
}

// Source returns what a reference of one kind stands for.
type Source func(argument string) (string, error)

// SystemSources are the environment and the file system.
func SystemSources(ctx context.Context) map[string]Source {
	return map[string]Source{"env": readEnvironment, "file": func(path string) (string, error) {
		content, err := Read(ctx, path, Reference)
		return string(content), err
	}}
}

func readEnvironment(name string) (string, error) {
	content, ok := os.LookupEnv(name)
	if !ok {
		return "", errors.New("the environment variable is not set")
	}
	return content, nil
}

// KeyPath names a key below a path, for messages.
func KeyPath(path, key string) string {
	key = shorten.Text(key, maxShownKey, "…")
	if key == "" || strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }) {
		key = strconv.Quote(key)
	}
	if path == "" {
		return key
	}
	return path + "." + key
}

// ItemPath names an item of a list, for messages.
func ItemPath(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

// path names the node that is being copied.
func (r *resolution) path() string {
	const deepest = 12 // No known key lies deeper.
	path := ""
	for _, step := range r.steps[:min(len(r.steps), deepest)] {
		if step.key == nil {
			path = ItemPath(path, step.item)
		} else {
			path = KeyPath(path, step.key.Value)
		}
	}
	return path
}

func (r *resolution) copy(node *yaml.Node, aliased bool) *yaml.Node {
	if aliased {
		if r.aliased++; !r.add(node, len(node.Value)) {
			return empty(node)
		}
	}
	switch {
	case node.Kind == yaml.AliasNode:
		return r.follow(node)
	case node.Kind == yaml.ScalarNode:
		r.doubt(node, aliased)
		return r.scalar(node)
	case node.Anchor != "":
		r.open[node] = true
		defer delete(r.open, node)
	}
	result := *node
	result.Content = slices.Clone(node.Content)
	for i, child := range node.Content {
		next := step{item: i}
		if node.Kind == yaml.MappingNode {
			next.key = node.Content[i-i%2]
		}
		r.steps = append(r.steps, next)
		if child != next.key {
			result.Content[i] = r.copy(child, aliased)
		} else if r.doubt(child, aliased); aliased { // A key is taken as it is.
			r.add(child, len(child.Value))
		}
		r.steps = r.steps[:len(r.steps)-1]
	}
	return &result
}

// doubt warns about a key or value where it is written, and not at each alias.
func (r *resolution) doubt(node *yaml.Node, aliased bool) {
	if aliased || r.doubts >= maxDoubts {
		return
	}
	if text := Doubt(node); text != "" {
		r.doubts++
		r.Warn(node.Line, r.path(), text)
	}
}

// add counts text that is not in the file, and reports whether there is room for it.
func (r *resolution) add(node *yaml.Node, bytes int) bool {
	if r.added += bytes; r.added > maxAdded && !r.full {
		r.full = true
		r.Fail(node.Line, r.path(), fmt.Sprintf("aliases and references stand for more than %d MiB", maxAdded>>20))
	}
	return !r.full
}

func (r *resolution) follow(node *yaml.Node) *yaml.Node {
	switch {
	case r.full:
		return empty(node)
	case r.aliased >= maxAliased:
		r.full = true
		r.Fail(node.Line, r.path(), fmt.Sprintf("aliases stand for more than %d values", maxAliased))
		return empty(node)
	case r.open[node.Alias]:
		r.Fail(node.Line, r.path(), fmt.Sprintf("alias *%s stands inside its own anchor", node.Value))
		return empty(node)
	}
	return r.copy(node.Alias, true)
}

func empty(node *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: node.Line, Column: node.Column}
}

func (r *resolution) scalar(node *yaml.Node) *yaml.Node {
	if r.full || node.ShortTag() != "!!str" || !strings.Contains(node.Value, "${") {
		return node
	}
	result := *node
	whole := strings.HasPrefix(node.Value, "${") && strings.HasSuffix(node.Value, "}")
	named := strings.Count(node.Value, "${env:") + strings.Count(node.Value, "${file:")
	switch {
	case r.Syntax == Nowhere, r.Syntax == WholeValues && !whole:
		return node
	case r.Syntax == WholeValues, r.Syntax == WhereNamed && whole && named <= 1: // The path may have braces.
		result.Value, _ = r.content(node, r.path(), node.Value[2:len(node.Value)-1], true)
	case r.Syntax == WhereNamed && named == 0:
		r.Warn(node.Line, r.path(), "a ${ that is read as a part of the text: references are ${env:NAME} and ${file:PATH}")
		return node
	default:
		result.Value = r.replace(node, r.path())
	}
	r.spelled[&result] = node.Value
	return &result
}

// replace returns a value with its references replaced. What a reference stands
// for is not searched for references again.
func (r *resolution) replace(node *yaml.Node, path string) string {
	var b strings.Builder
	for rest := node.Value; ; {
		before, after, found := strings.Cut(rest, "${")
		if !found {
			b.WriteString(rest)
			return b.String()
		}
		if literal, ok := strings.CutSuffix(before, "$"); ok {
			b.WriteString(literal + "${")
			rest = after
			continue
		}
		reference, tail, closed := strings.Cut(after, "}")
		if !closed {
			r.Fail(node.Line, path, `a reference without its }: accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${`)
			return ""
		}
		content, ok := r.content(node, path, reference, before == "" && tail == "" && b.Len() == 0)
		if !ok {
			return ""
		}
		b.WriteString(before + content)
		rest = tail
	}
}

// content returns what a reference stands for, without what an editor has added to its file.
func (r *resolution) content(node *yaml.Node, path, reference string, whole bool) (string, bool) {
	content, ok := r.lookup(node.Line, path, reference)
	if !ok || !r.add(node, len(content)) {
		return "", false
	}
	if whole && r.Verbatim != nil && r.Verbatim(path) {
		if strings.HasPrefix(content, Mark) {
			return content, true
		}
		return string(Text([]byte(content))), true
	}
	content = Bare(string(Text([]byte(content))))
	if doubt := DoubtAboutValue(content); doubt != "" && strings.HasPrefix(reference, "file:") {
		r.Warn(node.Line, path, fmt.Sprintf("reference %q: the file %s", "${"+reference+"}", doubt))
	}
	return content, true
}

func (r *resolution) lookup(line int, path, reference string) (string, bool) {
	provider, argument, _ := strings.Cut(reference, ":")
	fetch, ok := r.Sources[provider]
	if !ok || argument == "" {
		r.Fail(line, path, fmt.Sprintf("reference %q: accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${", "${"+reference+"}"))
		return "", false
	}
	content, err := fetch(argument)
	if err != nil {
		r.Fail(line, path, fmt.Sprintf("reference %q: %v", "${"+reference+"}", err))
		return "", false
	}
	return content, true
}

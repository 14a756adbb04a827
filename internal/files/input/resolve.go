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

	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

const (
	// maxAliasedNodes bounds how many nodes aliases (*name) may add to a file: a few
	// lines of aliases of aliases would otherwise fill the memory.
	maxAliasedNodes = 100_000
	// maxExpandedBytes limits the text that aliases and references add to a file.
	maxExpandedBytes = 64 << 20
	// maxCharWarnings limits the warnings about suspicious characters in a file.
	maxCharWarnings = 1000
	// maxShownKeyBytes and maxShownPathBytes limit the length of a key in a message, and of the path above it.
	maxShownKeyBytes, maxShownPathBytes = 256, 1024
)

// Syntax selects where in a YAML value references such as ${env:NAME} are recognized.
type Syntax int

const (
	// Everywhere treats each ${ as a reference, and $${ as a literal ${.
	Everywhere Syntax = iota
	// WhereNamed recognizes references anywhere in a value that contains ${env: or ${file:. In any
	// other value, a reference must be the whole value. So a password that contains ${ needs no escape.
	WhereNamed
	// WholeValues recognizes a reference only if it is the whole value, as upstream does.
	WholeValues
	// Nowhere recognizes no references. It suits a file that contains shell commands.
	Nowhere
)

// Resolver replaces the aliases in a YAML tree by their anchored nodes, and the references in its
// values by their content.
type Resolver struct {
	Syntax  Syntax
	Sources map[string]Source
	// Verbatim, if set, reports whether a key's value is read as a node would read its file: a
	// reference that is the whole value then keeps its final line ending.
	Verbatim func(key string) bool
	// MergesKeys replaces each merge key (<<) by the entries that it stands for. Upstream's control plane has none.
	MergesKeys bool
	// FailToRead gets the errors of Sources, and Fail all others.
	Fail, FailToRead, Warn ReportFunc
}

// Parse is ParseYAML followed by Resolve, and passes all errors to Fail. The root is nil if the file has
// no document, or cannot be parsed.
func (r Resolver) Parse(content []byte, kind Kind) (root *yaml.Node, originalText map[*yaml.Node]string) {
	root, err := ParseYAML(content, kind)
	if problem, ok := errors.AsType[Problem](err); ok {
		r.Fail(problem.Line, problem.Key, problem.Text)
	}
	if root == nil {
		return nil, nil
	}
	return r.Resolve(root)
}

// Resolve returns a copy of a tree with aliases and references replaced. It also returns the original
// text of each value that had a reference, so that messages can show that text instead of a secret.
func (r Resolver) Resolve(root *yaml.Node) (resolved *yaml.Node, originalText map[*yaml.Node]string) {
	run := resolution{Resolver: r, originalText: map[*yaml.Node]string{}, openAnchors: map[*yaml.Node]bool{}}
	return run.copy(root, false), run.originalText
}

// resolution is one run of a Resolver.
type resolution struct {
	Resolver
	originalText map[*yaml.Node]string

	// steps is the path to the node that is being copied. It is formatted only for a message, since
	// formatting it for every node would cost time quadratic in the depth.
	steps         []pathStep
	openAnchors   map[*yaml.Node]bool // anchors that are being copied
	aliasedNodes  int                 // nodes copied for aliases so far
	expandedBytes int                 // added by aliases and references so far
	warningCount  int                 // about suspicious characters, so far
	limitReached  bool                // true once aliasedNodes or expandedBytes has reached its limit
}

// pathStep is one element of a key path: a map key or, if key is nil, an index in a list.
type pathStep struct {
	key   *yaml.Node
	index int
}

// Source resolves one kind of reference, such as env or file, to its content.
type Source func(argument string) (string, error)

// SystemSources returns the sources for ${env:NAME} and ${file:PATH} references.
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

// KeyPath appends a key to a dotted path, for messages.
func KeyPath(path, key string) string {
	key = shorten.Text(key, maxShownKeyBytes, "…")
	if key == "" || strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }) {
		key = strconv.Quote(key)
	}
	if path == "" {
		return key
	}
	return path + "." + key
}

// ItemPath appends a list index to a path, for messages.
func ItemPath(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

// path returns the key path of the node that is being copied.
func (r *resolution) path() string {
	const deepest = 12 // The path is cut at this depth, below which there is no known key.
	path := ""
	for _, step := range r.steps[:min(len(r.steps), deepest)] {
		if step.key == nil {
			path = ItemPath(path, step.index)
		} else {
			path = KeyPath(path, step.key.Value)
		}
	}
	return path
}

func (r *resolution) copy(node *yaml.Node, aliased bool) *yaml.Node {
	if aliased {
		if r.aliasedNodes++; !r.countExpansion(node, len(node.Value)) {
			return nullNodeAt(node)
		}
	}
	switch {
	case node.Kind == yaml.AliasNode:
		return r.followAlias(node)
	case node.Kind == yaml.ScalarNode:
		r.warnAboutChars(node, aliased)
		return r.resolveScalar(node)
	case node.Anchor != "":
		r.openAnchors[node] = true
		defer delete(r.openAnchors, node)
	}
	result := *node
	result.Content = slices.Clone(node.Content)
	for i, child := range node.Content {
		next := pathStep{index: i}
		if node.Kind == yaml.MappingNode {
			next.key = node.Content[i-i%2]
		}
		r.steps = append(r.steps, next)
		if child != next.key {
			result.Content[i] = r.copy(child, aliased)
		} else if r.warnAboutChars(child, aliased); aliased { // References in keys are not replaced.
			r.countExpansion(child, len(child.Value))
		}
		r.steps = r.steps[:len(r.steps)-1]
	}
	if r.MergesKeys && node.Kind == yaml.MappingNode {
		result.Content = mergeKeys(result.Content)
	}
	return &result
}

// mergeKeys returns the keys and values of a map, with its merge key replaced. The map's own keys win, and
// then those of the earlier map in a list.
func mergeKeys(content []*yaml.Node) (merged []*yaml.Node) {
	var sources []*yaml.Node
	isPresent := map[string]bool{}
	isNoMap := func(node *yaml.Node) bool { return node.Kind != yaml.MappingNode }
	for pair := range slices.Chunk(content, 2) {
		named := pair[1:]
		if pair[1].Kind == yaml.SequenceNode {
			named = pair[1].Content
		}
		if pair[0].ShortTag() == "!!merge" && sources == nil && !slices.ContainsFunc(named, isNoMap) {
			sources = append(sources, named...)
		} else {
			merged, isPresent[pair[0].Value] = append(merged, pair...), true
		}
	}
	for _, source := range sources {
		for pair := range slices.Chunk(source.Content, 2) {
			if !isPresent[pair[0].Value] {
				merged = append(merged, pair...)
			}
		}
		for pair := range slices.Chunk(source.Content, 2) { // Only now, so that a key that the source has twice is reported.
			isPresent[pair[0].Value] = true
		}
	}
	return merged
}

// warnAboutChars warns about suspicious characters in a key or value. It warns only where the node is
// written, not at each alias.
func (r *resolution) warnAboutChars(node *yaml.Node, aliased bool) {
	if aliased || r.warningCount >= maxCharWarnings {
		return
	}
	if text := CharWarning(node); text != "" {
		r.warningCount++
		r.Warn(node.Line, r.path(), text)
	}
}

// countExpansion counts the bytes that an alias or a reference adds. It returns false once a limit is reached.
func (r *resolution) countExpansion(node *yaml.Node, bytes int) bool {
	if r.expandedBytes += bytes; r.expandedBytes > maxExpandedBytes && !r.limitReached {
		r.limitReached = true
		r.Fail(node.Line, r.path(), fmt.Sprintf("aliases and references stand for more than %d MiB", maxExpandedBytes>>20))
	}
	return !r.limitReached
}

func (r *resolution) followAlias(node *yaml.Node) *yaml.Node {
	switch {
	case r.limitReached:
		return nullNodeAt(node)
	case r.aliasedNodes >= maxAliasedNodes:
		r.limitReached = true
		r.Fail(node.Line, r.path(), fmt.Sprintf("aliases stand for more than %d values", maxAliasedNodes))
		return nullNodeAt(node)
	case r.openAnchors[node.Alias]:
		r.Fail(node.Line, r.path(), fmt.Sprintf("alias *%s stands inside its own anchor", node.Value))
		return nullNodeAt(node)
	}
	return r.copy(node.Alias, true)
}

func nullNodeAt(node *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: node.Line, Column: node.Column}
}

func (r *resolution) resolveScalar(node *yaml.Node) *yaml.Node {
	if r.limitReached || node.ShortTag() != "!!str" || !strings.Contains(node.Value, "${") {
		return node
	}
	result := *node
	whole := strings.HasPrefix(node.Value, "${") && strings.HasSuffix(node.Value, "}")
	named := strings.Count(node.Value, "${env:") + strings.Count(node.Value, "${file:")
	switch {
	case r.Syntax == Nowhere, r.Syntax == WholeValues && !whole:
		return node
	case r.Syntax == WholeValues, r.Syntax == WhereNamed && whole && named <= 1: // One reference is the whole value, so its file path may contain braces.
		result.Value, _ = r.referenceContent(node, r.path(), node.Value[2:len(node.Value)-1], true)
	case r.Syntax == WhereNamed && named == 0:
		r.Warn(node.Line, r.path(), "a ${ that is read as a part of the text: references are ${env:NAME} and ${file:PATH}")
		return node
	default:
		result.Value = r.replaceReferences(node, r.path())
	}
	r.originalText[&result] = node.Value
	return &result
}

// replaceReferences returns a value with its references replaced. The substituted content is not
// searched for further references.
func (r *resolution) replaceReferences(node *yaml.Node, path string) string {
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
		content, ok := r.referenceContent(node, path, reference, before == "" && tail == "" && b.Len() == 0)
		if !ok {
			return ""
		}
		b.WriteString(before + content)
		rest = tail
	}
}

// referenceContent returns the content of a reference, without a byte order mark and final line
// endings. It keeps both if the reference is the whole value of a Verbatim key.
func (r *resolution) referenceContent(node *yaml.Node, path, reference string, whole bool) (string, bool) {
	content, ok := r.lookup(node.Line, path, reference)
	if !ok || !r.countExpansion(node, len(content)) {
		return "", false
	}
	text, err := DecodeCredential([]byte(content))
	if err != nil {
		r.Fail(node.Line, path, fmt.Sprintf("reference %q: %v", "${"+reference+"}", err))
		return "", false
	}
	if whole && r.Verbatim != nil && r.Verbatim(path) {
		if strings.HasPrefix(content, BOM) {
			return content, true
		}
		return string(text), true
	}
	content = TrimBOMAndNewline(string(text))
	if warning := WhitespaceWarning(content); warning != "" && strings.HasPrefix(reference, "file:") {
		r.Warn(node.Line, path, fmt.Sprintf("reference %q: the file %s", "${"+reference+"}", warning))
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
		r.FailToRead(line, path, fmt.Sprintf("reference %q: %v", "${"+reference+"}", err))
		return "", false
	}
	return content, true
}

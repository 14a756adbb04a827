package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/input"
)

const (
	// maxAliased bounds how many nodes aliases (*name) may add to a file: a few
	// lines of aliases of aliases would otherwise fill the memory.
	maxAliased = 100_000
	// maxAdded bounds the text that aliases and references add to a file.
	maxAdded = 64 * mebibyte
)

// resolver copies a YAML tree with aliases replaced by what they stand for, and
// references in values by their content.
type resolver struct {
	sources map[string]source
	// spelled holds, for values in which a reference was replaced, what the
	// file says, for messages.
	spelled    map[*yaml.Node]string
	fail, warn report

	// steps lead to the node that is being copied. A path is made of them only for a message,
	// since a path for every node would cost the square of the depth.
	steps   []step
	open    map[*yaml.Node]bool // anchors that are being copied
	aliased int                 // nodes copied for aliases so far
	added   int                 // bytes that aliases and references stood for so far
	doubts  int                 // warnings so far
	full    bool                // aliased or added has reached its bound
}

// report takes what there is to say about a key.
type report func(line int, key, text string)

// step is a key of a map or, without one, a place in a list.
type step struct {
	key  *yaml.Node
	item int
}

// source returns what a reference of one kind stands for.
type source func(argument string) (string, error)

// path names the node that is being copied.
func (r *resolver) path() string {
	const deepest = 12 // No known key lies deeper.
	path := ""
	for _, step := range r.steps[:min(len(r.steps), deepest)] {
		if step.key == nil {
			path = itemPath(path, step.item)
		} else {
			path = keyPath(path, step.key.Value)
		}
	}
	return path
}

func (r *resolver) copy(node *yaml.Node, aliased bool) *yaml.Node {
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
func (r *resolver) doubt(node *yaml.Node, aliased bool) {
	if aliased || r.doubts >= maxProblems {
		return
	}
	if text := input.Doubt(node); text != "" {
		r.doubts++
		r.warn(node.Line, r.path(), text)
	}
}

// add counts text that is not in the file, and reports whether there is room for it.
func (r *resolver) add(node *yaml.Node, bytes int) bool {
	if r.added += bytes; r.added > maxAdded && !r.full {
		r.full = true
		r.fail(node.Line, r.path(), fmt.Sprintf("aliases and references stand for more than %d MiB", maxAdded/mebibyte))
	}
	return !r.full
}

func (r *resolver) follow(node *yaml.Node) *yaml.Node {
	switch {
	case r.full:
		return empty(node)
	case r.aliased >= maxAliased:
		r.full = true
		r.fail(node.Line, r.path(), fmt.Sprintf("aliases stand for more than %d values", maxAliased))
		return empty(node)
	case r.open[node.Alias]:
		r.fail(node.Line, r.path(), fmt.Sprintf("alias *%s stands inside its own anchor", node.Value))
		return empty(node)
	}
	return r.copy(node.Alias, true)
}

func empty(node *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: node.Line, Column: node.Column}
}

func (r *resolver) scalar(node *yaml.Node) *yaml.Node {
	if r.full || node.ShortTag() != "!!str" || !strings.Contains(node.Value, "${") {
		return node
	}
	result := *node
	result.Value = r.replace(node, r.path())
	r.spelled[&result] = node.Value
	return &result
}

// replace returns a value with its references replaced. What a reference stands
// for is not searched for references again.
func (r *resolver) replace(node *yaml.Node, path string) string {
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
			r.fail(node.Line, path, `a reference without its }: accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${`)
			return ""
		}
		content, ok := r.lookup(node.Line, path, reference)
		if !ok || !r.add(node, len(content)) {
			return ""
		}
		// A secret of a group stays as nodes read it. Within any other value, what an editor
		// has added to a file has no place.
		if !isGroupSecret(path) || before != "" || tail != "" || b.Len() > 0 {
			content = input.Bare(string(input.Text([]byte(content))))
			if doubt := input.DoubtAboutValue(content); doubt != "" && strings.HasPrefix(reference, "file:") {
				r.warn(node.Line, path, fmt.Sprintf("reference %q: the file %s", "${"+reference+"}", doubt))
			}
		} else if !strings.HasPrefix(content, input.Mark) {
			content = string(input.Text([]byte(content)))
		}
		b.WriteString(before + content)
		rest = tail
	}
}

func (r *resolver) lookup(line int, path, reference string) (string, bool) {
	provider, argument, _ := strings.Cut(reference, ":")
	fetch, ok := r.sources[provider]
	if !ok || argument == "" {
		r.fail(line, path, fmt.Sprintf("reference %q: accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${", "${"+reference+"}"))
		return "", false
	}
	content, err := fetch(argument)
	if err != nil {
		r.fail(line, path, fmt.Sprintf("reference %q: %v", "${"+reference+"}", err))
		return "", false
	}
	return content, true
}

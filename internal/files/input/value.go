package input

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

// This file is the decoder of every YAML file. The YAML library only parses, and converts single values:
// its own errors name Go types instead of keys, reveal values, and repeat for each pair of duplicate keys.

// Document is one YAML file, and collects the errors and warnings about it.
type Document struct {
	File               string // empty if the caller names the file
	Kind               Kind
	Problems, Warnings []Problem

	// originalText has the text of values before references were replaced. Messages show it instead of a secret.
	originalText map[*yaml.Node]string
}

// Parse returns the document's root, with aliases and references replaced. It sets the resolver's functions
// for problems. An empty file yields null, and so does one that cannot be parsed.
func (d *Document) Parse(content []byte, resolver Resolver) Value {
	resolver.Fail, resolver.Warn = d.Kind.Collect(d.File, &d.Problems), d.Kind.Collect(d.File, &d.Warnings)
	resolver.FailToRead = d.Kind.CollectUnreadable(d.File, &d.Problems)
	var root *yaml.Node
	if root, d.originalText = resolver.Parse(content, d.Kind); root == nil {
		root = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	}
	return d.At("", root)
}

// At returns a node of the document as the value at a key path.
func (d *Document) At(path string, node *yaml.Node) Value { return Value{d, node, path} }

// ReferenceLines returns the lines whose values have references.
func (d *Document) ReferenceLines() map[int]bool {
	lines := map[int]bool{}
	for node := range d.originalText {
		lines[node.Line] = true
	}
	return lines
}

// Value is a node of a Document, with the key path that leads to it.
type Value struct {
	document *Document
	Node     *yaml.Node
	Path     string
}

// Problem returns a problem at the value's line and key.
func (v Value) Problem(text string) Problem {
	return Problem{File: v.document.File, Line: v.Node.Line, Key: v.Path, Text: text}
}

// Fail adds an error about the value.
func (v Value) Fail(text string) { v.document.Problems = append(v.document.Problems, v.Problem(text)) }

// Warn adds a warning about the value, until the document has MaxProblems of them.
func (v Value) Warn(text string) {
	switch d := v.document; {
	case len(d.Warnings) < d.Kind.maxProblems:
		d.Warnings = append(d.Warnings, v.Problem(text))
	case len(d.Warnings) == d.Kind.maxProblems:
		d.Warnings = append(d.Warnings, v.Problem("further warnings are not shown"))
	}
}

// Reject adds an error that describes the value found and the accepted values. A scalar's text is
// included only if shown is true, since it may be a misplaced secret.
func (v Value) Reject(accepted string, shown bool) { v.Fail(v.rejection(accepted, shown)) }

func (v Value) rejection(accepted string, shown bool) string {
	what := "a list"
	switch {
	case v.Node.Kind == yaml.MappingNode:
		what = "a map"
	case v.IsNull() && v.Node.Value == "" && strings.HasSuffix(v.Path, "]"): // It may be commented out behind its dash.
		return "an empty item: remove its dash"
	case v.IsNull():
		what = "no value"
	case v.Node.Kind == yaml.ScalarNode && shown:
		what = "value " + v.QuotedSource()
	case v.Node.Kind == yaml.ScalarNode:
		what = "a single value"
	}
	return what + ": accepted: " + accepted
}

// QuotedSource returns a scalar as it is written in the file, shortened and in quotes.
func (v Value) QuotedSource() string {
	text, ok := v.document.originalText[v.Node]
	if !ok {
		text = v.Node.Value
	}
	const enough = 80
	return strconv.Quote(shorten.Text(text, enough, "…"))
}

// HasReference reports whether the value's text comes from a reference, as a whole or in part.
func (v Value) HasReference() bool { return v.document.originalText[v.Node] != "" }

// IsNull reports whether the value is null, as that of a key with nothing behind it is.
func (v Value) IsNull() bool { return v.Node.Kind == yaml.ScalarNode && v.Node.ShortTag() == "!!null" }

// Text returns the scalar's text, and whether the scalar is a string.
func (v Value) Text() (string, bool) {
	tag := v.Node.ShortTag()
	return v.Node.Value, v.Node.Kind == yaml.ScalarNode && (tag == "!!str" || tag == "!!timestamp")
}

// Item returns an element of a list.
func (v Value) Item(i int) Value { return v.document.At(ItemPath(v.Path, i), v.Node.Content[i]) }

// EachItem calls decode with each element of a list, until the document has MaxProblems errors. Null counts
// as an empty list.
func (v Value) EachItem(accepted string, decode func(Value)) {
	switch {
	case v.IsNull():
	case v.Node.Kind != yaml.SequenceNode:
		v.Reject(accepted, false)
	default:
		for i := range v.Node.Content {
			if i > 0 && len(v.document.Problems) >= v.document.Kind.maxProblems {
				return
			}
			decode(v.Item(i))
		}
	}
}

const keyIsNoWord = "a key that is no word: accepted: words as keys"

// Entry is a key of a map, with its value.
type Entry struct {
	Key   string
	Value Value
}

// Entries returns the entries of a map in the order of the file, each key once. It returns the problems
// of the map without adding them to the document, since a caller may only be probing the value.
func (v Value) Entries() (entries []Entry, problems []Problem) {
	if v.Node.Kind != yaml.MappingNode {
		return nil, []Problem{v.Problem(v.rejection("a map", false))}
	}
	// The path is shortened: below a key that accepts any value, full paths would cost time quadratic in the depth.
	path, lines := shorten.Text(v.Path, maxShownPathBytes, "…"), map[string][]int{}
	for pair := range slices.Chunk(v.Node.Content, 2) {
		key, node := pair[0], pair[1]
		child := v.document.At(KeyPath(path, key.Value), new(*node))
		// Problems are reported at the key's line. The value's own line would mislead for a nested map or
		// list, or for an alias.
		child.Node.Line = key.Line
		if text, ok := v.document.originalText[node]; ok {
			v.document.originalText[child.Node] = text
		}
		lines[key.Value] = append(lines[key.Value], key.Line)
		switch seen := lines[key.Value]; {
		case key.ShortTag() == "!!merge":
			problems = append(problems, child.Problem("merged keys are not read: write them out"))
		case key.Kind != yaml.ScalarNode || key.ShortTag() == "!!null":
			child.Path = v.Path
			problems = append(problems, child.Problem(keyIsNoWord))
		case len(seen) == 1:
			entries = append(entries, Entry{key.Value, child})
		case len(seen) == 2:
			problems = append(problems, child.Problem(fmt.Sprintf("the key is there twice, first on line %d", seen[0])))
		}
	}
	return entries, problems
}

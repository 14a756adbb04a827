package segmenttemplate

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/shorten"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Timeout bounds a rendering.
	Timeout = time.Second
	// maxEntries bounds the entries of the YAML, which cost far more than their text.
	maxEntries = 100_000
	// maxErrorBytes bounds the text of an error.
	maxErrorBytes = 500
)

// Segments renders a template for groups, which must be in order, and reads the result.
// It takes a second at most, or until the context ends. The error is one line.
func Segments(ctx context.Context, source string, groups []string) ([]*slimcppb.Segment, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	template, err := Parse(source)
	var text string
	if err == nil {
		text, err = template.Render(ctx, groups)
	}
	if err != nil {
		return nil, oneLine("failed to render segments-template", err)
	}
	segments, err := parseSegments(ctx, text)
	if ctx.Err() != nil {
		return nil, oneLine("failed to render segments-template", ctx.Err())
	}
	if err != nil {
		return nil, oneLine("segments-template rendered invalid YAML", err)
	}
	return segments, nil
}

// oneLine puts what an error belongs to in front, in one line of bounded length.
func oneLine(prefix string, err error) error {
	text := shorten.Text(strings.Join(strings.Fields(err.Error()), " "), maxErrorBytes, "...")
	return fmt.Errorf("%s: %s%.0w", prefix, text, err)
}

// contextReader reads until the context ends, so that a parser does, too.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// parseSegments reads what a template was rendered to: a list of segments, or nothing.
func parseSegments(ctx context.Context, text string) (_ []*slimcppb.Segment, err error) {
	defer catch(&err)
	if strings.Count(text, ",")+strings.Count(text, "\n")+strings.Count(text, "- ") > maxEntries {
		return nil, fmt.Errorf("more than %d entries", maxEntries)
	}
	root, err := input.Document(contextReader{ctx, strings.NewReader(text)})
	if root == nil {
		return nil, err
	}
	return list(root, "segments", parseSegment), nil
}

func wrong(node *yaml.Node, format string, args ...any) abort {
	return abort{fmt.Errorf("line %d: %s", node.Line, fmt.Sprintf(format, args...))}
}

// list reads the items of a list. Null, which is what a loop leaves that wrote nothing,
// is an empty one.
func list[T any](node *yaml.Node, what string, item func(*yaml.Node) T) (items []T) {
	if node.ShortTag() == "!!null" {
		return nil
	}
	if node.Kind != yaml.SequenceNode {
		panic(wrong(node, "expected a list of %s", what))
	}
	for _, child := range node.Content {
		items = append(items, item(child))
	}
	return items
}

// name reads a scalar as it is written: a group may be called 2021, true or null.
func name(node *yaml.Node) string {
	if node.Kind != yaml.ScalarNode {
		panic(wrong(node, "expected a string: names like this one need quotes, as the filter tojson writes them"))
	}
	return node.Value
}

// object reads the values of a map in which every key must be there once. name and group
// stand for domain where that is a key.
func object(node *yaml.Node, keys ...string) map[string]*yaml.Node {
	if node.Kind != yaml.MappingNode {
		panic(wrong(node, "expected a map with %s", strings.Join(keys, " and ")))
	}
	found := make(map[string]*yaml.Node, len(keys))
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i].Value
		if (key == "name" || key == "group") && slices.Contains(keys, "domain") {
			key = "domain"
		}
		switch {
		case !slices.Contains(keys, key):
			panic(wrong(node.Content[i], "unknown field %.40q, expected %s", key, strings.Join(keys, " and ")))
		case found[key] != nil:
			panic(wrong(node.Content[i], "duplicate field '%s'", key))
		}
		found[key] = node.Content[i+1]
	}
	for _, key := range keys {
		if found[key] == nil {
			panic(wrong(node, "missing field '%s'", key))
		}
	}
	return found
}

func parseSegment(node *yaml.Node) *slimcppb.Segment {
	found := object(node, "name", "links")
	return &slimcppb.Segment{Name: name(found["name"]), Links: list(found["links"], "links", parseAdjacency)}
}

func parseAdjacency(node *yaml.Node) *slimcppb.Adjacency {
	found := object(node, "domain", "neighbors")
	return &slimcppb.Adjacency{Group: name(found["domain"]), Neighbors: list(found["neighbors"], "neighbors", name)}
}

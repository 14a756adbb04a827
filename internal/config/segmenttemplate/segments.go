package segmenttemplate

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Timeout limits the duration of one rendering.
	Timeout = time.Second
	// maxEntries limits the entries of the rendered YAML, which cost far more once parsed than as text.
	maxEntries = 100_000
	// maxErrorBytes bounds the text of an error.
	maxErrorBytes = 500
)

// Segments renders a template for the groups, which must be sorted, and parses the result as segments.
// It gives up after Timeout, or when the context ends. The error's text is one line.
func Segments(ctx context.Context, source string, groups []string) ([]*slimcppb.Segment, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	template, err := Parse(source)
	var text string
	if err == nil {
		text, err = template.Render(ctx, groups)
	}
	if err != nil {
		return nil, oneLineError("failed to render segments-template", err)
	}
	segments, err := parseSegments(ctx, text)
	if ctx.Err() != nil {
		return nil, oneLineError("failed to render segments-template", ctx.Err())
	}
	if err != nil {
		return nil, oneLineError("segments-template rendered invalid YAML", err)
	}
	return segments, nil
}

// oneLineError wraps an error with a prefix, and shortens its text to one line of limited length.
func oneLineError(prefix string, err error) error {
	text := shorten.Text(strings.Join(strings.Fields(err.Error()), " "), maxErrorBytes, "...")
	return fmt.Errorf("%s: %s%.0w", prefix, text, err)
}

// contextReader is a reader that fails once the context ends, which stops the YAML parser.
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

// parseSegments parses a rendered template, which must be a YAML list of segments, or empty.
func parseSegments(ctx context.Context, text string) (_ []*slimcppb.Segment, err error) {
	defer recoverAbort(&err)
	if strings.Count(text, ",")+strings.Count(text, "\n")+strings.Count(text, "- ") > maxEntries {
		return nil, fmt.Errorf("more than %d entries", maxEntries)
	}
	root, err := input.SingleDocument(contextReader{ctx, strings.NewReader(text)})
	if root == nil {
		return nil, err
	}
	return parseYAMLList(root, "segments", parseSegment), nil
}

func errorAt(node *yaml.Node, format string, args ...any) abort {
	return abort{fmt.Errorf("line %d: %s", node.Line, fmt.Sprintf(format, args...))}
}

// parseYAMLList parses each item of a YAML list. Null counts as an empty list, since that is what a
// loop without output leaves.
func parseYAMLList[T any](node *yaml.Node, what string, item func(*yaml.Node) T) (items []T) {
	if node.ShortTag() == "!!null" {
		return nil
	}
	if node.Kind != yaml.SequenceNode {
		panic(errorAt(node, "expected a list of %s", what))
	}
	for _, child := range node.Content {
		items = append(items, item(child))
	}
	return items
}

// parseName returns a scalar's literal text, since a group may be called 2021, true or null.
func parseName(node *yaml.Node) string {
	if node.Kind != yaml.ScalarNode {
		panic(errorAt(node, "expected a string: names like this one need quotes, as the filter tojson writes them"))
	}
	return node.Value
}

// parseYAMLMap returns the values of a YAML map, which must have each of the keys exactly once. If
// "domain" is one of the keys, "name" and "group" are aliases for it.
func parseYAMLMap(node *yaml.Node, keys ...string) map[string]*yaml.Node {
	if node.Kind != yaml.MappingNode {
		panic(errorAt(node, "expected a map with %s", strings.Join(keys, " and ")))
	}
	found := make(map[string]*yaml.Node, len(keys))
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i].Value
		if (key == "name" || key == "group") && slices.Contains(keys, "domain") {
			key = "domain"
		}
		switch {
		case !slices.Contains(keys, key):
			panic(errorAt(node.Content[i], "unknown field %.40q, expected %s", key, strings.Join(keys, " and ")))
		case found[key] != nil:
			panic(errorAt(node.Content[i], "duplicate field '%s'", key))
		}
		found[key] = node.Content[i+1]
	}
	for _, key := range keys {
		if found[key] == nil {
			panic(errorAt(node, "missing field '%s'", key))
		}
	}
	return found
}

func parseSegment(node *yaml.Node) *slimcppb.Segment {
	found := parseYAMLMap(node, "name", "links")
	return &slimcppb.Segment{Name: parseName(found["name"]), Links: parseYAMLList(found["links"], "links", parseAdjacency)}
}

func parseAdjacency(node *yaml.Node) *slimcppb.Adjacency {
	found := parseYAMLMap(node, "domain", "neighbors")
	return &slimcppb.Adjacency{Group: parseName(found["domain"]), Neighbors: parseYAMLList(found["neighbors"], "neighbors", parseName)}
}

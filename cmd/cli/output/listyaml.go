package output

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxSimpleKeyBytes is the longest key that YAML allows on the line of its value.
const maxSimpleKeyBytes = 1024

// yamlEncoder is the format yaml of a list. It lays out maps and lists itself, since the library needs ten
// times as long for a row. Its scalars are those of yamlNode.
type yamlEncoder struct {
	// known has the encoded form of scalars, since a long list repeats them.
	known map[any]string
	err   error
}

func (e *yamlEncoder) appendItem(to []byte, item Item) ([]byte, error) {
	to = e.appendValue(append(to, "  - "...), YAML.Document(item.Entry), len("  - "))
	return to, e.err
}

// appendValue appends a value that begins in the given column, and ends its last line.
func (e *yamlEncoder) appendValue(to []byte, value any, column int) []byte {
	newLine := func(i int) {
		for range column * min(i, 1) {
			to = append(to, ' ')
		}
	}
	switch value := value.(type) {
	case map[string]any:
		keys := slices.AppendSeq(make([]string, 0, len(value)), maps.Keys(value))
		slices.Sort(keys)
		for i, key := range keys {
			newLine(i)
			encodedKey := e.scalar(key)
			if len(encodedKey) > maxSimpleKeyBytes {
				encodedKey = "? " + encodedKey + "\n" + strings.Repeat(" ", column)
			}
			if to = append(to, encodedKey...); isBlock(value[key]) {
				to = append(to, ":\n"+strings.Repeat(" ", column+2)...)
			} else {
				to = append(to, ": "...)
			}
			to = e.appendValue(to, value[key], column+2)
		}
		if len(value) == 0 {
			to = append(to, "{}\n"...)
		}
	case []any:
		for i, item := range value {
			newLine(i)
			to = e.appendValue(append(to, "- "...), item, column+2)
		}
		if len(value) == 0 {
			to = append(to, "[]\n"...)
		}
	default:
		to = append(append(to, e.scalar(value)...), '\n')
	}
	return to
}

// isBlock reports whether a value has lines of its own.
func isBlock(value any) bool {
	fields, _ := value.(map[string]any)
	items, _ := value.([]any)
	return len(fields)+len(items) > 0
}

// scalar returns a scalar on one line.
func (e *yamlEncoder) scalar(value any) string {
	text, isText := value.(string)
	if isText && isPathOrID(text) {
		return text
	}
	if encoded, ok := e.known[value]; ok {
		return encoded
	}
	node, err := yamlNode(value)
	if strings.Contains(text, "\n") {
		node.Style = yaml.DoubleQuotedStyle
	}
	var encoded []byte
	if err == nil {
		encoded, err = yaml.Marshal(node)
	}
	e.err, text = cmp.Or(e.err, err), strings.TrimSuffix(string(encoded), "\n")
	if len(e.known) < maxKnownCells {
		e.known[value] = text
	}
	return text
}

// isPathOrID reports whether a text is a plain word with a slash, or with the four dashes of a UUID. YAML
// takes no such word for a number, a date or a keyword.
func isPathOrID(text string) bool {
	slashes, dashes := 0, 0
	for i, c := range []byte(text) {
		switch {
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', 'A' <= c && c <= 'Z':
		case i == 0:
			return false
		case c == '/':
			slashes++
		case c == '-':
			dashes++
		case c != '_' && c != '.':
			return false
		}
	}
	return slashes > 0 || dashes >= 4
}

func (*yamlEncoder) write(out io.Writer, list Listing, count int, encoded iter.Seq[[]byte]) error {
	if count == 0 {
		_, err := fmt.Fprintf(out, "%s: []\n", list.DocumentKey)
		return err
	}
	_, err := fmt.Fprintf(out, "%s:\n", list.DocumentKey)
	return cmp.Or(err, writeBlocks(out, encoded, 0))
}

package output

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// jsonEncoder is the formats json and protojson of a list. An item begins with the comma that parts it from
// the one before. It lays out maps and lists itself, since the library needs three times as long for a row.
type jsonEncoder struct {
	format Format
	err    error
}

func (e *jsonEncoder) appendItem(to []byte, item Item) ([]byte, error) {
	const depth = 2
	to = e.appendValue(appendJSONLine(append(to, ','), depth), e.format.Document(item.Entry), depth)
	return to, e.err
}

// appendValue appends a value that lies in depth maps and lists.
func (e *jsonEncoder) appendValue(to []byte, value any, depth int) []byte {
	switch value := value.(type) {
	case map[string]any:
		keys := slices.AppendSeq(make([]string, 0, 32), maps.Keys(value))
		slices.Sort(keys)
		to = append(to, '{')
		for _, key := range keys {
			to = append(appendJSONText(appendJSONLine(to, depth+1), key), ": "...)
			to = append(e.appendValue(to, value[key], depth+1), ',')
		}
		return closeJSON(to, '}', depth)
	case []any:
		to = append(to, '[')
		for _, item := range value {
			to = append(e.appendValue(appendJSONLine(to, depth+1), item, depth+1), ',')
		}
		return closeJSON(to, ']', depth)
	case string:
		if !strings.Contains(value, "\xe2\x80") { // These bytes begin the line separators, which the library escapes.
			return appendJSONText(to, value)
		}
	case bool:
		return strconv.AppendBool(to, value)
	case int64:
		return strconv.AppendInt(to, value, 10)
	case uint64:
		return strconv.AppendUint(to, value, 10)
	}
	encoded, err := json.Marshal(value, json.Deterministic(true), jsontext.AllowInvalidUTF8(true), jsontext.EscapeForJS(true),
		jsontext.WithIndentPrefix(strings.Repeat("  ", depth)), jsontext.WithIndent("  "))
	e.err = cmp.Or(e.err, err)
	return append(to, encoded...)
}

func appendJSONText(to []byte, text string) []byte {
	to, _ = jsontext.AppendQuote(to, text) // The error says that invalid UTF-8 has been replaced.
	return to
}

func appendJSONLine(to []byte, depth int) []byte {
	to = append(to, '\n')
	for range depth {
		to = append(to, "  "...)
	}
	return to
}

// closeJSON ends a map or a list, in place of the comma after its last member.
func closeJSON(to []byte, bracket byte, depth int) []byte {
	if last := len(to) - 1; to[last] == ',' {
		to = appendJSONLine(to[:last], depth)
	}
	return append(to, bracket)
}

func (*jsonEncoder) write(out io.Writer, list Listing, count int, encoded iter.Seq[[]byte]) error {
	if count == 0 {
		_, err := fmt.Fprintf(out, "{\n  %q: []\n}\n", list.DocumentKey)
		return err
	}
	_, before := fmt.Fprintf(out, "{\n  %q: [", list.DocumentKey)
	between := writeBlocks(out, encoded, len(","))
	_, after := io.WriteString(out, "\n  ]\n}\n")
	return cmp.Or(before, between, after)
}

package cli

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"iter"
)

// jsonEncoder is the formats json and protojson of a list. An item begins with the comma that parts it from
// the one before.
type jsonEncoder struct {
	format  format
	text    bytes.Buffer
	encoder *jsontext.Encoder
}

func newJSONEncoder(f format) *jsonEncoder {
	e := &jsonEncoder{format: f}
	e.encoder = jsontext.NewEncoder(&e.text, json.Deterministic(true),
		jsontext.WithIndentPrefix("    "), jsontext.WithIndent("  "), jsontext.AllowInvalidUTF8(true), jsontext.EscapeForJS(true), jsontext.AllowDuplicateNames(true))
	return e
}

func (e *jsonEncoder) appendItem(to []byte, item listItem) ([]byte, error) {
	e.text.Reset()
	err := json.MarshalEncode(e.encoder, e.format.document(item.entry))
	return append(append(to, ",\n    "...), bytes.TrimSpace(e.text.Bytes())...), err
}

func (*jsonEncoder) write(out io.Writer, list listing, count int, encoded iter.Seq[[]byte]) error {
	if count == 0 {
		_, err := fmt.Fprintf(out, "{\n  %q: []\n}\n", list.documentKey)
		return err
	}
	_, before := fmt.Fprintf(out, "{\n  %q: [", list.documentKey)
	between := writeBlocks(out, encoded, len(","))
	_, after := io.WriteString(out, "\n  ]\n}\n")
	return cmp.Or(before, between, after)
}

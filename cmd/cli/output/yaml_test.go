package output

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// inBothLayouts returns the YAML of a document with one row: as a list prints it, and as a single object.
func inBothLayouts(t rapid.TB, row any) []string {
	list := Listing{DocumentKey: "rows"}
	list.Add(row, "x")
	var single bytes.Buffer
	if err := Encode(&single, YAML, map[string]any{"rows": []any{row}}); err != nil {
		t.Fatal(err)
	}
	return []string{printed(t, YAML, "", list), single.String()}
}

func TestTextThatAnyYAMLReaderWouldMisreadIsQuoted(t *testing.T) {
	for _, text := range []string{
		"=", "<<", "~", "no", "Y", "oFF", "nULL", "tRUE", "::1", ":a",
		"0x_", "0b_", "-0x_", "0_", "0o7777777777777777777777777", "0x" + strings.Repeat("f", 20), "1,000", "1:20", "-1:20.5",
		".", "._", "1.2.3", "1e999", "1_.5e+999", ".iNf", "-.inf", ".nAn",
		"2027-13-45", "2027-1-2t3:04:05", "2027-01-02T03:04:05", "2027-01-02 03:04:05 +1", "2027-01-02  03:04:05.6 Z",
	} {
		quoted := `"` + text + `"`
		for _, got := range inBothLayouts(t, map[string]any{text: text}) {
			if want := "rows:\n  - " + quoted + ": " + quoted + "\n"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		type name string
		for _, document := range []any{[]string{text}, map[string]string{"a": text}, name(text), struct{ Names []string }{[]string{text}}} {
			var got bytes.Buffer
			if must.Succeed(t, Encode(&got, YAML, document)); !strings.Contains(got.String(), quoted) {
				t.Errorf("%#v gives %q", document, &got)
			}
		}
	}
}

func TestAScalarHasOneFormForYAML11And12(t *testing.T) {
	for value, want := range map[any]string{
		"hub-a": "hub-a", "10s": "10s", "127.0.0.1:50051": "127.0.0.1:50051", "a = b": "a = b", "0xyz": "0xyz", "nope": "nope",
		"a\u0085b": `"a\Nb"`, "a\u2028b": `"a\Lb"`, "a\n\u2029b": `"a\n\Pb"`, "a\xffb": "a\uFFFDb",
		1e6: "1.0e+06", 1.5e-7: "1.5e-07", float32(1e-7): "1.0e-07", 0.25: "0.25", 7: "7", true: "true", nil: "null",
	} {
		for _, got := range inBothLayouts(t, value) {
			if got != "rows:\n  - "+want+"\n" {
				t.Errorf("%#v gives %q, want %s", value, got, want)
			}
		}
	}
}

func TestAnyTextIsReadBackFromYAML(t *testing.T) {
	texts := rapid.OneOf(rapid.String(), rapid.StringMatching(`[a \t\n\r#:-]{1,6}`), rapid.Just(strings.Repeat("long ", 300)+"text"))
	rapid.Check(t, func(t *rapid.T) {
		text := texts.Draw(t, "text")
		row := map[string]any{text: []any{text, map[string]any{text: text}}}
		for _, encoded := range inBothLayouts(t, row) {
			var got struct{ Rows []any }
			if err := yaml.Unmarshal([]byte(encoded), &got); err != nil || !reflect.DeepEqual(got.Rows, []any{row}) {
				t.Fatalf("%q is read as %q, %v", encoded, got, err)
			}
		}
	})
}

func TestLinesThatBeginWithWhiteSpaceAreReadBackFromYAML(t *testing.T) {
	for _, text := range []string{" a\nb", "\ta\nb", "\na", "\n"} {
		for _, encoded := range inBothLayouts(t, text) {
			var got struct{ Rows []any }
			if err := yaml.Unmarshal([]byte(encoded), &got); err != nil || !reflect.DeepEqual(got.Rows, []any{text}) {
				t.Errorf("%q is read as %q, %v", encoded, got, err)
			}
		}
	}
}

func TestASingleObjectKeepsTheLinesOfAText(t *testing.T) {
	var got bytes.Buffer
	must.Succeed(t, Encode(&got, YAML, map[string]any{"file": "a:\n  b\n", "none": []string(nil)}))
	if want := "file: |\n  a:\n    b\nnone: []\n"; got.String() != want {
		t.Errorf("got %q, want %q", &got, want)
	}
}

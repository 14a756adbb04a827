package input_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

type sample struct {
	Text  string          `yaml:"text"`
	List  input.CommaList `yaml:"list"`
	Texts []string        `yaml:"texts"`
	Flag  bool            `yaml:"flag"`
	Inner *sample         `yaml:"inner"`
	Any   map[string]any  `yaml:"any"`
	Path  string          `yaml:"-"`
}

func TestDecodeReads(t *testing.T) {
	t.Setenv("A", "x")
	t.Setenv("B}", "y")
	for _, c := range []struct {
		syntax     input.Syntax
		file, want string
		warnings   int
	}{
		{input.WhereNamed, "list: [a, '${env:A}']", "a,x", 0},
		{input.WhereNamed, "text: ${env:A}/${env:A}", "x/x", 0},
		{input.WhereNamed, "text: ${env:B}}", "y", 0},
		{input.WhereNamed, "text: $${env:A}", "${env:A}", 0},
		{input.WhereNamed, "text: pa$${word", "pa$${word", 1},
		{input.WhereNamed, "text: ${A}/d", "${A}/d", 1},
		{input.WhereNamed, "inner: &a {text: 007}\n<<: [*a]\nany:", "007", 0},
		{input.WhereNamed, "<<: [{text: a, list: b}, {list: c}]\ntext: own", "ownb", 0},
		{input.WholeValues, "text: ${env:A}/d", "${env:A}/d", 0},
		{input.Nowhere, "text: ${env:A}", "${env:A}", 0},
	} {
		var got sample
		failures, warnings := input.Format{Syntax: c.syntax}.Decode(t.Context(), []byte(c.file), &got)
		if failures != nil || len(warnings) != c.warnings || got.Text+string(got.List) != c.want {
			t.Errorf("%s: %+v, %v, %v", c.file, got, failures, warnings)
		}
	}
}

func TestDecodeRefusesWithTheKeyAndWithoutTheValue(t *testing.T) {
	t.Setenv("FLAG", "true")
	repeated := "{" + strings.Repeat("text: a, ", 5000) + "}"
	for file, want := range map[string]string{
		"inner: s3cret":                  "inner: a single value: accepted: a map",
		"flag: s3cret":                   "flag: a single value: accepted: true or false, without quotes",
		"flag: ${env:FLAG}":              "flag: a single value: accepted: true or false, written in the file: a reference gives only text",
		"list: [[a]]":                    "list[0]: a list: accepted: a single value",
		"<<: [{flg: true}]":              "flg: unknown key; did you mean flag?",
		"{<<: {text: a}, <<: {text: b}}": "<<: merged keys are not read: write them out",
		"<<: s3cret":                     "<<: merged keys are not read: write them out",
		"<<: {text: a, text: b}":         "text: the key is there twice, first on line 1",
		"inner: &a {inner: *a}":          "inner.inner: alias *a stands inside its own anchor",
		repeated:                         "text: the key is there twice, first on line 1",
		"any: {a: [" + repeated + "]}":   "any.a[0].text: the key is there twice, first on line 1",
		"text: " + repeated:              "text: a map: accepted: a single value",
		"any: {~: a}":                    "any: a key that is no word: accepted: words as keys",
		"'-': a":                         "-: unknown key: correct or remove it",
		"? " + repeated:                  "a key that is no word: accepted: words as keys",
	} {
		failures, _ := input.Format{}.Decode(t.Context(), []byte(file), new(sample))
		if len(failures) != 1 || failures[0].Error() != "line 1: "+want {
			t.Errorf("%.40s: %v", file, failures)
		}
	}
}

func TestAnInvisibleCharacterInAKeyIsAnError(t *testing.T) {
	lenient := input.Format{IgnoreUnknown: true}
	for _, r := range "\ufeff\u200b\u00a0\u00ad\u2060\u202e\u3000\u3164\ufe0f\u034f\u2800\U000e0020" {
		for _, line := range []string{"%ctext: a", "te%cxt: a", `"text%c": a`, "inner: {%ctext: a}", "any: [{a%c: b}]"} {
			file := "flag: true\n" + fmt.Sprintf(line, r)
			failures, _ := lenient.Decode(t.Context(), []byte(file), new(sample))
			want := fmt.Sprintf("line 2: a key has the invisible character %U", r)
			if len(failures) != 1 || !strings.HasPrefix(failures[0].Error(), want) {
				t.Errorf("%+q: %v", file, failures)
			}
		}
	}
	for _, file := range []string{
		"\ufefftext: a", "text: a\u200b", "list: [a\u200b, b]", "# \u200b\ntext: a", `any: {"a\u200cb": c}`, "any: {münchen: a}",
	} {
		if failures, _ := lenient.Decode(t.Context(), []byte(file), new(sample)); failures != nil {
			t.Errorf("%+q: %v", file, failures)
		}
	}
}

func TestDecodeGivesWhatTheLibraryGives(t *testing.T) {
	for _, file := range []string{
		"", "text:", "inner:", "inner: {}", "any: {}", "flag: yes", "flag: off", "text: 1e3", "text: 2027-01-01", "text: true",
		"inner: {inner: {text: !!binary aGk=}}", "any: {a: [1, 2.5, ~, [], {b: no}], c: ~, d: '1'}",
		"texts:\n- a\n- # b\n- ''", "any: {a: &a {b: 1, c: 2}, d: {<<: *a, c: 3}}",
	} {
		var got, want sample
		failures, _ := input.Format{}.Decode(t.Context(), []byte(file), &got)
		if err := yaml.Unmarshal([]byte(file), &want); err != nil || failures != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v, %v", file, got, failures, want, err)
		}
	}
}

func TestAnEntryShowsItsReferenceInsteadOfTheSecret(t *testing.T) {
	t.Setenv("A", "s3cret")
	document := input.Document{Kind: input.Settings}
	root := document.Parse([]byte("text: ${env:A}"), input.Resolver{Syntax: input.WhereNamed, Sources: input.SystemSources(t.Context())})
	entries, problems := root.Entries()
	if len(entries) != 1 {
		t.Fatalf("%v, %v", entries, problems)
	}
	if v := entries[0].Value; v.Node.Value != "s3cret" || !v.HasReference() || v.QuotedSource() != `"${env:A}"` {
		t.Errorf("%q is shown as %s, and has a reference: %t", v.Node.Value, v.QuotedSource(), v.HasReference())
	}
}

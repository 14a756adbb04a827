package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func printed(t rapid.TB, f Format, sortBy string, list Listing) string {
	return printedWith(t, f, ListOptions{SortBy: sortBy}, list)
}

func printedWith(t rapid.TB, f Format, options ListOptions, list Listing) string {
	var out strings.Builder
	command := &cobra.Command{}
	command.SetOut(&out)
	if err := (&Printer{Format: f}).List(command, list, options); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func documents(depth int) *rapid.Generator[any] {
	hard := []string{"", "*", "no", "null", "~", "1e3", "0x1f", "1_000", "2026-01-02", "1-2-3-4-5", "12:30", "a: b", "a #b", "- a", "/a", "a/b", "a\nb", " a", "'", "<<", "\u2028"}
	kinds := []*rapid.Generator[any]{
		rapid.SampledFrom(hard).AsAny(), rapid.String().AsAny(), rapid.StringMatching(`[0-9a-fA-F_./-]{1,12}`).AsAny(),
		rapid.Int().AsAny(), rapid.Bool().AsAny(), rapid.Float32Range(0, 1e5).AsAny(), rapid.Just[any](nil),
	}
	if depth > 0 {
		kinds = append(kinds, rapid.SliceOfN(documents(depth-1), 0, 3).AsAny(), rapid.MapOfN(rapid.StringMatching(`[a-z][a-z_]{0,5}`), documents(depth-1), 0, 3).AsAny())
	}
	return rapid.OneOf(kinds...)
}

// A list that is encoded row by row is the document that the libraries make of the whole.
func TestRowsMakeTheDocumentOfTheWholeList(t *testing.T) {
	outer := t
	rapid.Check(t, func(t *rapid.T) {
		entries, list := rapid.SliceOfN(documents(3), 0, 4).Draw(t, "entries"), Listing{DocumentKey: "rows"}
		for _, entry := range entries {
			list.Add(entry, "x")
		}
		var asJSON bytes.Buffer
		whole := map[string]any{"rows": entries}
		must.Succeed(outer, Encode(&asJSON, JSON, whole))
		if got := printed(t, JSON, "", list); got != asJSON.String() {
			t.Fatalf("got\n%s\nwant\n%s", got, &asJSON)
		}
		var got, want any
		text := printed(t, YAML, "", list)
		must.Succeed(outer, yaml.Unmarshal([]byte(text), &got))
		var again bytes.Buffer
		must.Succeed(outer, Encode(&again, JSON, got))
		must.Succeed(outer, json.Unmarshal(again.Bytes(), &got))
		must.Succeed(outer, json.Unmarshal(asJSON.Bytes(), &want))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("the YAML\n%s\nis not the JSON\n%s", text, &asJSON)
		}
	})
}

func TestALongListKeepsItsRowsAndTheirOrder(t *testing.T) {
	const count = 20_000 // many blocks
	list := Listing{DocumentKey: "rows", Columns: "NAME NOTE", Heading: "rows"}
	for i := range count {
		list.Add(map[string]any{"name": fmt.Sprint("row-", i)}, fmt.Sprint("row-", i), strings.Repeat("é", i%70))
	}
	for _, f := range []Format{Table, Wide, JSON, YAML, Name} {
		for sortBy, index := range map[string]func(int) int{"": func(i int) int { return i }, "-name": func(i int) int { return count - 1 - i }} {
			found := regexp.MustCompile(`row-\d+`).FindAllString(printed(t, f, sortBy, list), -1)
			if len(found) != count {
				t.Fatalf("-o %s --sort %q has %d rows", f, sortBy, len(found))
			}
			for i, name := range found {
				if name != fmt.Sprint("row-", index(i)) {
					t.Fatalf("-o %s --sort %q: row %d is %s", f, sortBy, i, name)
				}
			}
		}
	}
}

func TestAnUnknownNumberSortsFirst(t *testing.T) {
	list := Listing{Columns: "COUNT"}
	for _, cell := range []string{"10", UnknownCell, "2"} {
		list.Add(cell, cell)
	}
	got := strings.Join(strings.Fields(printed(t, Table, "count", list)), " ")
	if want := "unknown 2 10"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end with %q", got, want)
	}
}

package output

import (
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestWidthsOfColumns(t *testing.T) {
	word := func(length int) string { return strings.Repeat("x", length) }
	fit := tableStyle{fitToWidth: true}
	for name, c := range map[string]struct {
		list  Listing
		style tableStyle
		cells []string
		want  []int
		cut   bool
	}{
		"a full line stays":               {Listing{}, fit, []string{word(48), word(48)}, []int{48, 48}, false},
		"a sentence yields before a name": {Listing{}, fit, []string{word(60), strings.Repeat("word ", 12)}, []int{60, 36}, false},
		"a word that just fits is whole":  {Listing{}, fit, []string{word(66), word(30) + " " + word(30)}, []int{66, 30}, false},
		"the subject keeps more":          {Listing{SubjectColumn: "A"}, fit, []string{word(80), word(80)}, []int{64, 32}, true},
		"a wide list cuts no word":        {Listing{ListColumns: "A"}, tableStyle{wide: true}, []string{word(50) + " y", "z"}, []int{50, 1}, false},
	} {
		c.list.Columns = "A B"
		table := newTableEncoder(c.list, c.style)
		must.Value(table.appendItem(nil, Item{Rows: [][]string{c.cells}}))
		if got, cut := table.fitColumns(c.list, table.columns); !slices.Equal(got, c.want) || cut != c.cut {
			t.Errorf("%s: got %v, cut %v; want %v, cut %v", name, got, cut, c.want, c.cut)
		}
	}
}

// An age would make every row of a watch differ from the last list.
func TestOnlyAWatchedTableHasWholeTimes(t *testing.T) {
	const at = "2001-01-02T15:04:05Z"
	list := Listing{Heading: "kept since " + at, Columns: "TIME"}
	list.Add(nil, at)
	for watch, want := range map[bool]int{false: 0, true: 2} {
		if got := printedWith(t, Table, ListOptions{Watched: watch}, list); strings.Count(got, at) != want {
			t.Errorf("with watch %v:\n%s", watch, got)
		}
	}
}

func TestASummaryNamesOneWordAtLeast(t *testing.T) {
	long := strings.Repeat("x", 2*listWidth)
	if got := WordsCell([]string{long, "b"}, Absent, false); got != long+" and 1 more" {
		t.Errorf("got %q", got)
	}
}

func TestControlCharactersStayOffTheScreen(t *testing.T) {
	list := Listing{Heading: "of \u202eb", Columns: "NODE_ID"}
	list.Add(nil, "a\x1b[2Jb\nc")
	output := printed(t, Wide, "", list)
	if strings.ContainsAny(output, "\x1b\u202e") || strings.Count(output, "\n") != 5 {
		t.Errorf("table is %q", output)
	}
}

package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
)

// A page of a table costs one pass over its rows, which queryTimeout ends, and the memory of
// twice the rows up to its end.
const (
	pageRows = 50
	// maxPages is how deep one can page. A search or the reverse order finds the rest.
	maxPages = 200
	maxWords = 8
)

// row holds the cells by the keys of their columns.
type row map[string]any

// entry is a row that may end up on the page.
type entry struct {
	health health
	number int // in the order in which rows were added
	key    string
	pairs  []string
	finish func(row)
}

// table counts the rows that match a search, and keeps one page of them.
type table struct {
	Rows []row `json:"rows"`
	// Page counts from 1. Pages are those that can be asked for.
	Page     int `json:"page"`
	Pages    int `json:"pages"`
	PageRows int `json:"pageRows"`
	// All rows were looked at, and Total of them match.
	All   int `json:"all"`
	Total int `json:"total"`
	// States counts the rows that match the words, whichever state is asked for.
	States map[string]int `json:"states"`
	// More: not all rows were looked at, so the counts and the order are those of a part.
	More bool `json:"more"`
	// Note is about the table as a whole.
	Note     string   `json:"note"`
	Mentions mentions `json:"mentions"`

	ctx        context.Context
	view       *fsm.View
	diagnosis  *diagnosed
	arguments  url.Values
	words      []string // in lower case; each must be in some cell
	state      string   // only this one; "": all
	sort       string   // the key of a column; "": those in trouble first
	descending bool
	asAdded    bool // the rows come in their usual order
	kept       []entry
	next       []string // the cells of the row that is being added
	err        error    // why the rows could not be had
	last       *entry   // no row after it can be on the page
}

func newTable(ctx context.Context, view *fsm.View, arguments url.Values) *table {
	words := strings.Fields(strings.ToLower(arguments.Get("q")))
	page, _ := strconv.Atoi(arguments.Get("page")) // anything else means the first
	sort, descending := strings.CutPrefix(arguments.Get("sort"), "-")
	return &table{
		Rows: []row{}, Page: min(max(page, 1), maxPages), PageRows: pageRows, States: map[string]int{},
		ctx: ctx, view: view, arguments: arguments, words: words[:min(len(words), maxWords)],
		state: arguments.Get("state"), sort: sort, descending: descending,
	}
}

// passes reports whether an argument is absent, or one of some values.
func (t *table) passes(argument string, values ...string) bool {
	wanted := t.arguments.Get(argument)
	return wanted == "" || slices.Contains(values, wanted)
}

// add takes a row as pairs of key and cell, and reports whether to go on. If the row is on the
// page, finish may add what is neither searched nor sorted by.
func (t *table) add(h health, finish func(row), pairs ...string) bool {
	if t.ctx.Err() != nil {
		t.More = true
		return false
	}
	if t.All++; !t.matches(pairs) {
		return true
	}
	state := cell(pairs, "state")
	if state != "" {
		t.States[state]++
	}
	if t.state != "" && t.state != state {
		return true
	}
	t.Total++
	// Most rows are dropped here. The copy into t.next keeps their cells off the heap.
	t.next = append(t.next[:0], pairs...)
	e := entry{health: h, number: t.Total, key: cell(t.next, t.sort), pairs: t.next, finish: finish}
	if t.last != nil && t.compare(e, *t.last) > 0 {
		return true
	}
	e.pairs = slices.Clone(t.next)
	t.kept = append(t.kept, e)
	if wanted := t.Page * pageRows; len(t.kept) == 2*wanted {
		slices.SortFunc(t.kept, t.compare)
		t.kept, t.last = t.kept[:wanted], new(t.kept[wanted-1])
	}
	return true
}

func cell(pairs []string, key string) string {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i] == key {
			return pairs[i+1]
		}
	}
	return ""
}

func (t *table) matches(pairs []string) bool {
	return !slices.ContainsFunc(t.words, func(word string) bool {
		for i := 1; i < len(pairs); i += 2 {
			if strings.Contains(strings.ToLower(pairs[i]), word) {
				return false
			}
		}
		return true
	})
}

// compare is a total order, so that no row is on two pages.
func (t *table) compare(a, b entry) int {
	order := natural(a.key, b.key)
	if t.sort == "" || t.sort == "state" {
		order = cmp.Or(b.health-a.health, order)
	}
	if t.descending {
		order = -order
	}
	for i := 1; order == 0 && !t.asAdded && i < len(a.pairs); i += 2 {
		order = natural(a.pairs[i], b.pairs[i])
	}
	return cmp.Or(order, a.number-b.number)
}

// close makes the page that was asked for, or the last one if there are fewer.
func (t *table) close() {
	slices.SortFunc(t.kept, t.compare)
	t.Pages = min(max((t.Total+pageRows-1)/pageRows, 1), maxPages)
	t.Page = min(t.Page, t.Pages)
	var details []string
	for _, e := range t.kept[(t.Page-1)*pageRows : min(t.Page*pageRows, len(t.kept))] {
		cells := row{}
		for pair := range slices.Chunk(e.pairs, 2) {
			cells[pair[0]] = pair[1]
		}
		if e.finish != nil {
			e.finish(cells)
		}
		t.Rows, details = append(t.Rows, cells), append(details, cell(e.pairs, "detail"))
	}
	t.Mentions = mentionsIn(t.view, details)
}

// natural orders texts as people do: "node-2" before "node-10", and "a" before "B". Only equal
// texts compare as equal.
func natural(a, b string) int {
	if a == b {
		return 0
	}
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		if !isDigit(a[i]) || !isDigit(b[j]) {
			if order := cmp.Compare(lower(a[i]), lower(b[j])); order != 0 {
				return order
			}
			i, j = i+1, j+1
			continue
		}
		var x, y string
		x, i = numberAt(a, i)
		y, j = numberAt(b, j)
		if order := cmp.Or(len(x)-len(y), strings.Compare(x, y)); order != 0 {
			return order
		}
	}
	return cmp.Or((len(a)-i)-(len(b)-j), strings.Compare(a, b))
}

// numberAt returns the digits at a position without leading zeros, and where they end.
func numberAt(text string, start int) (digits string, end int) {
	for end = start; end < len(text) && isDigit(text[end]); end++ {
		if end == start && text[end] == '0' {
			start++
		}
	}
	return text[start:end], end
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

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

// Building one page of a table costs one pass over all rows, bounded by queryTimeout. For page n it
// keeps at most 2*n*pageRows rows in memory.
const (
	pageRows = 50
	// maxPages is the highest page number that can be requested. Users reach later rows by searching or
	// by reversing the sort order.
	maxPages = 200
	maxWords = 8
)

// row is one table row, or another JSON object of a response. It maps column keys to cells.
type row map[string]any

// candidateRow is a row that may end up on the requested page.
type candidateRow struct {
	health        health
	sequence      int // position in the order in which rows were added; breaks ties
	sortKey       string
	keysAndCells  []string
	addExtraCells func(row)
}

// table counts the rows that match a search, and keeps one page of them.
type table struct {
	Rows []row `json:"rows"`
	// Page is the number of this page, from 1. Pages is the number of pages that can be requested.
	Page     int `json:"page"`
	Pages    int `json:"pages"`
	PageRows int `json:"pageRows"`
	// All is the number of rows examined, and Total the number of rows that match.
	All   int `json:"all"`
	Total int `json:"total"`
	// States counts, by state, the rows that match the search words. It ignores the state filter.
	States map[string]int `json:"states"`
	// More is true if not all rows were examined, so that the counts and the order cover only a part.
	More bool `json:"more"`
	// Note is a remark on the table as a whole.
	Note     string      `json:"note"`
	Mentions pagesByWord `json:"mentions"`

	ctx                 context.Context
	view                *fsm.View
	diagnosis           *diagnosedView
	arguments           url.Values
	searchWords         []string // in lower case; each must be in some cell
	stateFilter         string   // only rows in this state match; "" for all
	sortColumn          string   // key of the column to sort by; "" puts the least healthy rows first
	descending          bool
	keepsInsertionOrder bool // rows that the sort column does not order stay in the order in which they were added
	candidates          []candidateRow
	scratchRow          []string      // the cells of the row that is being added
	err                 error         // why the rows could not be read
	cutoffRow           *candidateRow // no row that sorts after this one can be on the page
}

func newTable(ctx context.Context, view *fsm.View, arguments url.Values) *table {
	words := strings.Fields(strings.ToLower(arguments.Get("q")))
	page, _ := strconv.Atoi(arguments.Get("page")) // a missing or invalid number means page 1
	sort, descending := strings.CutPrefix(arguments.Get("sort"), "-")
	return &table{
		Rows: []row{}, Page: min(max(page, 1), maxPages), PageRows: pageRows, States: map[string]int{},
		ctx: ctx, view: view, arguments: arguments, searchWords: words[:min(len(words), maxWords)],
		stateFilter: arguments.Get("state"), sortColumn: sort, descending: descending,
	}
}

// matchesArgument reports whether the named URL argument is absent or equals one of values.
func (t *table) matchesArgument(argument string, values ...string) bool {
	wanted := t.arguments.Get(argument)
	return wanted == "" || slices.Contains(values, wanted)
}

// addRow adds a row, given as alternating column keys and cells, and reports whether the caller should go
// on. If the row ends up on the page, finish may add cells that are neither searched nor sorted by.
func (t *table) addRow(h health, finish func(row), pairs ...string) bool {
	if t.ctx.Err() != nil {
		t.More = true
		return false
	}
	if t.All++; !t.matchesSearch(pairs) {
		return true
	}
	state := cellByKey(pairs, "state")
	if state != "" {
		t.States[state]++
	}
	if t.stateFilter != "" && t.stateFilter != state {
		return true
	}
	t.Total++
	// Most rows are not on the requested page. Copying their cells into the reused t.scratchRow saves
	// an allocation for each.
	t.scratchRow = append(t.scratchRow[:0], pairs...)
	e := candidateRow{health: h, sequence: t.Total, sortKey: cellByKey(t.scratchRow, t.sortColumn), keysAndCells: t.scratchRow, addExtraCells: finish}
	if t.cutoffRow != nil && t.compare(e, *t.cutoffRow) > 0 {
		return true
	}
	e.keysAndCells = slices.Clone(t.scratchRow)
	t.candidates = append(t.candidates, e)
	if wanted := t.Page * pageRows; len(t.candidates) == 2*wanted {
		slices.SortFunc(t.candidates, t.compare)
		t.candidates, t.cutoffRow = t.candidates[:wanted], new(t.candidates[wanted-1])
	}
	return true
}

func cellByKey(pairs []string, key string) string {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i] == key {
			return pairs[i+1]
		}
	}
	return ""
}

func (t *table) matchesSearch(pairs []string) bool {
	return !slices.ContainsFunc(t.searchWords, func(word string) bool {
		for i := 1; i < len(pairs); i += 2 {
			if strings.Contains(strings.ToLower(pairs[i]), word) {
				return false
			}
		}
		return true
	})
}

// compare orders two rows. The order is total, so that no row is on two pages.
func (t *table) compare(a, b candidateRow) int {
	order := naturalCompare(a.sortKey, b.sortKey)
	if t.sortColumn == "" || t.sortColumn == "state" {
		order = cmp.Or(b.health-a.health, order)
	}
	if t.descending {
		order = -order
	}
	for i := 1; order == 0 && !t.keepsInsertionOrder && i < len(a.keysAndCells); i += 2 {
		order = naturalCompare(a.keysAndCells[i], b.keysAndCells[i])
	}
	return cmp.Or(order, a.sequence-b.sequence)
}

// buildPage fills Rows with the requested page, or with the last page if the requested one is past the end.
func (t *table) buildPage() {
	slices.SortFunc(t.candidates, t.compare)
	t.Pages = min(max((t.Total+pageRows-1)/pageRows, 1), maxPages)
	t.Page = min(t.Page, t.Pages)
	var details []string
	for _, e := range t.candidates[(t.Page-1)*pageRows : min(t.Page*pageRows, len(t.candidates))] {
		cells := row{}
		for pair := range slices.Chunk(e.keysAndCells, 2) {
			cells[pair[0]] = pair[1]
		}
		if e.addExtraCells != nil {
			e.addExtraCells(cells)
		}
		t.Rows, details = append(t.Rows, cells), append(details, cellByKey(e.keysAndCells, "detail"))
	}
	t.Mentions = mentionsIn(t.view, details)
}

// naturalCompare orders texts as people do: "node-2" before "node-10", and "a" before "B". Only equal
// texts compare as equal.
func naturalCompare(a, b string) int {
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

package console

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
)

func TestNaturalOrder(t *testing.T) {
	ordered := []string{
		"", "0", "00", "01", "1", "2", "10", "99999999999999999999998", "99999999999999999999999", "A", "a", "a-2", "a-2/x", "a-10", "a1", "B", "é",
	}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := naturalCompare(a, b); (got < 0) != (i < j) || (got == 0) != (i == j) {
				t.Errorf("natural(%q, %q) = %d", a, b, got)
			}
		}
	}
}

func TestPagesHoldEveryRowOnceAndInOrder(t *testing.T) {
	const count = 1234
	numbers := rand.New(rand.NewPCG(1, 2)).Perm(count)
	for sort, want := range map[string]func(i int) int{"node": func(i int) int { return i }, "-node": func(i int) int { return count - 1 - i }} {
		var got []string
		for page := 1; page <= (count+pageRows-1)/pageRows; page++ {
			table := newTable(t.Context(), &fsm.View{}, url.Values{"sort": {sort}, "page": {strconv.Itoa(page)}})
			for _, n := range numbers {
				table.addRow(n%2, nil, "node", fmt.Sprint("node-", n))
				if len(table.candidates) > 2*page*pageRows {
					t.Fatalf("page %d keeps %d rows", page, len(table.candidates))
				}
			}
			table.buildPage()
			for _, r := range table.Rows {
				got = append(got, fmt.Sprint(r["node"]))
			}
		}
		wanted := make([]string, count)
		for i := range wanted {
			wanted[i] = fmt.Sprint("node-", want(i))
		}
		if !slices.Equal(got, wanted) {
			t.Errorf("sort %s: %v", sort, got)
		}
	}
}

func TestTableEndsWithItsTimeAndItsDepth(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	table := newTable(ctx, &fsm.View{}, url.Values{"page": {"1000000"}})
	for n := range 30_000 {
		table.addRow(good, nil, "node", strconv.Itoa(n))
	}
	cancel()
	goesOn := table.addRow(good, nil, "node", "late")
	table.buildPage()
	if got := fmt.Sprint(goesOn, table.More, table.Total, table.Pages, table.Rows[pageRows-1]); got != "false true 30000 200 map[node:9999]" {
		t.Error(got)
	}
}

// The rows come in the order of their keys, so in reverse each of them is kept for a while.
func BenchmarkMillionRows(b *testing.B) {
	names, nodes := make([]string, 10_000), make([]string, 100)
	for i := range names {
		names[i] = fmt.Sprintf("org/group-%d/app-%d/2671d645-36e6-42bd-5d3c-d9e34c6b30ac", i/100, i%100)
	}
	for i := range nodes {
		nodes[i] = fmt.Sprintf("group-%d/node-1", i)
	}
	for _, query := range []string{"page=1", "q=app-77", "sort=-node&page=200"} {
		arguments, _ := url.ParseQuery(query)
		b.Run(query, func(b *testing.B) {
			for b.Loop() {
				table := newTable(b.Context(), &fsm.View{}, arguments)
				for _, node := range nodes {
					for _, name := range names {
						table.addRow(good, nil, "name", name, "node", node, "group", "group-1", "to", "group-2", "state", "APPLIED", "detail", "")
					}
				}
				table.buildPage()
			}
		})
	}
}

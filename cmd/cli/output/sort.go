package output

import (
	"cmp"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
)

// SortFlag is the flag that sets ListOptions.SortBy.
const SortFlag = "sort"

// SortKeys returns the values of --sort, without those for descending order.
func (l Listing) SortKeys() []string { return strings.Fields(strings.ToLower(l.Columns)) }

// CheckSort returns a usage error unless by is empty or a value of --sort for this listing.
func (l Listing) CheckSort(by string) error {
	_, _, err := l.sortColumn(by)
	return err
}

// sortColumn returns the index of the column that the value of --sort names, or -1 if that is empty.
func (l Listing) sortColumn(by string) (column int, descending bool, err error) {
	name, descending := strings.CutPrefix(by, "-")
	if column = slices.Index(l.SortKeys(), strings.ToLower(name)); column < 0 && by != "" {
		err = exit.UsageErrorf("--%s %q: accepted are %s", SortFlag, by, strings.Join(l.SortKeys(), ", "))
	}
	return column, descending, err
}

// sortValue returns the sort key of a cell. The placeholder for an unknown value sorts before all other values.
func sortValue(cell string) string {
	if cell == UnknownCell {
		return ""
	}
	return cell
}

// CompareNaturally puts shorter runs of digits first, so that node-2 comes before node-10.
func CompareNaturally(a, b string) int {
	digits := func(text string) int { return len(text) - len(strings.TrimLeft(text, "0123456789")) }
	for a != "" && b != "" {
		i, j := digits(a), digits(b)
		if i == 0 || j == 0 {
			i, j = 1, 1
		}
		if order := cmp.Or(cmp.Compare(i, j), cmp.Compare(a[:i], b[:j])); order != 0 {
			return order
		}
		a, b = a[i:], b[j:]
	}
	return cmp.Compare(a, b)
}

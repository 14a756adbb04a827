package cli

import (
	"cmp"
	"fmt"
	"strings"
)

const (
	// listWidth is the width, in characters, to which a cell with a list of words is limited.
	listWidth = 40
	// emptyCell is the text of a cell that is known to be empty, in columns where "-" means unknown.
	emptyCell = "nothing"
)

// listing is the result of a list command, which can be printed as a table or as a document. Each field
// for columns is a string of column names, separated by spaces.
type listing struct {
	// documentKey is the key of the list in the JSON or YAML document.
	documentKey string
	columns     string
	// wideColumns are the columns that slim-cp shows only with -o wide. upstreamWideColumns are the
	// same for slimctl.
	wideColumns, upstreamWideColumns string
	// sparseColumns are hidden without -o wide if none of their cells has a value.
	sparseColumns string
	// listColumns are the columns with lists of words, which are wrapped even with -o wide.
	listColumns string
	// subjectColumn is the column that identifies a row, such as NODE_ID, and whose cells users copy.
	// When columns must be cut, it keeps twice the width of the other columns.
	subjectColumn string

	heading string
	// footer has explanatory lines that are printed below the rows.
	footer []string
	items  []listItem
}

// listItem is one entry of a listing. Its cells are not abbreviated, so that they sort correctly.
type listItem struct {
	rows [][]string
	// name is what -o name prints for the item.
	name string
	// entry is the item in JSON or YAML output: a protobuf message, an extended one, or a document of maps,
	// lists and scalars.
	entry any
}

// add appends an item with one row, and returns it. The item's name is its first cell.
func (l *listing) add(entry any, cells ...string) *listItem {
	l.items = append(l.items, listItem{rows: [][]string{cells}, name: cells[0], entry: entry})
	return &l.items[len(l.items)-1]
}

// wordsCell returns a cell with the first few words and the count of the remaining ones. In verbose
// output and in slimctl it lists all words, as upstream's tables do.
func (t *commandTree) wordsCell(words []string, none string) string {
	const comma = ", "
	for i, used := 0, 0; i < len(words) && t.vocabulary.isSlimCP && !t.isVerbose(); i++ {
		if used += runeCount(words[i] + comma); i > 0 && used > listWidth {
			return fmt.Sprintf("%s and %d more", strings.Join(words[:i], comma), len(words)-i)
		}
	}
	return cmp.Or(strings.Join(words, comma), none)
}

// isVerbose reports whether the output is verbose (--verbose or -o wide), so that nothing is summarised.
func (t *commandTree) isVerbose() bool { return t.verbose || t.format == formatWide }

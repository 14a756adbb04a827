package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
)

const (
	// listWidth is the width, in characters, to which a cell with a list of words is limited.
	listWidth = 40
	// proseWidth is the minimum width of a cell with a sentence, as long as other cells can still be wrapped.
	proseWidth = 24
	// cellGap is printed before each cell.
	cellGap = "  "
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
	// entry is the item in JSON or YAML output: a protobuf message, or a document of maps, lists and scalars.
	entry any
}

// add appends an item with one row, and returns it. The item's name is its first cell.
func (l *listing) add(entry any, cells ...string) *listItem {
	l.items = append(l.items, listItem{rows: [][]string{cells}, name: cells[0], entry: entry})
	return &l.items[len(l.items)-1]
}

// print writes a listing in the chosen order and format.
func (t *commandTree) print(command *cobra.Command, list listing) error {
	err := list.sort(t.sortBy)
	if err == nil && len(list.items) == 0 {
		err = t.checkGroup(command)
	}
	switch {
	case err != nil:
		return err
	case t.format.isHumanReadable():
		return writeOutput(command, list.table(t.tableStyle(command)), nil, nil)
	case t.format == formatName:
		return writeOutput(command, "", nil, mapSlice(list.items, func(each listItem) string { return each.name }))
	}
	return writeOutput(command, "", map[string]any{list.documentKey: mapSlice(list.items, func(each listItem) any {
		if message, ok := each.entry.(proto.Message); ok {
			return t.format.document(message)
		}
		return each.entry
	})}, nil)
}

// tableStyle has the layout options of a table.
type tableStyle struct {
	// upstreamLayout is true for upstream's layout: a column's width is its longest cell in bytes, while
	// cells are padded by characters, and nothing is shortened. Scripts that cut by position depend on
	// that layout.
	upstreamLayout bool
	wide           bool
	// fitToWidth is true if cells are abbreviated and no line may be longer than lineWidth.
	fitToWidth bool
	colours    palette
}

func (t *commandTree) tableStyle(command *cobra.Command) tableStyle {
	if !t.vocabulary.isSlimCP {
		return tableStyle{upstreamLayout: true, wide: t.format == formatWide}
	}
	// With --watch, do not fit the table to lineWidth: a watch compares rows, so a cell must not change
	// with the clock or with other cells.
	return tableStyle{wide: t.format == formatWide, fitToWidth: t.format == formatTable && !t.watch, colours: paletteOf(command.OutOrStdout())}
}

// table formats the listing as text: a heading, a blank line, the column names, a horizontal line and
// the rows. An empty listing gives only the heading and the blank line.
func (l listing) table(style tableStyle) string {
	heading, footer := printableLines(l.heading), strings.Join(mapSlice(l.footer, printable), "\n")
	if style.fitToWidth {
		heading, footer = fitLines(heading), fitLines(footer)
	}
	if len(l.items) == 0 {
		return heading + "\n\n"
	}
	rows := l.visibleRows(style)
	widths, cut := l.columnWidths(rows, style)
	var text strings.Builder
	text.WriteString(heading + "\n")
	if cut {
		text.WriteString("Long values are shortened; -o wide shows them in full\n")
	}
	rule := rowWidth(widths)
	if !style.upstreamLayout {
		rule -= len(cellGap)
	}
	text.WriteString("\n" + style.formatRow(rows[0], widths, func(int) colour { return bold }) + cellGap + strings.Repeat("-", rule) + "\n")
	for _, row := range rows[1:] {
		text.WriteString(style.formatRow(row, widths, func(i int) colour { return cellColour(rows[0][i], row[i]) }))
	}
	if footer != "" {
		text.WriteString("\n" + footer + "\n")
	}
	return text.String()
}

func isWordIn(column, columns string) bool { return slices.Contains(strings.Fields(columns), column) }

// visibleRows returns the printable cells of the columns that a style shows. The first row has the column names.
func (l listing) visibleRows(style tableStyle) [][]string {
	rows, wide := [][]string{strings.Fields(l.columns)}, l.wideColumns
	if style.upstreamLayout {
		wide = l.upstreamWideColumns
	}
	for _, each := range l.items {
		rows = append(rows, each.rows...)
	}
	shown := make([][]string, len(rows))
	for i, column := range rows[0] {
		hasValue := func(row []string) bool { return row[i] != absent && row[i] != emptyCell }
		if !style.wide && (isWordIn(column, wide) || isWordIn(column, l.sparseColumns) && !slices.ContainsFunc(rows[1:], hasValue)) {
			continue
		}
		for at, row := range rows {
			cell := printable(row[i])
			if style.fitToWidth {
				cell = abbreviate(cell)
			}
			shown[at] = append(shown[at], cell)
		}
	}
	return shown
}

// columnWidths returns the widths of the columns, and whether a word is longer than its column. A table
// that is too wide first wraps its lists and sentences, and only then cuts names.
func (l listing) columnWidths(rows [][]string, style tableStyle) (widths []int, cut bool) {
	widths = make([]int, len(rows[0]))
	longestWord := slices.Clone(widths)
	for i, column := range rows[0] {
		for _, row := range rows {
			if widths[i] = max(widths[i], runeCount(row[i])); style.upstreamLayout {
				widths[i] = max(widths[i], len(row[i]))
			}
			for word := range strings.SplitSeq(row[i], " ") {
				longestWord[i] = max(longestWord[i], runeCount(word))
			}
		}
		if style.fitToWidth {
			widths[i] = min(widths[i], lineWidth)
		} else if !style.upstreamLayout && isWordIn(column, l.listColumns) {
			widths[i] = min(widths[i], max(listWidth, longestWord[i]))
		}
	}
	for style.fitToWidth && rowWidth(widths) > lineWidth {
		spare := slices.Clone(widths)
		for i := range spare {
			spare[i] -= max(longestWord[i], proseWidth)
		}
		if slices.Max(spare) <= 0 {
			copy(spare, widths)
			if at := slices.Index(rows[0], l.subjectColumn); at >= 0 {
				spare[at] /= 2
			}
		}
		at := slices.Index(spare, slices.Max(spare))
		widths[at]--
		cut = cut || widths[at] < longestWord[at]
	}
	return widths, cut
}

func rowWidth(widths []int) int {
	total := 0
	for _, width := range widths {
		total += len(cellGap) + width
	}
	return total
}

// formatRow formats one row of a table, in as many lines as its tallest wrapped cell needs.
func (s tableStyle) formatRow(cells []string, widths []int, colourOf func(column int) colour) string {
	lines, height := make([][]string, len(cells)), 0
	for i, cell := range cells {
		lines[i] = wrap(cell, widths[i], "")
		height = max(height, len(lines[i]))
	}
	var text strings.Builder
	for at := range height {
		line := ""
		for i, columnWidth := range widths {
			cell := ""
			if at < len(lines[i]) {
				cell = elideMiddle(lines[i][at], columnWidth)
			}
			line += cellGap + s.colours.paint(colourOf(i), cell) + strings.Repeat(" ", columnWidth-runeCount(cell))
		}
		if !s.upstreamLayout {
			line = strings.TrimRight(line, " ")
		}
		text.WriteString(line + "\n")
	}
	return text.String()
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

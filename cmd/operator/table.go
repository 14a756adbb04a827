package operator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
)

const (
	// listWidth is how much of a line a cell with a list of words takes.
	listWidth = 40
	// proseWidth is the least that a cell with a sentence keeps while other cells can be wrapped.
	proseWidth = 24
	// gap stands before each cell.
	gap = "  "
	// nothing is a cell that is known to be empty, where absent would mean that nobody knows.
	nothing = "nothing"
)

// listing is the answer to a list command, for people and for programs. Each list of columns
// has their names with spaces between them.
type listing struct {
	// key is where the document has its one list.
	key     string
	columns string
	// wide are the columns that slim-cp shows only with -o wide, and upstreamWide those of slimctl.
	wide, upstreamWide string
	// sparse columns count as wide while none of their cells has a value.
	sparse string
	// lists are columns of words, which even -o wide wraps.
	lists string
	// subject is the column that people copy. It keeps twice the room of others that are cut.
	subject string

	heading string
	// footer is lines that explain the rows, below them.
	footer []string
	items  []item
}

// item is one thing of a listing. Its cells are complete, so that they sort well.
type item struct {
	rows [][]string
	// name is for -o name.
	name string
	// entry is a message, or a document of maps, lists and scalars.
	entry any
}

// add appends a thing with one row, and returns it. Its name is its first cell.
func (l *listing) add(entry any, cells ...string) *item {
	l.items = append(l.items, item{rows: [][]string{cells}, name: cells[0], entry: entry})
	return &l.items[len(l.items)-1]
}

// print writes a listing in the chosen order and format.
func (t *tree) print(command *cobra.Command, list listing) error {
	err := list.sort(t.sort)
	if err == nil && len(list.items) == 0 {
		err = t.checkGroup(command)
	}
	switch {
	case err != nil:
		return err
	case t.format.forPeople():
		return write(command, list.table(t.tableStyle(command)), nil, nil)
	case t.format == formatName:
		return write(command, "", nil, mapped(list.items, func(each item) string { return each.name }))
	}
	return write(command, "", map[string]any{list.key: mapped(list.items, func(each item) any {
		if message, ok := each.entry.(proto.Message); ok {
			return t.format.document(message)
		}
		return each.entry
	})}, nil)
}

// tableStyle says how a table is laid out.
type tableStyle struct {
	// upstream: a width is the longest cell in bytes, while cells are padded by characters,
	// and nothing is shortened. Scripts that cut by position depend on upstream doing so.
	upstream bool
	wide     bool
	// fitted tables have brief cells, and no line is longer than lineWidth.
	fitted  bool
	colours palette
}

func (t *tree) tableStyle(command *cobra.Command) tableStyle {
	if !t.vocabulary.ownTables {
		return tableStyle{upstream: true, wide: t.format == formatWide}
	}
	// A watch compares rows, so a cell must not change with the clock or with its neighbours.
	return tableStyle{wide: t.format == formatWide, fitted: t.format == formatTable && !t.watch, colours: paletteOf(command.OutOrStdout())}
}

// table returns heading, blank line, column names, rule and rows; without
// rows only the heading and the blank line.
func (l listing) table(style tableStyle) string {
	heading, footer := printableLines(l.heading), strings.Join(mapped(l.footer, printable), "\n")
	if style.fitted {
		heading, footer = fitted(heading), fitted(footer)
	}
	if len(l.items) == 0 {
		return heading + "\n\n"
	}
	rows := l.shown(style)
	widths, cut := l.measure(rows, style)
	var text strings.Builder
	text.WriteString(heading + "\n")
	if cut {
		text.WriteString("Long values are shortened; -o wide shows them in full\n")
	}
	rule := rowWidth(widths)
	if !style.upstream {
		rule -= len(gap)
	}
	text.WriteString("\n" + style.row(rows[0], widths, func(int) colour { return bold }) + gap + strings.Repeat("-", rule) + "\n")
	for _, row := range rows[1:] {
		text.WriteString(style.row(row, widths, func(i int) colour { return cellColour(rows[0][i], row[i]) }))
	}
	if footer != "" {
		text.WriteString("\n" + footer + "\n")
	}
	return text.String()
}

func isAmong(column, columns string) bool { return slices.Contains(strings.Fields(columns), column) }

// shown returns the names of the columns that a style shows, and then their printable cells.
func (l listing) shown(style tableStyle) [][]string {
	rows, wide := [][]string{strings.Fields(l.columns)}, l.wide
	if style.upstream {
		wide = l.upstreamWide
	}
	for _, each := range l.items {
		rows = append(rows, each.rows...)
	}
	shown := make([][]string, len(rows))
	for i, column := range rows[0] {
		hasValue := func(row []string) bool { return row[i] != absent && row[i] != nothing }
		if !style.wide && (isAmong(column, wide) || isAmong(column, l.sparse) && !slices.ContainsFunc(rows[1:], hasValue)) {
			continue
		}
		for at, row := range rows {
			cell := printable(row[i])
			if style.fitted {
				cell = brief(cell)
			}
			shown[at] = append(shown[at], cell)
		}
	}
	return shown
}

// measure returns the widths of the columns, and whether a word is longer than its column.
// A table that is too wide first wraps its lists and sentences, and only then cuts names.
func (l listing) measure(rows [][]string, style tableStyle) (widths []int, cut bool) {
	widths = make([]int, len(rows[0]))
	longestWord := slices.Clone(widths)
	for i, column := range rows[0] {
		for _, row := range rows {
			if widths[i] = max(widths[i], width(row[i])); style.upstream {
				widths[i] = max(widths[i], len(row[i]))
			}
			for word := range strings.SplitSeq(row[i], " ") {
				longestWord[i] = max(longestWord[i], width(word))
			}
		}
		if style.fitted {
			widths[i] = min(widths[i], lineWidth)
		} else if !style.upstream && isAmong(column, l.lists) {
			widths[i] = min(widths[i], max(listWidth, longestWord[i]))
		}
	}
	for style.fitted && rowWidth(widths) > lineWidth {
		spare := slices.Clone(widths)
		for i := range spare {
			spare[i] -= max(longestWord[i], proseWidth)
		}
		if slices.Max(spare) <= 0 {
			copy(spare, widths)
			if at := slices.Index(rows[0], l.subject); at >= 0 {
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
		total += len(gap) + width
	}
	return total
}

// row returns as many lines as the tallest of its cells needs.
func (s tableStyle) row(cells []string, widths []int, colourOf func(column int) colour) string {
	lines, height := make([][]string, len(cells)), 0
	for i, cell := range cells {
		lines[i] = wrap(cell, widths[i], "")
		height = max(height, len(lines[i]))
	}
	var text strings.Builder
	for at := range height {
		line := ""
		for i, room := range widths {
			cell := ""
			if at < len(lines[i]) {
				cell = shorten(lines[i][at], room)
			}
			line += gap + s.colours.paint(colourOf(i), cell) + strings.Repeat(" ", room-width(cell))
		}
		if !s.upstream {
			line = strings.TrimRight(line, " ")
		}
		text.WriteString(line + "\n")
	}
	return text.String()
}

// wordsCell lists the first few words and counts the others, or with --verbose lists all of
// them, as upstream's tables do.
func (t *tree) wordsCell(words []string, none string) string {
	const comma = ", "
	for i, used := 0, 0; i < len(words) && t.vocabulary.ownTables && !t.showsAll(); i++ {
		if used += width(words[i] + comma); i > 0 && used > listWidth {
			return fmt.Sprintf("%s and %d more", strings.Join(words[:i], comma), len(words)-i)
		}
	}
	return cmp.Or(strings.Join(words, comma), none)
}

// showsAll reports whether nothing is to be summarised.
func (t *tree) showsAll() bool { return t.verbose || t.format == formatWide }

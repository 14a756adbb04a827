package operator

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
)

const (
	// maxLineWidth bounds the lines of slim-cp's tables without -o wide, in characters.
	maxLineWidth = 200
	// wordsWidth is how much of a line a cell with a list of words takes.
	wordsWidth = 60
	// gap stands before each cell.
	gap = "  "
)

// listing is the answer to a list command, for people and for programs. Rows, names and
// entries have one item for each thing listed.
type listing struct {
	heading string
	// footer is lines that explain the rows, below them.
	footer  string
	columns []string
	// wide is how many of the last columns only -o wide shows.
	wide int
	rows [][]string
	// below holds the rows that continue a row, by its index.
	below map[int][][]string
	// names are for -o name; nil: the first column.
	names []string

	// key and entries make the document: one list under one key.
	key     string
	entries []proto.Message
}

// add appends a thing whose cells may have several lines.
func (l *listing) add(cells ...[]string) {
	var rows [][]string
	for column, lines := range cells {
		for i, line := range lines {
			if i == len(rows) {
				rows = append(rows, make([]string, len(cells)))
			}
			rows[i][column] = line
		}
	}
	l.addRows(rows)
}

// addRows appends a thing that has one row or more.
func (l *listing) addRows(rows [][]string) {
	if l.below == nil {
		l.below = map[int][][]string{}
	}
	l.below[len(l.rows)] = rows[1:]
	l.rows = append(l.rows, rows[0])
}

// tableStyle says how a table is laid out.
type tableStyle struct {
	// upstream: a width is the longest cell in bytes, while cells are padded by characters,
	// and nothing is shortened. Scripts that cut by position depend on upstream doing so.
	upstream bool
	wide     bool
	colours  palette
}

// writeTable writes heading, blank line, column names, rule and rows; without
// rows only the heading and the blank line.
func (l listing) writeTable(output *bytes.Buffer, style tableStyle) {
	output.WriteString(printableLines(l.heading) + "\n")
	if len(l.rows) == 0 {
		output.WriteByte('\n')
		return
	}
	columns := l.columns
	if !style.wide {
		columns = columns[:len(columns)-l.wide]
	}
	rows := [][]string{columns}
	for i, row := range l.rows {
		rows = append(append(rows, row), l.below[i]...)
	}
	widths := style.measure(rows)
	if !style.upstream && !style.wide && narrow(widths) {
		output.WriteString("Long values are shortened; -o wide shows them in full\n")
	}
	output.WriteByte('\n')
	for at, row := range rows {
		for i, width := range widths {
			cell := shorten(printable(row[i]), width)
			colour := cellColour(columns[i], cell)
			if at == 0 {
				colour = bold
			}
			output.WriteString(gap + style.colours.paint(colour, cell) + strings.Repeat(" ", width-utf8.RuneCountInString(cell)))
		}
		output.WriteByte('\n')
		if at == 0 {
			output.WriteString(gap + strings.Repeat("-", rowWidth(widths)) + "\n")
		}
	}
	if l.footer != "" {
		output.WriteString("\n" + printableLines(l.footer))
	}
}

// measure returns the widths of the columns that the first row has.
func (s tableStyle) measure(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i := range widths {
			if cell := printable(row[i]); s.upstream {
				widths[i] = max(widths[i], len(cell))
			} else {
				widths[i] = max(widths[i], utf8.RuneCountInString(cell))
			}
		}
	}
	return widths
}

func rowWidth(widths []int) int {
	total := 0
	for _, width := range widths {
		total += len(gap) + width
	}
	return total
}

// narrow takes from the widest columns until the table fits, and reports whether it had to.
func narrow(widths []int) bool {
	for i := range widths {
		widths[i] = min(widths[i], maxLineWidth)
	}
	excess := len(gap) + rowWidth(widths) - maxLineWidth // the rule is the longest line
	for range excess {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	return excess > 0
}

// shorten cuts the middle out of a text that is too long: names differ at both ends.
func shorten(text string, width int) string {
	if utf8.RuneCountInString(text) <= width {
		return text
	}
	runes := []rune(text)
	return string(runes[:width/2]) + "…" + string(runes[len(runes)-(width-1)/2:])
}

// wordsCell returns the lines of a cell that lists words: the first few and the number of
// the others, or with --verbose all of them. Upstream's tables have all in one line.
func (t *tree) wordsCell(words []string, none string) []string {
	const comma = ", "
	switch {
	case len(words) == 0:
		return []string{none}
	case !t.vocabulary.ownTables:
		return []string{strings.Join(words, comma)}
	}
	var lines []string
	for {
		line := words[0]
		for words = words[1:]; len(words) > 0 && len(line)+len(comma)+len(words[0]) <= wordsWidth; words = words[1:] {
			line += comma + words[0]
		}
		switch {
		case len(words) == 0:
			return append(lines, line)
		case !t.showsAll():
			return []string{fmt.Sprintf("%s and %d more", line, len(words))}
		}
		lines = append(lines, line+",")
	}
}

// showsAll reports whether nothing is to be summarised.
func (t *tree) showsAll() bool { return t.verbose || t.format == formatWide }

// ownColumns is listing.wide for last columns that upstream's table lacks and ours shows.
func (t *tree) ownColumns(n int) int {
	if t.vocabulary.ownTables {
		return 0
	}
	return n
}

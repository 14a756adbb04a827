package output

import (
	"bytes"
	"encoding/binary"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
)

// CellGap is printed before each cell.
const CellGap = "  "

const (
	// proseWidth is the minimum width of a cell with a sentence, as long as other cells can still be wrapped.
	proseWidth = 24
	// maxKnownCells bounds the cells of which a table remembers the printed form.
	maxKnownCells = 1 << 15
)

// tableStyle has the layout options of a table.
type tableStyle struct {
	// upstreamLayout is true for upstream's layout: a column's width is its longest cell in bytes, while
	// cells are padded by characters, and nothing is shortened. Scripts that cut by position depend on
	// that layout.
	upstreamLayout bool
	wide           bool
	// fitToWidth is true if cells are abbreviated and no line may be longer than LineWidth.
	fitToWidth bool
	colours    Palette
}

func (p *Printer) tableStyle(out io.Writer, watched bool) tableStyle {
	if p.style == UpstreamStyle {
		return tableStyle{upstreamLayout: true, wide: p.Format == Wide}
	}
	// With --watch, do not fit the table to LineWidth: a watch compares rows, so a cell must not change
	// with the clock or with other cells.
	return tableStyle{wide: p.Format == Wide, fitToWidth: p.Format == Table && !watched, colours: PaletteOf(out)}
}

// tableEncoder is the format of tables. It encodes a row as its printable cells, each after its length,
// and measures the columns meanwhile.
type tableEncoder struct {
	style   tableStyle
	columns []*tableColumn // those that the style may show
	// known has the printed form of cells, since a long list repeats them.
	known map[string]printedCell
}

type tableColumn struct {
	name               string
	index              int // among the cells of an item
	width, longestWord int
	// hidden is true for a sparse column until one of its cells has a value.
	hidden bool
}

type printedCell struct {
	text               string
	width, longestWord int
}

func isWordIn(column, columns string) bool { return slices.Contains(strings.Fields(columns), column) }

func newTableEncoder(list Listing, style tableStyle) *tableEncoder {
	e, wide := &tableEncoder{style: style, known: map[string]printedCell{}}, list.WideColumns
	if style.upstreamLayout {
		wide = list.UpstreamWideColumns
	}
	for i, name := range strings.Fields(list.Columns) {
		if style.wide || !isWordIn(name, wide) {
			hidden := !style.wide && isWordIn(name, list.SparseColumns)
			e.columns = append(e.columns, &tableColumn{name: name, index: i, width: len(name), longestWord: len(name), hidden: hidden})
		}
	}
	return e
}

func (e *tableEncoder) appendItem(to []byte, item Item) ([]byte, error) {
	for _, row := range item.Rows {
		for _, column := range e.columns {
			cell := e.printed(row[column.index])
			column.width, column.longestWord = max(column.width, cell.width), max(column.longestWord, cell.longestWord)
			column.hidden = column.hidden && (cell.text == Absent || cell.text == EmptyCell)
			to = append(binary.AppendUvarint(to, uint64(len(cell.text))), cell.text...)
		}
	}
	return to, nil
}

func (e *tableEncoder) printed(text string) printedCell {
	if cell, ok := e.known[text]; ok {
		return cell
	}
	cell := printedCell{text: Printable(text)}
	if e.style.fitToWidth {
		cell.text = Abbreviate(cell.text)
	}
	if cell.width = runeCount(cell.text); e.style.upstreamLayout {
		cell.width = len(cell.text)
	}
	for word := range strings.SplitSeq(cell.text, " ") {
		cell.longestWord = max(cell.longestWord, runeCount(word))
	}
	if len(e.known) < maxKnownCells {
		e.known[text] = cell
	}
	return cell
}

// write prints a heading, a blank line, the column names, a horizontal line and the rows. An empty list
// gives only the heading and the blank line.
func (e *tableEncoder) write(out io.Writer, list Listing, count int, encoded iter.Seq[[]byte]) error {
	heading, footer := printableLines(list.Heading), strings.Join(xslices.Map(list.Footer, Printable), "\n")
	if e.style.fitToWidth {
		heading, footer = fitLines(heading), fitLines(footer)
	}
	if count == 0 {
		_, err := io.WriteString(out, heading+"\n\n")
		return err
	}
	shown := xslices.Filter(e.columns, func(column *tableColumn) bool { return !column.hidden })
	names := xslices.Map(shown, func(column *tableColumn) string { return column.name })
	widths, cut := e.fitColumns(list, shown)
	if cut {
		heading += "\nLong values are shortened; -o wide shows them in full"
	}
	rule := rowWidth(widths)
	if !e.style.upstreamLayout {
		rule -= len(CellGap)
	}
	text := e.style.appendRow([]byte(heading+"\n\n"), names, widths, func(int) Colour { return Bold })
	text = append(text, CellGap+strings.Repeat("-", rule)+"\n"...)
	var cells []string
	for block := range encoded {
		for rest := string(block); rest != ""; {
			cells, rest = e.cutRow(cells[:0], rest)
			text = e.style.appendRow(text, cells, widths, func(i int) Colour { return cellColour(names[i], cells[i]) })
		}
		if _, err := out.Write(text); err != nil {
			return err
		}
		text = text[:0]
	}
	if footer == "" {
		return nil
	}
	_, err := io.WriteString(out, "\n"+footer+"\n")
	return err
}

// cutRow appends the shown cells of the first encoded row, and returns the remaining rows.
func (e *tableEncoder) cutRow(cells []string, rows string) (_ []string, rest string) {
	for _, column := range e.columns {
		length, start := binary.Uvarint([]byte(rows[:min(len(rows), binary.MaxVarintLen64)]))
		end := start + int(length)
		if !column.hidden {
			cells = append(cells, rows[start:end])
		}
		rows = rows[end:]
	}
	return cells, rows
}

// fitColumns returns the widths of the columns, and whether a word is longer than its column. A table
// that is too wide first wraps its lists and sentences, and only then cuts names.
func (e *tableEncoder) fitColumns(list Listing, columns []*tableColumn) (widths []int, cut bool) {
	widths = xslices.Map(columns, func(column *tableColumn) int {
		switch {
		case e.style.fitToWidth:
			return min(column.width, LineWidth)
		case !e.style.upstreamLayout && isWordIn(column.name, list.ListColumns):
			return min(column.width, max(listWidth, column.longestWord))
		}
		return column.width
	})
	for e.style.fitToWidth && rowWidth(widths) > LineWidth {
		slack := slices.Clone(widths)
		for i := range slack {
			slack[i] -= max(columns[i].longestWord, proseWidth)
		}
		if slices.Max(slack) <= 0 {
			copy(slack, widths)
			if at := slices.IndexFunc(columns, func(column *tableColumn) bool { return column.name == list.SubjectColumn }); at >= 0 {
				slack[at] /= 2
			}
		}
		at := slices.Index(slack, slices.Max(slack))
		widths[at]--
		cut = cut || widths[at] < columns[at].longestWord
	}
	return widths, cut
}

func rowWidth(widths []int) int {
	total := 0
	for _, width := range widths {
		total += len(CellGap) + width
	}
	return total
}

// appendRow appends one row of a table, in as many lines as its tallest wrapped cell needs.
func (s tableStyle) appendRow(to []byte, cells []string, widths []int, colourOf func(column int) Colour) []byte {
	fits := true
	for i, cell := range cells {
		fits = fits && (len(cell) <= widths[i] || runeCount(cell) <= widths[i])
	}
	if fits {
		return s.appendLine(to, cells, widths, colourOf)
	}
	wrapped, height := make([][]string, len(cells)), 0
	for i, cell := range cells {
		wrapped[i] = Wrap(cell, widths[i], "")
		height = max(height, len(wrapped[i]))
	}
	for at := range height {
		line := make([]string, len(cells))
		for i, parts := range wrapped {
			if at < len(parts) {
				line[i] = elideMiddle(parts[at], widths[i])
			}
		}
		to = s.appendLine(to, line, widths, colourOf)
	}
	return to
}

func (s tableStyle) appendLine(to []byte, cells []string, widths []int, colourOf func(column int) Colour) []byte {
	start := len(to)
	for i, cell := range cells {
		to = append(append(to, CellGap...), s.colours.Paint(colourOf(i), cell)...)
		for range widths[i] - runeCount(cell) {
			to = append(to, ' ')
		}
	}
	if !s.upstreamLayout {
		to = to[:start+len(bytes.TrimRight(to[start:], " "))]
	}
	return append(to, '\n')
}

package cli

import (
	"io"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
)

// fileOf returns the file that w writes to, or nil. It follows the Unwrap method of wrapping writers.
func fileOf(w io.Writer) *os.File {
	if between, ok := w.(interface{ Unwrap() io.Writer }); ok {
		return fileOf(between.Unwrap())
	}
	file, _ := w.(*os.File)
	return file
}

// terminalOf returns the terminal that w writes to, or nil if that is no terminal or TERM is "dumb".
func terminalOf(w io.Writer) *os.File {
	if file := fileOf(w); file != nil && isatty.IsTerminal(file.Fd()) && os.Getenv("TERM") != "dumb" {
		return file
	}
	return nil
}

// isTerminal reports whether w writes to a terminal. Unlike terminalOf, it also accepts TERM=dumb.
func isTerminal(w io.Writer) bool {
	file := fileOf(w)
	return file != nil && isatty.IsTerminal(file.Fd())
}

// colour is the code of a colour or text style in an ANSI escape sequence, such as "31" for red.
type colour string

// The colours and styles of text.
const (
	uncoloured colour = ""
	bold       colour = "1"
	red        colour = "31"
	green      colour = "32"
	yellow     colour = "33"
)

// palette paints text for a terminal. It is true if colours are enabled.
type palette bool

// paletteOf returns the palette for w, which has colours if w is a terminal and NO_COLOR is not set.
func paletteOf(w io.Writer) palette { return terminalOf(w) != nil && os.Getenv("NO_COLOR") == "" }

// paint returns text in a colour, or unchanged if colours are disabled.
func (p palette) paint(c colour, text string) string {
	if !p || c == uncoloured || text == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// verdictColour returns green if good is true, and otherwise red.
func verdictColour(good bool) colour {
	if good {
		return green
	}
	return red
}

// cellColour returns the colour of a cell in a status column, and uncoloured for other columns.
func cellColour(column, cell string) colour {
	switch column {
	case "STATUS", "HEALTH", "READY", "RESULT":
	default:
		return uncoloured
	}
	switch state, _, _ := strings.Cut(cell, " "); state {
	case "CONNECTED", "APPLIED", "healthy", "yes", "done":
		return green
	case "PENDING", "CONNECTING", "DELETED":
		return yellow
	}
	return red
}

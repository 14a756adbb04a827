package output

import (
	"io"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
)

// FileOf returns the file that w writes to, or nil. It follows the Unwrap method of wrapping writers.
func FileOf(w io.Writer) *os.File {
	if between, ok := w.(interface{ Unwrap() io.Writer }); ok {
		return FileOf(between.Unwrap())
	}
	file, _ := w.(*os.File)
	return file
}

// terminalOf returns the terminal that w writes to, or nil if that is no terminal or TERM is "dumb".
func terminalOf(w io.Writer) *os.File {
	if file := FileOf(w); file != nil && isatty.IsTerminal(file.Fd()) && os.Getenv("TERM") != "dumb" {
		return file
	}
	return nil
}

// IsTerminal reports whether w writes to a terminal. Unlike terminalOf, it also accepts TERM=dumb.
func IsTerminal(w io.Writer) bool {
	file := FileOf(w)
	return file != nil && isatty.IsTerminal(file.Fd())
}

// Colour is the code of a colour or text style in an ANSI escape sequence, such as "31" for red.
type Colour string

// The colours and styles of text.
const (
	Uncoloured Colour = ""
	Bold       Colour = "1"
	Red        Colour = "31"
	Green      Colour = "32"
	Yellow     Colour = "33"
)

// Palette paints text for a terminal. It is true if colours are enabled.
type Palette bool

// PaletteOf returns the palette for w, which has colours if w is a terminal and NO_COLOR is not set.
func PaletteOf(w io.Writer) Palette { return terminalOf(w) != nil && os.Getenv("NO_COLOR") == "" }

// Paint returns text in a colour, or unchanged if colours are disabled.
func (p Palette) Paint(c Colour, text string) string {
	if !p || c == Uncoloured || text == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// VerdictColour returns green if good is true, and otherwise red.
func VerdictColour(good bool) Colour {
	if good {
		return Green
	}
	return Red
}

// cellColour returns the colour of a cell in a status column, and uncoloured for other columns.
func cellColour(column, cell string) Colour {
	switch column {
	case "STATUS", "HEALTH", "READY", "RESULT":
	default:
		return Uncoloured
	}
	switch state, _, _ := strings.Cut(cell, " "); state {
	case "CONNECTED", "APPLIED", "healthy", "yes", "done":
		return Green
	case "PENDING", "CONNECTING", "DELETED":
		return Yellow
	}
	return Red
}

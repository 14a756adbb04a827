package output

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
)

// Printable escapes characters that are invisible or change how other text is shown: control
// characters, bidirectional controls, zero-width characters and look-alike spaces. Names come from
// applications and nodes, and no name must be able to rewrite an operator's screen or to look like
// another name.
func Printable(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, isHidden) {
		return text
	}
	var shown strings.Builder
	for _, r := range text {
		if isHidden(r) {
			shown.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			shown.WriteRune(r)
		}
	}
	return shown.String()
}

func isHidden(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' || r > '~'
	}
	return !unicode.IsPrint(r) || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// printableLines applies printable to each line of a text, and keeps the line breaks.
func printableLines(text string) string {
	return strings.Join(xslices.Map(strings.Split(text, "\n"), Printable), "\n")
}

// OneLine joins the lines of a text; servers and parsers may send several.
func OneLine(text string) string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return strings.Join(xslices.Map(xslices.Map(lines, strings.TrimSpace), Printable), " ")
}

// Indented returns a heading followed by indented lines, all made printable.
func Indented(heading string, lines []string) string {
	var text strings.Builder
	text.WriteString(Printable(heading) + "\n")
	for _, line := range lines {
		text.WriteString("  " + Printable(line) + "\n")
	}
	return text.String()
}

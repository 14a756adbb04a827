package output

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
)

// Style is the look of a program's tables and sentences.
type Style int

// The styles of the two programs.
const (
	// SlimCPStyle abbreviates ids and times, fits lines to a terminal, and uses colours.
	SlimCPStyle Style = iota
	// UpstreamStyle is the exact layout of upstream's tool, on which its users' scripts depend.
	UpstreamStyle
)

// Printer writes the answers of the control plane in one style, and in the format that the user has chosen.
type Printer struct {
	// Format is the value of --output.
	Format Format
	style  Style
}

// NewPrinter returns a printer of tables and sentences. Format.AddFlag lets the user choose another format.
func NewPrinter(style Style) *Printer { return &Printer{Format: Table, style: style} }

// OnlyWide formats text with args if the output format is wide, and otherwise returns "".
func (p *Printer) OnlyWide(text string, args ...any) string {
	if p.Format != Wide {
		return ""
	}
	return fmt.Sprintf(text, args...)
}

// DisplayText makes a text printable, and abbreviates it in slim-cp's default format. It wraps lines
// only for a terminal: in a pipe, grep must find a finding and its reason on one line.
func (p *Printer) DisplayText(out io.Writer, text string) string {
	switch text = printableLines(text); {
	case p.style == UpstreamStyle || p.Format != Table:
		return text
	case terminalOf(out) != nil:
		return fitLines(text)
	}
	return strings.Join(xslices.Map(strings.Split(text, "\n"), Abbreviate), "\n")
}

// Message writes a response of the control plane in the format of --output: as the given text, as a document,
// or as names. message is a protobuf message or an extended one.
func (p *Printer) Message(command *cobra.Command, text string, message any, names ...string) error {
	return Write(command, p.DisplayText(command.OutOrStdout(), text), p.Format.Document(message), names)
}

// Verdict is like Message. Its text form is a heading, green if good is true and otherwise red, followed by
// indented lines.
func (p *Printer) Verdict(command *cobra.Command, good bool, heading string, lines []string, message any, names ...string) error {
	out := command.OutOrStdout()
	heading = PaletteOf(out).Paint(VerdictColour(good), p.DisplayText(out, Printable(heading)))
	return Write(command, heading+p.DisplayText(out, Indented("", lines)), p.Format.Document(message), names)
}

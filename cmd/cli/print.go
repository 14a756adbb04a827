package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
)

// absent is the table cell for a missing value.
const absent = "-"

// outputFlag chooses the format.
const outputFlag = "output"

// format is the value of --output.
type format string

const (
	formatTable format = "table"
	formatWide  format = "wide"
	formatJSON  format = "json"
	formatYAML  format = "yaml"
	formatName  format = "name"
	// formatProtoJSON is the standard JSON form of Protocol Buffers.
	formatProtoJSON format = "protojson"
)

func formats() []string { return []string{"table", "wide", "json", "yaml", "name", "protojson"} }

func (f *format) String() string { return string(*f) }
func (f *format) Type() string   { return "format" }

// Set implements pflag.Value. It accepts only the known formats, so that a wrong format fails before
// any call is made.
func (f *format) Set(value string) error {
	if !slices.Contains(formats(), value) {
		return errors.New("accepted are table, wide, json, yaml, name and protojson")
	}
	*f = format(value)
	return nil
}

// isHumanReadable reports whether the output is tables and sentences.
func (f *format) isHumanReadable() bool { return *f == formatTable || *f == formatWide }

// define gives a command and those below it the flag --output.
func (f *format) define(command *cobra.Command, shorthand string) {
	command.PersistentFlags().VarP(f, outputFlag, shorthand, "output format: table, wide, json, yaml, name or protojson")
	completeFlag(command, outputFlag, cobra.FixedCompletions(formats(), cobra.ShellCompDirectiveNoFileComp))
}

// formatOf returns the value of a command's --output flag, or formatTable if it has no such flag.
func formatOf(command *cobra.Command) format {
	if flag := command.Flag(outputFlag); flag != nil {
		return format(flag.Value.String())
	}
	return formatTable
}

// AddOutputFlag gives --output to a command of another package that uses Print.
func AddOutputFlag(command *cobra.Command) { new(formatTable).define(command, "o") }

// Print writes a result in the format of --output: as text, as a document of maps, lists and scalars,
// or as one name per line.
func Print(command *cobra.Command, text string, document any, names ...string) error {
	return writeOutput(command, printableLines(text), document, names)
}

// writeOutput writes a result in the format of --output. The text must already be escaped, and may have
// colours. It makes a single write, so that a reader never sees half of a result that failed.
func writeOutput(command *cobra.Command, text string, document any, names []string) error {
	var output bytes.Buffer
	switch chosen := formatOf(command); chosen {
	case formatJSON, formatYAML, formatProtoJSON:
		if err := encode(&output, chosen, document); err != nil {
			return fmt.Errorf("encode the answer as %s: %w", chosen, err)
		}
	case formatName:
		seen := map[string]bool{"": true, absent: true}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				output.WriteString(printable(name) + "\n")
			}
		}
	default:
		output.WriteString(text)
	}
	if _, err := command.OutOrStdout().Write(output.Bytes()); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

// displayText makes a text printable, and abbreviates it in slim-cp's default format. It wraps lines
// only for a terminal: in a pipe, grep must find a finding and its reason on one line.
func (t *commandTree) displayText(out io.Writer, text string) string {
	switch text = printableLines(text); {
	case !t.vocabulary.isSlimCP || t.format != formatTable:
		return text
	case terminalOf(out) != nil:
		return fitLines(text)
	}
	return strings.Join(mapSlice(strings.Split(text, "\n"), abbreviate), "\n")
}

// printMessage writes a protobuf response of the control plane in the format of --output: as the given
// text, as a document, or as names.
func (t *commandTree) printMessage(command *cobra.Command, text string, message proto.Message, names ...string) error {
	return writeOutput(command, t.displayText(command.OutOrStdout(), text), t.format.document(t.withChanged(message)), names)
}

// printVerdict prints a response. Its text form is a heading, green if good is true and otherwise red,
// followed by indented lines.
func (t *commandTree) printVerdict(command *cobra.Command, good bool, heading string, lines []string, message proto.Message, names ...string) error {
	heading = paletteOf(command.OutOrStdout()).paint(verdictColour(good), t.displayText(command.OutOrStdout(), printable(heading)))
	return writeOutput(command, heading+t.displayText(command.OutOrStdout(), indented("", lines)), t.format.document(t.withChanged(message)), names)
}

// printable escapes characters that are invisible or change how other text is shown: control
// characters, bidirectional controls, zero-width characters and look-alike spaces. Names come from
// applications and nodes, and no name must be able to rewrite an operator's screen or to look like
// another name.
func printable(text string) string {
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
	return strings.Join(mapSlice(strings.Split(text, "\n"), printable), "\n")
}

func mapSlice[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

func filterSlice[T any](entries []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(entries), func(entry T) bool { return !wanted(entry) })
}

// optionalText returns the value of an optional field, or the placeholder "-" if it is nil. An empty
// value stays empty.
func optionalText(value *string) string {
	if value == nil {
		return absent
	}
	return *value
}

// orAbsent replaces an empty cell by the placeholder "-" in slim-cp. slimctl leaves the cell empty, as
// upstream's tables do.
func (t *commandTree) orAbsent(value string) string {
	if !t.vocabulary.isSlimCP {
		return value
	}
	return orAbsent(value)
}

func orAbsent(value string) string { return cmp.Or(value, absent) }

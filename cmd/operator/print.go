package operator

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

// absent stands in a table for a value that is not there.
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

// Set accepts the known formats only, so that a wrong one fails before anything
// is asked.
func (f *format) Set(value string) error {
	if !slices.Contains(formats(), value) {
		return errors.New("accepted are table, wide, json, yaml, name and protojson")
	}
	*f = format(value)
	return nil
}

// forPeople reports whether the output is tables and sentences.
func (f *format) forPeople() bool { return *f == formatTable || *f == formatWide }

// define gives a command and those below it the flag --output.
func (f *format) define(command *cobra.Command, shorthand string) {
	command.PersistentFlags().VarP(f, outputFlag, shorthand, "output format: table, wide, json, yaml, name or protojson")
	completeFlag(command, outputFlag, cobra.FixedCompletions(formats(), cobra.ShellCompDirectiveNoFileComp))
}

// formatOf returns the format that a command was asked for.
func formatOf(command *cobra.Command) format {
	if flag := command.Flag(outputFlag); flag != nil {
		return format(flag.Value.String())
	}
	return formatTable
}

// AddOutputFlag gives --output to a command of another package that uses Print.
func AddOutputFlag(command *cobra.Command) { new(formatTable).define(command, "o") }

// Print writes an answer in the format that --output asks for: as text, as a document of
// maps, lists and scalars, or as the names of what it is about.
func Print(command *cobra.Command, text string, document any, names ...string) error {
	return write(command, printableLines(text), document, names)
}

// write is Print for a text that is printable already, and may have colours. It writes
// once: a reader never sees half of an answer that failed.
func write(command *cobra.Command, text string, document any, names []string) error {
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

// report makes the lines of an answer printable, and in slim-cp's default format brief. Only
// for a terminal does it wrap them: in a pipe, grep must find a finding and its reason on one line.
func (t *tree) report(out io.Writer, text string) string {
	switch text = printableLines(text); {
	case !t.vocabulary.ownTables || t.format != formatTable:
		return text
	case terminalOf(out) != nil:
		return fitted(text)
	}
	return strings.Join(mapped(strings.Split(text, "\n"), brief), "\n")
}

// printMessage is Print for an answer of the control plane.
func (t *tree) printMessage(command *cobra.Command, text string, message proto.Message, names ...string) error {
	return write(command, t.report(command.OutOrStdout(), text), t.format.document(message), names)
}

// printVerdict is printMessage for a heading that says whether all is well, and lines below it.
func (t *tree) printVerdict(command *cobra.Command, good bool, heading string, lines []string, message proto.Message, names ...string) error {
	heading = paletteOf(command.OutOrStdout()).paint(verdictColour(good), t.report(command.OutOrStdout(), printable(heading)))
	return write(command, heading+t.report(command.OutOrStdout(), indented("", lines)), t.format.document(message), names)
}

// printable escapes what cannot be seen, or changes how the rest is seen: control
// characters, directions of writing, characters without a width, spaces that look like
// another one. Names come from applications and nodes, and none must be able to rewrite
// an operator's screen or to look like another one.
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
	return !unicode.IsPrint(r) || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// printableLines is printable for a text of several lines.
func printableLines(text string) string {
	return strings.Join(mapped(strings.Split(text, "\n"), printable), "\n")
}

func mapped[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

func keep[T any](entries []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(entries), func(entry T) bool { return !wanted(entry) })
}

// optional returns the value of an optional field; present but empty stays
// empty.
func optional(value *string) string {
	if value == nil {
		return absent
	}
	return *value
}

// orAbsent marks what is empty, where upstream's tables leave a gap.
func (t *tree) orAbsent(value string) string {
	if !t.vocabulary.ownTables {
		return value
	}
	return orAbsent(value)
}

func orAbsent(value string) string { return cmp.Or(value, absent) }

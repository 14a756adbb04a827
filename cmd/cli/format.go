package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
)

// outputFlag chooses the format.
const outputFlag = "output"

// format is the value of --output.
type format string

// The values of --output.
const (
	formatTable format = "table"
	formatWide  format = "wide"
	formatJSON  format = "json"
	formatYAML  format = "yaml"
	formatName  format = "name"
	// formatProtoJSON is the standard JSON form of Protocol Buffers.
	formatProtoJSON format = "protojson"
)

// formats returns the values of --output.
func formats() []string { return []string{"table", "wide", "json", "yaml", "name", "protojson"} }

// String implements pflag.Value.
func (f *format) String() string { return string(*f) }

// Type implements pflag.Value.
func (f *format) Type() string { return "format" }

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
	cmdline.CompleteFlag(command, outputFlag, cobra.FixedCompletions(formats(), cobra.ShellCompDirectiveNoFileComp))
}

// formatOf returns the value of a command's --output flag, or formatTable if it has no such flag.
func formatOf(command *cobra.Command) format {
	if flag := command.Flag(outputFlag); flag != nil {
		return format(flag.Value.String())
	}
	return formatTable
}

// AddOutputFlag gives --output to a command that has no Printer and uses Print.
func AddOutputFlag(command *cobra.Command) { new(formatTable).define(command, "o") }

package output

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
)

// outputFlag chooses the format.
const outputFlag = "output"

// Format is the value of --output.
type Format string

// The values of --output.
const (
	Table Format = "table"
	Wide  Format = "wide"
	JSON  Format = "json"
	YAML  Format = "yaml"
	Name  Format = "name"
	// ProtoJSON is the standard JSON form of Protocol Buffers.
	ProtoJSON Format = "protojson"
)

// Formats returns the values of --output.
func Formats() []string { return []string{"table", "wide", "json", "yaml", "name", "protojson"} }

// String implements pflag.Value.
func (f *Format) String() string { return string(*f) }

// Type implements pflag.Value.
func (f *Format) Type() string { return "format" }

// Set implements pflag.Value. It accepts only the known formats, so that a wrong format fails before
// any call is made.
func (f *Format) Set(value string) error {
	if !slices.Contains(Formats(), value) {
		return errors.New("accepted are table, wide, json, yaml, name and protojson")
	}
	*f = Format(value)
	return nil
}

// IsHumanReadable reports whether the output is tables and sentences.
func (f *Format) IsHumanReadable() bool { return *f == Table || *f == Wide }

// AddFlag gives a command and those below it the flag --output.
func (f *Format) AddFlag(command *cobra.Command, shorthand string) {
	command.PersistentFlags().VarP(f, outputFlag, shorthand, "output format: table, wide, json, yaml, name or protojson")
	cmdline.CompleteFlag(command, outputFlag, cobra.FixedCompletions(Formats(), cobra.ShellCompDirectiveNoFileComp))
}

// FormatOf returns the value of a command's --output flag, or Table if it has no such flag.
func FormatOf(command *cobra.Command) Format {
	if flag := command.Flag(outputFlag); flag != nil {
		return Format(flag.Value.String())
	}
	return Table
}

// AddFlag gives --output to a command that has no Printer and uses Print.
func AddFlag(command *cobra.Command) { new(Table).AddFlag(command, "o") }

package cli

import (
	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// verboseFlag is the value of a command's --verbose.
type verboseFlag bool

func (v *verboseFlag) define(command *cobra.Command, usage string) {
	command.Flags().BoolVarP((*bool)(v), "verbose", "v", false, usage)
}

// isOn reports whether the output is verbose (--verbose or -o wide), so that nothing is summarised.
func (v *verboseFlag) isOn(printer *output.Printer) bool {
	return bool(*v) || printer.Format == output.Wide
}

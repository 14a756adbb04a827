package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
)

// nounCommand adds subcommands to the command of a noun, such as "node", which only groups them.
func nounCommand(command *cobra.Command, children ...*cobra.Command) *cobra.Command {
	command.AddCommand(children...)
	return command
}

// listCommand makes the "list" command of a noun.
func listCommand(short string, run func(*cobra.Command) error) *cobra.Command {
	command := verbCommand("list", short, func(command *cobra.Command, _ []string) error { return run(command) })
	command.Aliases = []string{"ls"}
	return command
}

// verbCommand builds a command that takes the arguments named in use. complete optionally has the shell
// completion of each argument.
func verbCommand(use, short string, run func(*cobra.Command, []string) error, complete ...candidateFunc) *cobra.Command {
	_, arguments, _ := strings.Cut(use, " ")
	command := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: run}
	if arguments != "" {
		command.Args = cmdline.NamedArgs(arguments)
	}
	if complete != nil {
		command.ValidArgsFunction = completeArgs(complete...)
	}
	return command
}

// removeCommand makes the "remove" command of a noun.
func removeCommand(arguments, short string, run func(*cobra.Command, []string) error, complete ...candidateFunc) *cobra.Command {
	command := verbCommand("remove "+arguments, short, run, complete...)
	command.Aliases = []string{"rm"}
	return command
}

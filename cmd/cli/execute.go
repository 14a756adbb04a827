package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// Execute runs the command that the arguments name and returns the program's exit code. An error is
// written as one line to the root's error stream. An error that has a Lines method is written as one
// line for each of its problems.
func Execute(ctx context.Context, root *cobra.Command) int {
	root.SilenceErrors = true
	root.SilenceUsage = true
	addDerivedExamples(root)
	started := false
	prepareCommands(root, &started)

	command, err := root.ExecuteContextC(input.WithStdin(ctx, root.InOrStdin()))
	if err == nil {
		return exit.Done
	}
	if !started {
		// cobra's own errors (unknown command or flag, wrong arguments) have no distinct type, but all
		// occur before the command runs.
		err = exit.WithCode(exit.Usage, err)
	}
	err = client.WithStaleHint(command, err)
	if warned := interface{ Warnings() []string }(nil); errors.As(err, &warned) { // An error may carry warnings in addition to its cause.
		output.Warn(root, warned.Warnings()...)
	}
	lines := []string{err.Error()}
	if several := interface{ Lines() []string }(nil); errors.As(err, &several) {
		lines = several.Lines()
	}
	for _, line := range lines {
		fmt.Fprintln(root.ErrOrStderr(), "Error: "+output.OneLine(line))
	}
	return exit.Code(err)
}

// prepareCommands wraps every command of the tree so that it sets *started when it begins to run. It
// also makes a command that only groups subcommands fail when it is called without one, so that a
// script with a missing word does not appear to succeed. The root command is the exception: without a
// subcommand, it prints its help.
func prepareCommands(command *cobra.Command, started *bool) {
	if command.HasParent() && command.HasSubCommands() && !command.Runnable() {
		command.RunE = requireSubcommand
		command.Args = cobra.ArbitraryArgs
		command.DisableFlagsInUseLine = true
	} else if command.HasSubCommands() && command.Runnable() && !command.DisableFlagsInUseLine {
		command.Args = rejectUnknownSubcommand
	} else if check := command.Args; check != nil && !command.HasSubCommands() {
		command.Args = func(command *cobra.Command, args []string) error {
			err := check(command, args)
			if err != nil && len(args) > 0 && command.Use == command.Name() { // Its usage names no argument.
				return fmt.Errorf("unexpected %q: %q takes no arguments; --help lists its flags", args[0], command.CommandPath())
			}
			return err
		}
	}
	if run := command.RunE; run != nil {
		command.RunE = func(command *cobra.Command, args []string) error {
			if err := rejectEmptyFlags(command); err != nil {
				return err
			}
			*started = true
			return run(command, args)
		}
	}
	for _, child := range command.Commands() {
		prepareCommands(child, started)
	}
}

// rejectEmptyFlags refuses string flags that were given an empty value, as by a script with an empty
// variable. Such flags must not count as omitted.
func rejectEmptyFlags(command *cobra.Command) error {
	var empty []string
	command.Flags().Visit(func(flag *pflag.Flag) {
		if flag.Value.Type() == "string" && flag.Value.String() == "" {
			empty = append(empty, "--"+flag.Name)
		}
	})
	if len(empty) == 0 {
		return nil
	}
	return exit.UsageErrorf("%s: the value is empty", strings.Join(empty, ", "))
}

func requireSubcommand(command *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "help" {
		if below, rest, err := command.Find(args[1:]); err == nil && len(rest) == 0 {
			below.InitDefaultHelpFlag()
			return below.Help()
		}
	}
	accepted := strings.Join(xslices.Map(command.Commands(), (*cobra.Command).Name), ", ")
	if len(args) > 0 {
		return unknownCommandError(command, args[0], "accepted: "+accepted)
	}
	return exit.UsageErrorf("%q needs one of the commands: %s", command.CommandPath(), accepted)
}

// rejectUnknownSubcommand checks the arguments of a command that is runnable and also has subcommands.
func rejectUnknownSubcommand(command *cobra.Command, args []string) error {
	if len(args) > 0 {
		return unknownCommandError(command, args[0], "--help lists the commands")
	}
	return nil
}

// unknownCommandError returns the usage error for an unknown subcommand, with similarly spelled
// commands and a hint.
func unknownCommandError(command *cobra.Command, word, hint string) error {
	command.SuggestionsMinimumDistance = 2
	if similar := command.SuggestionsFor(word); len(similar) > 0 {
		hint = "did you mean " + strings.Join(xslices.Map(similar, strconv.Quote), " or ") + "? (" + hint + ")"
	}
	return exit.UsageErrorf("unknown command %q for %q; %s", word, command.CommandPath(), hint)
}

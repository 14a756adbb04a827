package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// The exit codes that all commands share. A command with further codes returns errors that have a
// method ExitCode() int.
const (
	ExitDone   = 0
	ExitFailed = 1
	ExitUsage  = 2
	// ExitUnknownOutcome means that a change may or may not have been made, or is not complete.
	ExitUnknownOutcome = 3
	// ExitNotConverged means that the fleet has not reached the wanted state in time.
	ExitNotConverged = 4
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
		return ExitDone
	}
	if !started {
		// cobra's own errors (unknown command or flag, wrong arguments) have no distinct type, but all
		// occur before the command runs.
		err = &exitError{ExitUsage, err}
	}
	err = withStaleHint(command, err)
	if warned := interface{ Warnings() []string }(nil); errors.As(err, &warned) { // An error may carry warnings in addition to its cause.
		warn(root, warned.Warnings()...)
	}
	lines := []string{err.Error()}
	if several := interface{ Lines() []string }(nil); errors.As(err, &several) {
		lines = several.Lines()
	}
	for _, line := range lines {
		fmt.Fprintln(root.ErrOrStderr(), "Error: "+oneLine(line))
	}
	return ExitCode(err)
}

// ExitCode returns the exit code for an error: ExitDone for nil, the result of the error's ExitCode
// method if it has one, and otherwise ExitFailed.
func ExitCode(err error) int {
	if err == nil {
		return ExitDone
	}
	var coded interface{ ExitCode() int }
	if errors.As(err, &coded) {
		return coded.ExitCode()
	}
	return ExitFailed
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
	return usageErrorf("%s: the value is empty", strings.Join(empty, ", "))
}

func requireSubcommand(command *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "help" {
		if below, rest, err := command.Find(args[1:]); err == nil && len(rest) == 0 {
			below.InitDefaultHelpFlag()
			return below.Help()
		}
	}
	accepted := strings.Join(mapSlice(command.Commands(), (*cobra.Command).Name), ", ")
	if len(args) > 0 {
		return unknownCommandError(command, args[0], "accepted: "+accepted)
	}
	return usageErrorf("%q needs one of the commands: %s", command.CommandPath(), accepted)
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
		hint = "did you mean " + strings.Join(mapSlice(similar, strconv.Quote), " or ") + "? (" + hint + ")"
	}
	return usageErrorf("unknown command %q for %q; %s", word, command.CommandPath(), hint)
}

// exitError is an error with an exit code other than ExitFailed.
type exitError struct {
	code  int
	cause error
}

func (e *exitError) Error() string { return e.cause.Error() }
func (e *exitError) Unwrap() error { return e.cause }
func (e *exitError) ExitCode() int { return e.code }

// usageErrorf returns an error with ExitUsage: the command was called wrongly, and nothing was attempted.
func usageErrorf(text string, args ...any) error {
	return &exitError{ExitUsage, fmt.Errorf(text, args...)}
}

// notConverged returns an error with ExitNotConverged, for a command that got an answer but not the wanted one.
func notConverged(text string) error { return &exitError{ExitNotConverged, errors.New(text)} }

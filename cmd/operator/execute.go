package operator

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/internal/input"
)

// The exit codes of every command. A command with more of them returns errors
// that have a method ExitCode() int.
const (
	ExitDone   = 0
	ExitFailed = 1
	ExitUsage  = 2
	// ExitUnknownOutcome: a change may or may not have been made, or is not complete.
	ExitUnknownOutcome = 3
	// ExitNotConverged: the fleet does not hold what it should, in time.
	ExitNotConverged = 4
)

// Execute runs the command that the arguments name and returns the program's
// exit code. An error is written as one line to the root's error stream; one that
// has several problems to tell (a method Lines) as a line each.
func Execute(ctx context.Context, root *cobra.Command) int {
	root.SilenceErrors = true
	root.SilenceUsage = true
	completeHelp(root)
	started := false
	prepare(root, &started)

	command, err := root.ExecuteContextC(input.WithStdin(ctx, root.InOrStdin()))
	if err == nil {
		return ExitDone
	}
	if !started {
		// cobra's own complaints (unknown command or flag, wrong arguments) all
		// come before the command runs and have no type to tell them by.
		err = &exitError{ExitUsage, err}
	}
	err = withStaleHint(command, err)
	if warned := interface{ Warnings() []string }(nil); errors.As(err, &warned) { // They come beside why it failed.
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

// ExitCode returns the exit code that an error stands for: ExitDone for nil,
// what the error's own ExitCode method says, else ExitFailed.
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

// prepare makes every command of the tree say when it begins to run, and every
// command that only holds others fail when it is called itself: a script that
// lost a word must not go on as if it had been served. The root alone prints its
// help.
func prepare(command *cobra.Command, started *bool) {
	if command.HasParent() && command.HasSubCommands() && !command.Runnable() {
		command.RunE = childMissing
		command.Args = cobra.ArbitraryArgs
		command.DisableFlagsInUseLine = true
	} else if command.HasSubCommands() && command.Runnable() && !command.DisableFlagsInUseLine {
		command.Args = noUnknownChild
	} else if check := command.Args; check != nil && !command.HasSubCommands() {
		command.Args = func(command *cobra.Command, args []string) error {
			err := check(command, args)
			if err != nil && strings.HasPrefix(err.Error(), "unknown command") { // These are the words of cobra.NoArgs.
				return fmt.Errorf("unexpected %q: %q takes no arguments; --help lists its flags", args[0], command.CommandPath())
			}
			return err
		}
	}
	if run := command.RunE; run != nil {
		command.RunE = func(command *cobra.Command, args []string) error {
			if err := checkValues(command); err != nil {
				return err
			}
			*started = true
			return run(command, args)
		}
	}
	for _, child := range command.Commands() {
		prepare(child, started)
	}
}

// checkValues refuses flags that were given without a value, as by a script whose
// variable is empty: they must not count as not given.
func checkValues(command *cobra.Command) error {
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

func childMissing(command *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "help" {
		if below, rest, err := command.Find(args[1:]); err == nil && len(rest) == 0 {
			below.InitDefaultHelpFlag()
			return below.Help()
		}
	}
	accepted := strings.Join(mapped(command.Commands(), (*cobra.Command).Name), ", ")
	if len(args) > 0 {
		return unknownChild(command, args[0], "accepted: "+accepted)
	}
	return usageErrorf("%q needs one of the commands: %s", command.CommandPath(), accepted)
}

// noUnknownChild checks the arguments of a command that both runs and holds others.
func noUnknownChild(command *cobra.Command, args []string) error {
	if len(args) > 0 {
		return unknownChild(command, args[0], "--help lists the commands")
	}
	return nil
}

// unknownChild suggests the commands that are spelled like a word, and gives a hint.
func unknownChild(command *cobra.Command, word, hint string) error {
	command.SuggestionsMinimumDistance = 2
	if similar := command.SuggestionsFor(word); len(similar) > 0 {
		hint = "did you mean " + strings.Join(mapped(similar, strconv.Quote), " or ") + "? (" + hint + ")"
	}
	return usageErrorf("unknown command %q for %q; %s", word, command.CommandPath(), hint)
}

// warn writes each warning as one line to the error stream.
func warn(command *cobra.Command, warnings ...string) {
	for _, warning := range warnings {
		fmt.Fprintln(command.ErrOrStderr(), "Warning: "+oneLine(warning))
	}
}

// oneLine joins the lines of a text; servers and parsers may send several.
func oneLine(text string) string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return strings.Join(mapped(mapped(lines, strings.TrimSpace), printable), " ")
}

// exitError is an error with an exit code other than ExitFailed.
type exitError struct {
	code  int
	cause error
}

func (e *exitError) Error() string { return e.cause.Error() }
func (e *exitError) Unwrap() error { return e.cause }
func (e *exitError) ExitCode() int { return e.code }

// usageErrorf says that a command was called wrongly: nothing was attempted.
func usageErrorf(text string, args ...any) error {
	return &exitError{ExitUsage, fmt.Errorf(text, args...)}
}

// notConverged says that an answer is not the one hoped for.
func notConverged(text string) error { return &exitError{ExitNotConverged, errors.New(text)} }

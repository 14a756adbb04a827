package help

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/manual"
)

// Program builds the commands of a program anew.
type Program func() *cobra.Command

// run returns the output of a command line, and the commands as the program has completed them.
func (p Program) run(tb testing.TB, args ...string) (string, *cobra.Command) {
	tb.Helper()
	var output strings.Builder
	root := p()
	root.SetOut(&output)
	root.SetErr(&output)
	root.SetArgs(args)
	if code := cli.Execute(tb.Context(), root); code != exit.Done {
		tb.Fatalf("%v: exit code %d: %s", args, code, &output)
	}
	return output.String(), root
}

// shellPart is the end of an example that the program does not see.
var shellPart = regexp.MustCompile(`(^|\s)[#>|].*`)

// CheckExamples fails unless each help has examples, which call its command correctly.
func (p Program) CheckExamples(tb testing.TB) {
	tb.Helper()
	_, root := p.run(tb, "version")
	for _, command := range manual.Commands(root) {
		path := command.CommandPath()
		if text, _ := p.run(tb, append(strings.Fields(path)[1:], "--help")...); !strings.Contains(text, "\nExamples:\n") {
			tb.Errorf("the help of %q has no example", path)
		}
		for line := range strings.Lines(command.Example) {
			if words := strings.Fields(shellPart.ReplaceAllString(line, "")); len(words) > 0 {
				_, fresh := p.run(tb, "version")
				if err := parse(fresh, path, words); err != nil {
					tb.Errorf("example %q of %q: %v", line, path, err)
				}
			}
		}
	}
}

func parse(root *cobra.Command, path string, words []string) error {
	called, args, err := root.Find(words[1:])
	if err != nil {
		return err
	}
	if words[0] != root.Name() || manual.HoldsOthers(called) || !strings.HasPrefix(called.CommandPath(), path) {
		return fmt.Errorf("it calls %q", called.CommandPath())
	}
	if err := called.ParseFlags(args); err != nil {
		return err
	}
	if sort := called.Flag("sort"); sort != nil && !strings.Contains(sort.Usage, " "+strings.TrimPrefix(sort.Value.String(), "-")) {
		return fmt.Errorf("there is no column %s", sort.Value)
	}
	return errors.Join(called.ValidateArgs(called.Flags().Args()), called.ValidateRequiredFlags(), called.ValidateFlagGroups())
}

// CheckPage fails unless a file is the program's reference.
func (p Program) CheckPage(tb testing.TB, path string) {
	tb.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	if want, _ := p.run(tb, "manual"); string(page) != want {
		tb.Errorf("%s is not current: run \"make docs\"", path)
	}
}

// CheckManPages fails unless each command gets a man page with examples.
func (p Program) CheckManPages(tb testing.TB) {
	tb.Helper()
	folder := tb.TempDir()
	_, root := p.run(tb, "manual", "--man", folder)
	for _, command := range manual.Commands(root) {
		page, err := os.ReadFile(filepath.Join(folder, strings.ReplaceAll(command.CommandPath(), " ", "-")+".1"))
		if err != nil || !strings.Contains(string(page), ".SH EXAMPLE") {
			tb.Errorf("%q has no man page with examples: %v", command.CommandPath(), err)
		}
	}
}

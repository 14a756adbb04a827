package clitest

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Outcome is what a user sees of one command.
type Outcome struct {
	Stdout, Stderr string
	Code           int
}

// Run runs one command line below root, with input on standard input. execute is cli.Execute, which this
// package cannot import, since the tests of that package import this one.
func Run(t *testing.T, execute func(context.Context, *cobra.Command) int, root *cobra.Command, input string, arguments ...string) Outcome {
	t.Helper()
	var stdout, stderr bytes.Buffer
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	root.SetIn(strings.NewReader(input))
	root.SetArgs(arguments)
	code := execute(t.Context(), root)
	return Outcome{stdout.String(), stderr.String(), code}
}

// WantOutcome checks the exit code, and that the output or the errors have each of the parts.
func WantOutcome(t *testing.T, got Outcome, code int, parts ...string) {
	t.Helper()
	if got.Code != code {
		t.Errorf("exit code %d, want %d:\n%s%s", got.Code, code, got.Stdout, got.Stderr)
	}
	WantParts(t, got.Stdout+got.Stderr, parts...)
}

// WantParts checks that a text has each of the parts.
func WantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in %q", part, text)
		}
	}
}

// WantNoParts checks that got has none of the texts.
func WantNoParts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(got, text) {
			t.Errorf("want no %q in:\n%s", text, got)
		}
	}
}

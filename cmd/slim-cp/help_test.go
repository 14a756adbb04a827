package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/help"
)

func TestEveryHelpHasExamples(t *testing.T) { help.Program(newRoot).CheckExamples(t) }
func TestDocsAreCurrent(t *testing.T) {
	help.Program(newRoot).CheckPage(t, "../../docs/cli/slim-cp.md")
}
func TestManPages(t *testing.T) { help.Program(newRoot).CheckManPages(t) }

// printed runs a command line, and returns its output and its exit code.
func printed(t *testing.T, line string) (string, int) {
	t.Helper()
	var output strings.Builder
	root := newRoot()
	root.SetOut(&output)
	root.SetErr(&output)
	root.SetArgs(strings.Fields(line))
	code := cli.Execute(t.Context(), root)
	return output.String(), code
}

func TestHelpLeadsAsTheGuidesDo(t *testing.T) {
	for line, want := range map[string]string{
		"--help":        `Examples:\n  slim-cp dev .*\n  slim-cp config generate .*\n  slim-cp group invite .*\n  slim-cp group join (?s:.*)\nExit codes: `,
		"group --help":  `Examples:\n  slim-cp group invite .*\n  slim-cp group join `,
		"config --help": `Examples:\n  slim-cp config generate `,
	} {
		if text, _ := printed(t, line); !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("%s does not match %s:\n%s", line, want, text)
		}
	}
}

func TestJoinAcceptsTheConnectionFlagsThatItsHelpLeavesOut(t *testing.T) {
	if text, _ := printed(t, "group join --help"); strings.Contains(text, "--server") || !strings.Contains(text, "--timeout") {
		t.Errorf("want --timeout and no --server in:\n%s", text)
	}
	if text, _ := printed(t, "group invite --help"); !strings.Contains(text, "--server") {
		t.Errorf("want --server in:\n%s", text)
	}
	text, code := printed(t, "group --context prod join no-invitation --server cp-1:50051 -b alice:password")
	if code != exit.Failed || !strings.Contains(text, "names no file") {
		t.Errorf("want a complaint about the invitation alone, got exit code %d: %s", code, text)
	}
}

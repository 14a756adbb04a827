package main

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
)

func TestMisspelledCommandGetsASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"statsu":         `did you mean "status"?`,
		"cluster statsu": `did you mean "status"?`,
		"dev kil":        `did you mean "kill"?`,
		"xyzzy":          "--help lists the commands",
	} {
		var stderr strings.Builder
		root := newRoot()
		root.SetErr(&stderr)
		root.SetArgs(strings.Fields(line))
		if code := cli.Execute(t.Context(), root); code != exit.Usage || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: exit code %d: %s", line, code, &stderr)
		}
	}
}

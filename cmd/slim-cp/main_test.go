package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/server"
	"github.com/slim-cp/slim-cp/test/rig/must"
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

func TestOnlyAnInvalidFileHasItsOwnExitCode(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]int{
		"northbound: [":                      78,
		"cluster: {data_dir: []}":            78,
		"log_level: '${file:/no/such/file}'": 1,
	} {
		file := filepath.Join(dir, "slim-cp.yaml")
		must.Succeed(t, os.WriteFile(file, []byte(text), 0o600))
		for _, command := range []string{"serve", "sidecar"} {
			if output, code := printed(t, command+" --config "+file); code != want {
				t.Errorf("%s with %q exits with %d, want %d: %s", command, text, code, want, output)
			}
		}
	}
	unfilled := filepath.Join(dir, "unfilled.yaml")
	must.Succeed(t, os.WriteFile(unfilled, []byte("encryption: {keys: ['${file:/dev/null}']}"), 0o600))
	for _, file := range []string{filepath.Join(dir, "missing"), unfilled} {
		if output, code := printed(t, "serve --config "+file); code != 1 {
			t.Errorf("%s gives %d: %s", file, code, output)
		}
	}
}

func TestLeavingAndBeingRemovedHaveTheirOwnExitCodes(t *testing.T) {
	for err, want := range map[error]int{server.ErrLeft: 13, cluster.ErrRemoved: 10} {
		if got := exit.Code(withExitCode(err)); got != want {
			t.Errorf("%q gives %d, want %d", err, got, want)
		}
	}
}

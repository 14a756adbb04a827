package clitest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Isolate gives the test an empty home and working directory and none of the
// variables that the commands read. It returns the home.
func Isolate(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("TMPDIR", t.TempDir()) // A command would find the user's own dev cluster there.
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Chdir(t.TempDir())
	for _, assignment := range os.Environ() {
		if name, _, _ := strings.Cut(assignment, "="); strings.HasPrefix(name, "SLIM_CP_") || strings.HasPrefix(name, "SLIMCTL_") {
			t.Setenv(name, "")
		}
	}
	return home
}

// WriteFile writes a file, and makes its folder if that is missing.
func WriteFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

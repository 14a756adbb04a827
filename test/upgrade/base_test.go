//go:build e2e

package upgrade_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/process"
)

const (
	// buildTimeout covers a build with a cold cache on a slow machine.
	buildTimeout = 10 * time.Minute
	// versionBefore is what the binaries of the commit in BASE call themselves.
	versionBefore = "0.0.0-before"
)

// buildBefore makes the binary of the version before, in a folder of the test. It
// skips the test where the history of the project is not at hand.
func buildBefore(t *testing.T) process.Binaries {
	t.Helper()
	content, err := os.ReadFile("BASE")
	if err != nil {
		t.Fatal(err)
	}
	commit := strings.TrimSpace(string(content))
	root, err := process.Root()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), buildTimeout)
	defer cancel()
	run := func(dir, name string, args ...string) error {
		command := exec.CommandContext(ctx, name, args...)
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
		}
		return nil
	}
	if err := run(root, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		t.Skipf("commit %s, of which test/upgrade/BASE wants the binary, is not in this checkout: %v", commit, err)
	}
	source, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	for _, err := range []error{
		run(root, "git", "archive", "-o", archive, commit),
		run(source, "tar", "-xf", archive),
		// Without the folder's name in it, the next run finds its objects in Go's cache.
		run(source, "go", "build", "-ldflags", "-X main.version="+versionBefore, "-o", "bin/", "./cmd/slim-cp"),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return process.Binaries(filepath.Join(source, "bin"))
}

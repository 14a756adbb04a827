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
	root         = "../.."
)

// release is a build of slim-cp.
type release struct {
	version  string
	binaries process.Binaries
}

// schema returns the newest schema that the release knows: a new cluster starts with it.
func (r release) schema(t *testing.T) int {
	t.Helper()
	replica := process.FormCluster(t, r.binaries, 1, "sessions: {shutdown_delay: 0s}\n")[0]
	defer replica.Stop(t)
	replica.WaitStdout(t, process.StartedLine, process.ReplicaStop)
	return int(replica.Status(t).GetSchema())
}

func buildPresent(t *testing.T) release { return newRelease(t, "present").build(t, root) }

func buildNext(t *testing.T) release {
	return newRelease(t, "next").build(t, root, "-tags", "nextschema")
}

// buildBefore builds the commit in BASE, once for a checkout. It skips the test where the
// history of the project is not at hand.
func buildBefore(t *testing.T) release {
	t.Helper()
	content, err := os.ReadFile("BASE")
	if err != nil {
		t.Fatal(err)
	}
	commit := strings.TrimSpace(string(content))
	if err := run(t, root, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		t.Skipf("commit %s, of which test/upgrade/BASE wants the binary, is not in this checkout: %v", commit, err)
	}
	before := newRelease(t, fmt.Sprintf("%.7s", commit))
	if run(t, root, before.binaries.Path("slim-cp"), "--help") == nil {
		return before
	}
	source, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	for _, err := range []error{run(t, root, "git", "archive", "-o", archive, commit), run(t, source, "tar", "-xf", archive)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return before.build(t, source)
}

func newRelease(t *testing.T, name string) release {
	t.Helper()
	folder, err := filepath.Abs(filepath.Join(root, "bin", "upgrade", name))
	if err != nil {
		t.Fatal(err)
	}
	return release{version: "0.0.0-" + name, binaries: process.Binaries(folder)}
}

// build leaves out the debug information to link faster.
func (r release) build(t *testing.T, source string, flags ...string) release {
	t.Helper()
	args := append([]string{"build", "-ldflags", "-w -X main.version=" + r.version, "-o", r.binaries.Path("slim-cp")}, flags...)
	if err := run(t, source, "go", append(args, "./cmd/slim-cp")...); err != nil {
		t.Fatal(err)
	}
	return r
}

func run(t *testing.T, dir, name string, args ...string) error {
	ctx, cancel := context.WithTimeout(t.Context(), buildTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, name, args...)
	command.Dir = dir
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

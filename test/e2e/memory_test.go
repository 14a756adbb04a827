//go:build e2e

package e2e_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/process"
)

var withMemory = flag.Bool("memory", false, "run the replicas under limits of memory; as root")

// A fleet that announces too many names meets a limit, and the replica lives.
func TestNamesBeyondTheMemoryLimit(t *testing.T) {
	if !*withMemory {
		t.Skip("it takes minutes: make memory")
	}
	for _, c := range []struct{ mebibytes, groups, nodes, names int }{
		{128, 100, 2, 200}, {128, 4, 2, 15_000}, {256, 100, 2, 400}, {512, 100, 10, 400},
	} {
		t.Run(fmt.Sprintf("%dMiB-%dgroups", c.mebibytes, c.groups), func(t *testing.T) {
			r := process.StartReplica(t, limitedTo(t, c.mebibytes), fmt.Sprintf("database: {type: raft, path: %q}\ntopology: {links: [{group: group-1, neighbors: ['*']}]}\n", t.TempDir()))
			startFleet(t, r, c.groups, c.nodes, c.names, "--topology", "star:group-1")
			limit := regexp.MustCompile(`memory is enough for \d+ names, and the fleet has (\d+)`)
			var said string
			var exitCode int
			for deadline := time.Now().Add(4 * time.Minute); !limit.MatchString(said) || exitCode != 0; <-time.After(2 * time.Second) {
				if r.Exited() || time.Now().After(deadline) {
					t.Fatalf("the replica has ended: %v; status said:\n%s", r.Exited(), said)
				}
				exitCode, said, _ = r.Operate(t, "status", "-o", "wide")
			}
			if all := fmt.Sprintf("%[1]d of %[1]d nodes connected", c.groups*c.nodes); !strings.Contains(said, all) {
				t.Errorf("status says:\n%s", said)
			}
			r.MustOperate(t, "snapshot", "save", filepath.Join(t.TempDir(), "state.snapshot"))
			_, peak := r.Megabytes(t)
			t.Logf("%d nodes, %s names, peak memory %.0f MB", c.groups*c.nodes, limit.FindStringSubmatch(said)[1], peak)
		})
	}
}

// limitedTo returns binaries whose replica runs in a control group with a limit of memory.
func limitedTo(t *testing.T, mebibytes int) process.Binaries {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	parent, file := "/sys/fs/cgroup", "memory.max"
	if version1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); version1 != nil {
		parent, file = "/sys/fs/cgroup/memory"+string(version1[1]), "memory.limit_in_bytes"
	}
	group, err := os.MkdirTemp(parent, "slim-cp-test-") //nolint:usetesting // The directory is a control group.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(group) })
	folder := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" != serve ] || echo $$ >'%s/cgroup.procs'\nexec '%s' \"$@\"\n", group, binaries.Path("slim-cp"))
	for path, text := range map[string]string{filepath.Join(group, file): fmt.Sprint(mebibytes << 20), filepath.Join(folder, "slim-cp"): script} {
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return process.Binaries(folder)
}

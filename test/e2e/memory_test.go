//go:build e2e

package e2e_test

import (
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/process"
	"github.com/slim-cp/slim-cp/test/scrape"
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
			r := process.StartReplica(t, binaries.LimitedTo(t, c.mebibytes), fmt.Sprintf("database: {type: raft, path: %q}\ntopology: {links: [{group: group-1, neighbors: ['*']}]}\n", t.TempDir()))
			f := startFleet(t, r, c.groups, c.nodes, c.names, "--topology", "star:group-1")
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
			if c.nodes > 2 {
				readPeersLists(t, r, f, c.nodes)
			}
			r.MustOperate(t, "snapshot", "save", filepath.Join(t.TempDir(), "state.snapshot"))
			_, peak := r.Megabytes(t)
			t.Logf("%d nodes, %s names, peak memory %.0f MB", c.groups*c.nodes, limit.FindStringSubmatch(said)[1], peak)
		})
	}
}

// readPeersLists has the leader read the whole route lists of the hub and of some sites. The loss of a node makes it
// compare a group's nodes, and names that come meanwhile make their sums differ (protocol N12).
func readPeersLists(t *testing.T, r *process.Replica, f *fleet, nodesOfGroup int) {
	t.Helper()
	const groups = 8
	lists := func() float64 {
		metrics, _ := scrape.Get(t, r.Admin)
		return metrics.Series[`slimcp_reconciler_list_reads_total{reason="sibling_check"}`]
	}
	before := lists()
	for group := range groups {
		f.control(t, "kill", fmt.Sprintf("group-%d/node-%d", group+1, nodesOfGroup))
	}
	for round, began := 0, time.Now(); time.Since(began) < 45*time.Second && !r.Exited(); round++ {
		for group := range groups {
			f.control(t, "announce", fmt.Sprintf("group-%d/node-1", group+1), fmt.Sprintf("late/group-%d/app-%d", group+1, round))
		}
	}
	if r.Exited() {
		t.Fatal("the replica has ended")
	}
	read := lists() - before
	if t.Logf("the leader has read %v lists of peers", read); read <= 0 {
		t.Error("the leader has compared no group")
	}
}

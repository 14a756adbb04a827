//go:build e2e

package e2e_test

import (
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

var withMemory = flag.Bool("memory", false, "run the replicas under limits of memory; as root")

// A fleet that announces too many names meets a limit, and the replica lives.
func TestNamesBeyondTheMemoryLimit(t *testing.T) {
	if !*withMemory {
		t.Skip("it takes minutes: make memory")
	}
	for _, c := range []memoryCase{{128, 4, 2, 15_000}, {256, 100, 2, 400}, {512, 100, 10, 400}} {
		t.Run(c.String(), func(t *testing.T) { c.overfill(t, c.startAlone(t)) })
	}
	c := memoryCase{128, 100, 2, 200}
	t.Run(c.String(), func(t *testing.T) {
		var without, with int
		t.Run("plain", func(t *testing.T) { without = c.overfill(t, c.startAlone(t)) })
		t.Run("uploads", func(t *testing.T) {
			r := c.startWithUploads(t)
			with = c.overfill(t, r)
			wantFurtherUploads(t, r)
		})
		if with < without {
			t.Errorf("the replica accepts %d names with uploads, and %d without", with, without)
		}
	})
}

// memoryCase is a replica's limit, and the size of a fleet in a star. nodes and names are those of each group.
type memoryCase struct{ mebibytes, groups, nodes, names int }

const starOfGroupOne = "topology: {links: [{group: group-1, neighbors: ['*']}]}\n"

func (c memoryCase) String() string { return fmt.Sprintf("%dMiB-%dgroups", c.mebibytes, c.groups) }

func (c memoryCase) startAlone(t *testing.T) *process.Replica {
	t.Helper()
	database := fmt.Sprintf("database: {type: raft, path: %q}\n", t.TempDir())
	return process.StartReplica(t, binaries.LimitedTo(t, c.mebibytes), database+starOfGroupOne)
}

// startWithUploads starts a cluster of one, which saves and uploads its state every five seconds.
func (c memoryCase) startWithUploads(t *testing.T) *process.Replica {
	t.Helper()
	storage := s3stub.New(t)
	storage.Start()
	cluster := fmt.Sprintf(`cluster:
  name: cp-1
  data_dir: %q
  endpoint: %q
  insecure: true
  snapshots:
    interval: 5s
    s3: {url: "s3://backups/prod", endpoint: %q, access_key_id: %s, secret_access_key: %s}
`, t.TempDir(), process.Loopback(process.FreePort(t)), storage.URL, s3stub.KeyID, s3stub.Secret)
	r := process.StartReplica(t, binaries.LimitedTo(t, c.mebibytes), cluster+starOfGroupOne)
	r.MustOperate(t, "cluster", "init")
	r.MustOperate(t, "cluster", "status", "--wait")
	return r
}

// overfill runs the fleet until the replica reports its limit, and returns for how many names it has room.
func (c memoryCase) overfill(t *testing.T, r *process.Replica) (capacity int) {
	t.Helper()
	f := startFleet(t, r, c.groups, c.nodes, c.names, "--topology", "star:group-1")
	limit := regexp.MustCompile(`memory is enough for (\d+) names, and the fleet has (\d+)`)
	var said string
	var exitCode int
	for deadline := time.Now().Add(4 * time.Minute); !limit.MatchString(said) || exitCode != 0; <-time.After(2 * time.Second) {
		if r.Exited() || time.Now().After(deadline) {
			t.Fatalf("the replica has ended: %v; status said:\n%s", r.Exited(), said)
		}
		exitCode, said, _ = r.Operate(t, "status", "--strict=false", "-o", "wide")
	}
	if all := fmt.Sprintf("%[1]d of %[1]d nodes connected", c.groups*c.nodes); !strings.Contains(said, all) {
		t.Errorf("status says:\n%s", said)
	}
	if c.nodes > 2 {
		readPeersLists(t, r, f, c.nodes)
	}
	r.MustOperate(t, "snapshot", "save", filepath.Join(t.TempDir(), "state.snapshot"))
	_, peak := r.Megabytes(t)
	figures := limit.FindStringSubmatch(said)
	t.Logf("%d nodes, %s names, room for %s, peak memory %.0f MB", c.groups*c.nodes, figures[2], figures[1], peak)
	capacity, _ = strconv.Atoi(figures[1]) // The pattern has matched digits.
	return capacity
}

// wantFurtherUploads waits for three more uploads, so that the full state is among them.
func wantFurtherUploads(t *testing.T, r *process.Replica) {
	t.Helper()
	uploadedAt := func() float64 {
		metrics, _ := scrape.Get(t, r.Admin)
		return metrics.Series["slimcp_snapshots_last_uploaded_timestamp_seconds"]
	}
	for range 3 {
		before := uploadedAt()
		eventually(t, "a further upload", func() bool { return uploadedAt() > before })
	}
	_, peak := r.Megabytes(t)
	t.Logf("peak memory after uploads of the full state: %.0f MB", peak)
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

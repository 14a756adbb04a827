//go:build e2e

package upgrade_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// snapshotWait covers two of the rounds, of up to a minute each, in which Raft looks whether a snapshot is due.
const snapshotWait = 150 * time.Second

// Each version opens the data directories that the other one has written. All replicas change their version at
// once, so that no leader can make up for a file that was not understood. A snapshot gets into a directory in
// three ways: Raft takes it, a restore writes it at the leader, and the leader installs it at a follower.
func TestDataDirectoriesSurviveARollback(t *testing.T) {
	before, present := buildBefore(t), buildPresent(t)
	t.Parallel()
	// A new cluster starts with its founder's schema, which the version before must know.
	founder := present
	if present.schema(t) > before.schema(t) {
		founder = before
	}
	d := newDirectories(t, founder)
	if founder != present {
		d.switchTo(t, present, (*process.Replica).Stop)
	}

	d.addSegment(t)
	d.awaitSnapshots(t, nil)
	d.addSegment(t)
	d.switchTo(t, before, (*process.Replica).Stop)
	d.addSegment(t)
	d.switchTo(t, present, (*process.Replica).Kill)

	d.restore(t)
	d.switchTo(t, before, (*process.Replica).Kill)
	d.restore(t)
	d.switchTo(t, present, (*process.Replica).Stop)

	// Without a new schema, even a finalized upgrade can be rolled back.
	if founder == present {
		wantActive(t, d.replicas[0].MustOperate(t, "cluster", "finalize-upgrade"), before.schema(t))
		d.addSegment(t)
		d.switchTo(t, before, (*process.Replica).Stop)
	}
	d.wantNoComplaints(t)
}

// directories is a cluster without nodes, and the segments that its data directories must have.
type directories struct {
	replicas []*process.Replica
	segments []string
	added    int // counts the segments that a restore has dropped too
}

func newDirectories(t *testing.T, founder release) *directories {
	t.Helper()
	var members []process.Member
	for i := range 3 {
		members = append(members, process.Member{
			Name: fmt.Sprintf("cp-%d", i+1), YAML: "sessions: {shutdown_delay: 0s}\n",
			Section: "insecure: true, autopilot: {stabilization_time: 300ms}, raft: {snapshot_threshold: 1}",
		})
	}
	d := &directories{replicas: process.Form(t, founder.Binaries, members...), segments: []string{"default"}}
	d.wantWhole(t, "at first")
	return d
}

func (d *directories) addSegment(t *testing.T) {
	t.Helper()
	d.added++
	name := fmt.Sprintf("segment-%d", d.added)
	d.replicas[0].MustOperate(t, "segment", "add", name)
	d.segments = append(d.segments, name)
}

// restore leaves a snapshot in each directory that the log cannot replace, since the log has a segment that the
// snapshot drops. It then adds an entry behind that snapshot.
func (d *directories) restore(t *testing.T) {
	t.Helper()
	file, saved := filepath.Join(t.TempDir(), "saved.snapshot"), slices.Clone(d.segments)
	d.replicas[0].MustOperate(t, "snapshot", "save", file)
	d.addSegment(t)
	var earlier []string
	for _, r := range d.replicas {
		earlier = append(earlier, raftSnapshots(t, r)...)
	}
	d.replicas[0].MustOperate(t, "snapshot", "restore", "--force", file)
	d.segments = saved
	d.awaitSnapshots(t, earlier)
	d.addSegment(t)
	d.wantWhole(t, "after a restore")
}

// awaitSnapshots waits until each directory has a snapshot that is not among the earlier ones.
func (d *directories) awaitSnapshots(t *testing.T, earlier []string) {
	t.Helper()
	deadline, ticks := time.After(snapshotWait), time.Tick(probeInterval)
	for _, r := range d.replicas {
		for !slices.ContainsFunc(raftSnapshots(t, r), func(path string) bool { return !slices.Contains(earlier, path) }) {
			select {
			case <-ticks:
			case <-deadline:
				t.Fatalf("%s has no new snapshot after %v", r.Member.Name, snapshotWait)
			}
		}
	}
}

// raftSnapshots returns the folders of the finished snapshots in a replica's data directory.
func raftSnapshots(t *testing.T, r *process.Replica) []string {
	t.Helper()
	folders, err := filepath.Glob(filepath.Join(r.Member.DataDir, "snapshots", "*-*-*"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(folders, func(path string) bool { return strings.HasSuffix(path, ".tmp") })
}

// newestSnapshot returns the id of a replica's newest snapshot, or "" if it has none. An id is TERM-INDEX-MILLISECONDS.
func newestSnapshot(t *testing.T, r *process.Replica) (id string) {
	t.Helper()
	var newest []uint64
	for _, folder := range raftSnapshots(t, r) {
		order := make([]uint64, 3)
		if _, err := fmt.Sscanf(filepath.Base(folder), "%d-%d-%d", &order[0], &order[1], &order[2]); err != nil {
			t.Fatal(err)
		}
		if slices.Compare(order, newest) > 0 {
			id, newest = filepath.Base(folder), order
		}
	}
	return id
}

// switchTo ends all replicas, and starts another release on their directories.
func (d *directories) switchTo(t *testing.T, to release, end func(*process.Replica, testing.TB)) {
	t.Helper()
	d.wantWhole(t, "before the switch to "+to.Version)
	d.wantNoComplaints(t)
	for _, r := range d.replicas {
		end(r, t)
	}
	newest := map[*process.Replica]string{}
	for _, r := range d.replicas {
		newest[r] = newestSnapshot(t, r)
		r.Use(to.Binaries)
		r.Launch(t)
	}
	for _, r := range d.replicas {
		r.WaitRunning(t)
		// A replica that passes over a snapshot may rebuild the same state from its log, so only its words show that.
		if id := newest[r]; id != "" {
			r.WaitLog(t, "restored from snapshot", id)
		}
	}
	d.wantWhole(t, "after the switch to "+to.Version)
}

// wantWhole waits for three healthy voters, each of which must list exactly the segments.
func (d *directories) wantWhole(t *testing.T, when string) {
	t.Helper()
	t.Log(when)
	want := slices.Sorted(slices.Values(d.segments))
	for _, r := range d.replicas {
		r.MustOperate(t, "cluster", "status", "--wait", "--expect-replicas", "3")
		api := observer.Dial(t, r.Northbound).API()
		var got []string
		observer.Eventually(t, when+": the segments of "+r.Member.Name, func(ctx context.Context) error {
			list, err := api.ListSegments(ctx, &controlplanepb.SegmentListRequest{})
			for _, segment := range list.GetSegments() {
				got = append(got, segment.GetName())
			}
			return err
		})
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("%s: %s has the segments %v, want %v", when, r.Member.Name, got, want)
		}
	}
}

// wantNoComplaints fails if a replica has logged something that an operator must act on.
func (d *directories) wantNoComplaints(t *testing.T) {
	t.Helper()
	for _, r := range d.replicas {
		for _, line := range r.Lines() {
			if strings.Contains(line.Text, "[ERROR]") {
				t.Errorf("%s: %s", r.Member.Name, line.Text)
			}
		}
	}
}

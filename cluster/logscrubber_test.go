package cluster_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// overwriteInLog changes each occurrence of a text in a log file, in place.
func overwriteInLog(t *testing.T, dir string, from, to []byte) {
	t.Helper()
	synctest.Wait()
	path := filepath.Join(dir, "raft.db")
	content := must.Value(os.ReadFile(path))
	changed := bytes.ReplaceAll(content, from, to)
	if bytes.Equal(content, changed) {
		t.Fatalf("the log lacks %q", from)
	}
	file := must.Value(os.OpenFile(path, os.O_WRONLY, 0))
	_, err := file.Write(changed)
	must.Succeed(t, errors.Join(err, file.Close()))
}

// rotEntry damages the entry of node 4711.
func rotEntry(t *testing.T, dir string) {
	t.Helper()
	overwriteInLog(t, dir, []byte("n4711"), []byte("n4712"))
}

// rotPages zeroes the page with the entry of node 4711 in the logs of some replicas.
func (e *ensemble) rotPages(t *testing.T, names ...string) {
	t.Helper()
	for i := range 200 { // The first page of entries is not written again.
		e.waitApplied(propose(t, e.replicas["a"], register(10+i)).Index)
	}
	for _, name := range names {
		content, size := must.Value(os.ReadFile(filepath.Join(e.dirs[name], "raft.db"))), os.Getpagesize()
		for page := range slices.Chunk(content, size) {
			if bytes.Contains(page, []byte("n4711")) {
				overwriteInLog(t, e.dirs[name], page, make([]byte, size))
			}
		}
	}
}

// newRotting returns a cluster that a leads, with node 4711 in an entry that is not the last.
func newRotting(t *testing.T) *ensemble {
	t.Helper()
	e := newRepairable(t)
	propose(t, e.replicas["a"], register(4711))
	e.waitApplied(propose(t, e.replicas["a"], register(2)).Index)
	return e
}

func hasMended(replica *cluster.Replica) bool {
	return strings.Contains(strings.Join(replica.Notes(), ""), "has mended its log")
}

func TestAReplicaWithARottenEntryRepairsItself(t *testing.T) {
	for _, name := range []string{"a", "c"} {
		synctest.Test(t, func(t *testing.T) {
			e := newRotting(t)
			rotEntry(t, e.dirs[name])
			e.wantRepaired(e.awaitStop(name))
		})
	}
}

func TestTwoOfThreeRottenLogsStopNothing(t *testing.T) {
	for _, names := range [][]string{{"b", "c"}, {"a", "c"}} {
		synctest.Test(t, func(t *testing.T) {
			e := newRotting(t)
			for _, name := range names {
				rotEntry(t, e.dirs[name])
			}
			eventually(t, "the status promises no tolerance", func() bool { return e.replicas["b"].Status(t.Context()).FailureTolerance == 0 })
			propose(t, e.replicas["b"], register(3))
			eventually(t, "both have mended their logs", func() bool { return hasMended(e.replicas[names[0]]) && hasMended(e.replicas[names[1]]) })
			e.killAll()
			for _, name := range names {
				e.start(name)
			}
			if view := read(t, e.replicas["c"]); !hasNode(view, 4711) || !hasNode(view, 3) {
				t.Errorf("after a restart they have %v", nodeIDs(view))
			}
		})
	}
}

func TestASingleReplicaMendsARottenEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir()}
		replica := start(t, options)
		for _, i := range []int{4711, 2} {
			propose(t, replica, register(i))
		}
		rotEntry(t, options.DataDir)
		eventually(t, "it mends its log", func() bool { return hasMended(replica) })
		if len(replica.LogDamaged()) == 0 {
			t.Error("no backup is due")
		}
		stop(t, replica)
		if view := read(t, start(t, options)); !hasNode(view, 4711) {
			t.Errorf("after a restart it has %v", nodeIDs(view))
		}
	})
}

// The leader meets the entry before it has read its log again.
func TestALeaderFeedsAFollowerAroundARottenEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		a := e.replicas["a"]
		e.kill("c")
		propose(t, a, register(4711))
		for i := range 300 { // The entry leaves the cache.
			propose(t, a, register(10+i))
		}
		e.kill("b")
		rotEntry(t, e.dirs["a"])
		began := time.Now()
		if view := read(t, e.start("c")); !hasNode(view, 4711) || a.Err() != nil || time.Since(began) > 10*time.Second {
			t.Errorf("after %s c has %d nodes, and a stops with %v", time.Since(began), len(nodeIDs(view)), a.Err())
		}
	})
}

func TestASurvivorShowsWhatItHadApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRotting(t)
		e.killAll()
		b := e.start("b")
		if _, err := b.SaveStaleSnapshot(io.Discard); err != nil || !hasNode(b.View(), 2) {
			t.Errorf("it has %v, and saves that with %v", nodeIDs(b.View()), err)
		}
		e.start("a")
		e.start("c")
		waitReady(t, b)
		e.waitApplied(propose(t, b, register(3)).Index)
		var ofA, ofB *fsm.View // The leader goes on with entries of its own, such as the records of the replicas' boots.
		eventually(t, "a and b are at one index", func() bool {
			ofA, ofB = e.replicas["a"].View(), b.View()
			return ofA.Index() == ofB.Index()
		})
		if ofA.Snapshot().ContentHash() != ofB.Snapshot().ContentHash() {
			t.Errorf("the states differ at index %d", ofA.Index())
		}
	})
}

// Two voters, as in the middle of another repair, are no majority without one of them.
func TestARottenVoterStaysWhileTheMajorityNeedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRotting(t)
		must.Succeed(t, e.replicas["a"].Remove(t.Context(), "c"))
		b := e.replicas["b"]
		rotEntry(t, e.dirs["b"])
		if eventually(t, "b mends its log", func() bool { return hasMended(b) || b.Err() != nil }); b.Err() != nil {
			t.Errorf("it stops with %v", b.Err())
		}
	})
}

func TestABadPageStopsNoReplicaThatIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRotting(t)
		e.rotPages(t, "b", "c")
		synctest.Sleep(2 * time.Minute)
		propose(t, e.replicas["b"], register(3))
		if status := e.replicas["a"].Status(t.Context()); status.FailureTolerance != 0 || e.replicas["b"].Err() != nil || e.replicas["c"].Err() != nil {
			t.Errorf("the status is %+v", status)
		}
	})
}

// The state has the entry from the start, but Raft has yet to apply it, and would panic without it.
func TestAnEntryThatRotsBeforeRaftHasAppliedItStopsTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRotting(t)
		e.killAll()
		e.start("c", patient)
		rotEntry(t, e.dirs["c"])
		e.start("a")
		e.start("b")
		e.wantRepaired(e.awaitStop("c"))
	})
}

package cluster_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
)

// unreadableTerm is a disk that takes its time and then fails.
type unreadableTerm struct{ raft.StableStore }

func (unreadableTerm) GetUint64([]byte) (uint64, error) {
	<-time.After(5 * time.Second)
	return 0, errors.New("input/output error")
}

// The leader's requests wait while Raft starts. If it does not, none of them is left
// waiting, which the bubble would report.
func TestFailedOpenLetsGoOfTheLeadersRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.kill("c")
		_, err := e.open("c", func(o *cluster.Options) {
			*o = o.WithStable(func(stable raft.StableStore) raft.StableStore { return unreadableTerm{stable} })
		})
		if !errors.Is(err, cluster.ErrStoreFailed) {
			t.Errorf("open: %v", err)
		}
	})
}

// Reading a snapshot counts as progress: a replica with a large one applies nothing
// meanwhile, and is healthy.
func TestReadingASnapshotIsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir()}
		first := start(t, options)
		snapshot(t, first)
		stop(t, first)
		began := time.Now()
		if since := start(t, options).SinceSnapshotBytes(); since > time.Since(began) {
			t.Errorf("the last part of a snapshot was read %s ago", since)
		}
	})
}

// A verdict ends a replica's readiness, so those who wait for a change have to look again.
func TestAVerdictIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := start(t, cluster.Options{})
		synctest.Wait()
		changed := replica.LeaderChanged()
		replica.Distrust("its state differs")
		select {
		case <-changed:
		case <-time.After(time.Second):
			t.Error("nobody is told")
		}
	})
}

// A replica whose state is not to be used never leads, and stops if nobody takes over.
func TestDistrustedReplicaThatCannotHandOverStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a")
		e.replicas["a"].Distrust("its state differs")
		e.kill("a")
		a := e.start("a")
		eventually(t, "it stops", func() bool {
			if leads(a) {
				t.Fatal("it leads")
			}
			return a.Err() != nil
		})
		if !errors.Is(a.Err(), cluster.ErrTransferStuck) {
			t.Errorf("it stopped with %v", a.Err())
		}
	})
}

// An older binary has to find the new schema at its start, on every replica.
func TestAnUpgradeIsFollowedByASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, names := newEnsemble(t), []string{"a", "b"}
		for _, name := range names {
			e.start(name, func(o *cluster.Options) { *o = o.WithSchema(2) })
		}
		e.unite(names...)
		e.waitVoters(names...)
		synctest.Sleep(time.Second) // Both have recorded themselves under the old schema.
		if _, err := e.replicas[e.leader()].FinalizeUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(2 * time.Second)
		for _, name := range names {
			if len(snapshotDirs(t, e.dirs[name])) == 0 {
				t.Errorf("%s has no snapshot", name)
			}
		}
	})
}

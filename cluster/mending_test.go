package cluster_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestALoneReplicaWhoseLogIsGoneWaitsForIt(t *testing.T) {
	for name, writes := range map[string]bool{"idle": false, "with a change": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options := cluster.Options{DataDir: t.TempDir()}
				replica, path := start(t, options), filepath.Join(options.DataDir, "raft.db")
				must.Succeed(t, os.Rename(path, path+".moved"))
				if writes {
					if _, err := replica.Propose(t.Context(), register(1)); err == nil {
						t.Error("it has acknowledged a change")
					}
				}
				if synctest.Sleep(3 * time.Minute); replica.Err() != nil {
					t.Fatalf("it stops with %v", replica.Err())
				}
				must.Succeed(t, os.Rename(path+".moved", path))
				synctest.Sleep(3 * repairTime)
				propose(t, replica, register(2))
			})
		})
	}
}

// A replica without its log hears no leader, and so would name its last one for ever.
func TestTheStatusDoesNotBelieveAReplicaWhoseLogIsGone(t *testing.T) {
	for name, gone := range map[string][]string{"the leader's": {"a"}, "a follower's": {"b"}, "a majority's": {"a", "b"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				e.form("a", "b", "c")
				e.transfer("a")
				for _, name := range gone {
					without("raft.db")(t, e.dirs[name])
				}
				synctest.Sleep(repairTime + 10*time.Second)
				leader := e.replicas["c"].Status(t.Context()).LeaderID
				if (leader == "") != (len(gone) == 2) {
					t.Fatalf("c names the leader %q", leader)
				}
				for _, name := range gone {
					status := e.replicas[name].Status(t.Context())
					if own := memberOf(t, status, status.ReplicaID); status.LeaderID != leader || own.Ready || own.Leader {
						t.Errorf("%s names the leader %q instead of %q; it is ready: %t, it leads: %t", name, status.LeaderID, leader, own.Ready, own.Leader)
					}
				}
			})
		})
	}
}

// refusingTransport turns a follower's error into a refusal, as if the logs differed.
type refusingTransport struct{ cluster.PeerTransport }

func (r refusingTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	err := r.PeerTransport.AppendEntries(id, target, request, response)
	if err != nil && response.Term != 0 {
		response.Success = false
		return nil
	}
	return err
}

// b's disk is full, and each refusal takes the leader one entry back, until it sends its snapshot. That
// is older than b's own.
func TestAFollowerThatIsSentAnOlderSnapshotThanItsOwnCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, disk := newEnsemble(t), fullDisk{writesFail: &atomic.Bool{}, deletionsFail: &atomic.Bool{}}
		e.start("a", func(o *cluster.Options) {
			*o = o.WithTransport(func(t cluster.PeerTransport) cluster.PeerTransport { return refusingTransport{t} })
		})
		e.start("b", patient, func(o *cluster.Options) {
			*o = o.WithLogs(func(logs raft.LogStore) raft.LogStore { return fullDisk{logs, disk.writesFail, disk.deletionsFail} })
		})
		e.start("c", patient)
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		a, b := e.replicas["a"], e.replicas["b"]
		restoreOwnState(t, a)
		e.waitApplied(propose(t, a, register(2)).Index)
		snapshot(t, b)
		disk.writesFail.Store(true)
		propose(t, a, register(1))
		eventually(t, "b gets the snapshot", func() bool { return !hasNode(b.View(), 2) })
		disk.writesFail.Store(false)
		eventually(t, "b catches up", func() bool { return hasNode(b.View(), 1) })
	})
}

// garblingTransport changes a byte of the first snapshot that it sends, and loses all later ones.
type garblingTransport struct {
	cluster.PeerTransport
	sent *atomic.Bool
}

func (g garblingTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	switch {
	case !strings.HasPrefix(string(id), "c-"):
		return g.PeerTransport.InstallSnapshot(id, target, request, response, data)
	case g.sent.Swap(true):
		return errLost
	}
	content, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	content[len(content)/2] ^= 1
	return g.PeerTransport.InstallSnapshot(id, target, request, response, bytes.NewReader(content))
}

// The leader's file is damaged after its CRC was checked. The follower computes a CRC of its own.
func TestAFollowerKeepsNoSnapshotThatArrivedDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, sent := newEnsemble(t), &atomic.Bool{}
		e.start("a", func(o *cluster.Options) {
			*o = o.WithTransport(func(t cluster.PeerTransport) cluster.PeerTransport { return garblingTransport{t, sent} })
		})
		e.start("b")
		e.start("c")
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		restoreOwnState(t, e.replicas["a"])
		propose(t, e.replicas["a"], register(1))
		eventually(t, "c gets the snapshot", sent.Load)
		synctest.Sleep(time.Second)
		e.kill("c")
		e.kill("a")
		if view := read(t, e.start("c")); !hasNode(view, 1) {
			t.Errorf("c has %v", nodeIDs(view))
		}
	})
}

// No write notices it, since the replica is idle.
func TestAnIdleReplicaNoticesThatItsLogIsDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		replica := e.start("a") // It waits for init or join.
		must.Succeed(t, os.Truncate(filepath.Join(e.dirs["a"], "raft.db"), 0))
		if synctest.Sleep(repairTime); !errors.Is(replica.Err(), cluster.ErrStoreFailed) {
			t.Errorf("it ends with %v", replica.Err())
		}
	})
}

// The directory may be on its way to be deleted, or be another replica's by now.
func TestAReplicaWhoseLogIsGoneWritesNoFileAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir()}
		start(t, options)
		without("raft.db")(t, options.DataDir)
		without("identity.json")(t, options.DataDir)
		synctest.Sleep(repairTime)
		if _, err := os.Stat(filepath.Join(options.DataDir, "identity.json")); err == nil {
			t.Error("it has written its identity again")
		}
	})
}

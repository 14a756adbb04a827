package cluster_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// filteredTransport is a transport that loses some of what a leader sends.
type filteredTransport struct {
	cluster.PeerTransport
	// loses and losesAnswer get the receiver's id, and the request. A refusal is never lost.
	loses, losesAnswer func(to string, request any) bool
}

var errLost = errors.New("lost")

func losesNothing(string, any) bool { return false }

func losing(loses, losesAnswer func(to string, request any) bool) func(*cluster.Options) {
	return func(o *cluster.Options) {
		*o = o.WithTransport(func(t cluster.PeerTransport) cluster.PeerTransport { return filteredTransport{t, loses, losesAnswer} })
	}
}

func (f filteredTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	if f.loses(string(id), request) {
		return errLost
	}
	if err := f.PeerTransport.AppendEntries(id, target, request, response); err != nil || !response.Success || !f.losesAnswer(string(id), request) {
		return err
	}
	return errLost
}

func (f filteredTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	if f.loses(string(id), request) {
		return errLost
	}
	return f.PeerTransport.InstallSnapshot(id, target, request, response, data)
}

// patient keeps a replica from standing for election while a test runs.
func patient(o *cluster.Options) {
	o.Timings = cluster.Timings{Heartbeat: time.Hour, Election: time.Hour, LeaderLease: time.Hour}
}

// twoHistories returns a cluster that has used one term twice. c is down and has nodes 100 to 129. a and
// b have gone back to images, and have node 1 instead. a leads, with the given option. With a
// snapshot, c starts with the state of its history.
func twoHistories(t *testing.T, withSnapshot bool, changeA func(*cluster.Options)) *ensemble {
	t.Helper()
	e := newEnsemble(t)
	e.fencing = true
	e.form("a", "b", "c")
	synctest.Sleep(recordingTime)
	images := map[string]string{"a": e.liveImage("a"), "b": e.liveImage("b")}
	elect := func(others ...string) uint64 {
		e.start("a", changeA)
		for _, name := range others {
			waitReady(t, e.start(name, patient))
		}
		return e.replicas["a"].Raft().CurrentTerm()
	}
	e.killAll()
	term := elect("b", "c")
	for i := 100; i < 130; i++ {
		e.waitApplied(propose(t, e.replicas["a"], register(i)).Index)
	}
	if withSnapshot {
		snapshot(t, e.replicas["c"])
	}
	e.killAll()
	for name, image := range images {
		setBoots(t, image, 100) // or c would refuse it for its number of starts
		e.dirs[name] = image
	}
	if again := elect("b"); again != term {
		t.Fatalf("the histories are in the terms %d and %d", term, again)
	}
	e.waitApplied(propose(t, e.replicas["a"], register(1)).Index)
	return e
}

// killAll ends the leader last, so that no election begins.
func (e *ensemble) killAll() {
	e.tb.Helper()
	leader := e.leader()
	for _, name := range append(e.followers(), leader) {
		e.kill(name)
	}
}

// wantOnlyFenced demands that c is fenced for a reason and serves no read, and that a and b go on.
func (e *ensemble) wantOnlyFenced(reason string) {
	e.tb.Helper()
	c := e.replicas["c"]
	if view, err := c.Read(e.tb.Context()); err == nil {
		e.tb.Errorf("c serves a read with %v", nodeIDs(view))
	}
	eventually(e.tb, "c is fenced", func() bool { return c.Fenced() != "" })
	if !strings.Contains(c.Fenced(), reason) {
		e.tb.Errorf("c is fenced since %s", c.Fenced())
	}
	propose(e.tb, e.replicas["a"], register(2))
	for _, name := range []string{"a", "b"} {
		if view := read(e.tb, e.replicas[name]); view.NodeCount() != 2 || !hasNode(view, 1) {
			e.tb.Errorf("%s has %v", name, nodeIDs(view))
		}
	}
}

func isHeartbeat(request any) bool {
	appending, ok := request.(*raft.AppendEntriesRequest)
	return ok && appending.PrevLogEntry == 0 && len(appending.Entries) == 0
}

func TestAFollowerWithAnotherHistoryIsFenced(t *testing.T) {
	for name, loses := range map[string]func(request any) bool{
		"by all requests": func(any) bool { return false },
		"by a heartbeat":  func(request any) bool { return !isHeartbeat(request) },
		"by entries":      isHeartbeat,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var returned atomic.Bool
				e := twoHistories(t, true, losing(func(to string, request any) bool {
					return returned.Load() && strings.HasPrefix(to, "c-") && loses(request)
				}, losesNothing))
				returned.Store(true)
				e.start("c", patient)
				e.wantOnlyFenced("are lost on the other replicas")
			})
		})
	}
}

// c has the longest log, and is the only one to stand at first.
func TestAReplicaWithAnotherHistoryWinsNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := twoHistories(t, false, func(*cluster.Options) {})
		e.killAll()
		without("committed")(t, e.dirs["c"]) // Otherwise c's state would tell it that b has lost entries.
		b, c := e.start("b", patient), e.start("c")
		term := b.Raft().CurrentTerm()
		if synctest.Sleep(recordingTime); b.Raft().CurrentTerm() != term || !strings.Contains(c.Alarm(), "has another history") {
			t.Errorf("the term went from %d to %d, and c says %q", term, b.Raft().CurrentTerm(), c.Alarm())
		}
		waitReady(t, e.start("a"))
		e.wantOnlyFenced("are lost on the other replicas")
	})
}

// interruptRestore has the leader a die in a restore, which has reached only the given followers. Those
// in withEntry also have the entry after it. Node 1 is in the state, and not in the restored one. The
// followers do not stand for election until they are restarted.
func interruptRestore(t *testing.T, withSnapshot, withEntry string) *ensemble {
	t.Helper()
	e := newEnsemble(t)
	var restoredAt atomic.Uint64
	var sentSnapshot sync.Map // by follower
	hasEntryAfterRestore := func(_ string, request any) bool {
		appending, ok := request.(*raft.AppendEntriesRequest)
		return ok && len(appending.Entries) > 0 && appending.PrevLogEntry == restoredAt.Load() && restoredAt.Load() > 0
	}
	e.start("a", losing(func(to string, request any) bool {
		if installing, ok := request.(*raft.InstallSnapshotRequest); ok {
			restoredAt.Store(installing.LastLogIndex)
			sentSnapshot.Store(to, true)
			return !strings.Contains(withSnapshot, to[:1])
		}
		_, fed := sentSnapshot.Load(to)
		return fed && hasEntryAfterRestore(to, request) && !strings.Contains(withEntry, to[:1])
	}, hasEntryAfterRestore))
	e.start("b", patient)
	e.start("c", patient)
	e.unite("a", "b", "c")
	e.waitVoters("a", "b", "c")
	a := e.replicas["a"]
	var saved bytes.Buffer
	_, err := a.SaveSnapshot(t.Context(), &saved)
	must.Succeed(t, err)
	e.waitApplied(propose(t, a, register(1)).Index)
	synctest.Sleep(recordingTime)
	index := a.LastLogIndex()
	go func() { _, _ = a.RestoreSnapshot(t.Context(), &saved, false, keepNothing) }()
	synctest.Sleep(500 * time.Millisecond)
	if restoredAt.Load() <= index {
		t.Fatal("no restore has begun")
	}
	e.network.isolate("a", true)
	waitDone(t, a)
	e.kill("a")
	e.network.isolate("a", false)
	return e
}

func TestAFollowerWithADroppedRestoreIsFenced(t *testing.T) {
	for name, restarts := range map[string]bool{"it was cut off": false, "it was down": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := interruptRestore(t, "c", "")
				e.fencing = true
				e.network.isolate("c", true)
				if restarts {
					e.kill("c")
				}
				waitReady(t, e.start("a"))
				e.network.isolate("c", false)
				if restarts {
					e.start("c")
				}
				e.wantOnlyFenced("a restore that did not take effect")
			})
		})
	}
}

// The follower that has the restore still votes and stands, and then all get the restore.
func TestALeadersDeathInARestoreEndsInAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := interruptRestore(t, "c", "")
		for _, name := range []string{"b", "c"} {
			e.kill(name)
			e.start(name)
		}
		waitReady(t, e.replicas["b"])
		propose(t, e.replicas["b"], register(2))
		e.start("a")
		for name, replica := range e.replicas {
			if view := read(t, replica); hasNode(view, 1) || !hasNode(view, 2) {
				t.Errorf("%s has %v", name, nodeIDs(view))
			}
		}
	})
}

// b leads with the restore, and replaces the entry after it that c has.
func TestAFollowerGivesUpAnEntryAfterARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := interruptRestore(t, "bc", "c")
		e.kill("c")
		e.kill("b")
		e.start("a", patient)
		waitReady(t, e.start("b"))
		propose(t, e.replicas["b"], register(2))
		if view := read(t, e.start("c")); hasNode(view, 1) || !hasNode(view, 2) {
			t.Errorf("c has %v", nodeIDs(view))
		}
	})
}

// fullDisk is a log store whose changes fail on demand.
type fullDisk struct {
	raft.LogStore
	writesFail, deletionsFail *atomic.Bool
}

func (f fullDisk) DeleteRange(first, last uint64) error {
	if f.deletionsFail.Load() {
		return syscall.ENOSPC
	}
	return f.LogStore.DeleteRange(first, last)
}

func (f fullDisk) StoreLogs(logs []*raft.Log) error {
	if f.writesFail.Load() {
		return syscall.ENOSPC
	}
	return f.LogStore.StoreLogs(logs)
}

// formerLeader returns a cluster whose former leader a is cut off. a has the command for node 1, which
// nobody else has, behind so many large entries that they fill a request. The others have node 2.
func formerLeader(t *testing.T, change func(*cluster.Options)) (*ensemble, fullDisk) {
	t.Helper()
	e, disk := newEnsemble(t), fullDisk{writesFail: &atomic.Bool{}, deletionsFail: &atomic.Bool{}}
	e.start("a", change, func(o *cluster.Options) {
		*o = o.WithLogs(func(logs raft.LogStore) raft.LogStore { return fullDisk{logs, disk.writesFail, disk.deletionsFail} })
	})
	e.start("b", change)
	e.start("c", change)
	e.unite("a", "b", "c")
	e.waitVoters("a", "b", "c")
	a := e.replicas["a"]
	unknownField := protowire.AppendBytes(protowire.AppendTag(nil, 1000, protowire.BytesType), make([]byte, 500<<10))
	for range 10 {
		must.Succeed(t, a.Raft().Apply(unknownField, time.Second).Error())
	}
	e.waitApplied(a.View().Index())
	e.network.isolate("a", true)
	if _, err := a.Propose(t.Context(), register(1)); !errors.Is(err, cluster.ErrUnknownOutcome) {
		t.Fatalf("a leader that is cut off answers %v", err)
	}
	propose(t, e.replicas["b"], register(2))
	return e, disk
}

// Each refusal takes the leader one entry back, until a request has only entries that the follower has.
func TestAFormerLeaderWithAFullDiskAppliesNothingUncommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, disk := formerLeader(t, func(o *cluster.Options) { *o = o.WithCommitTimeout(time.Second) })
		a := e.replicas["a"]
		disk.deletionsFail.Store(true)
		e.network.isolate("a", false)
		if synctest.Sleep(150 * time.Second); hasNode(a.View(), 1) {
			t.Error("it has applied a command that was never committed")
		}
		disk.deletionsFail.Store(false)
		eventually(t, "it catches up", func() bool { return hasNode(a.View(), 2) })
	})
}

func TestAFormerLeaderThatCannotReplaceItsEntriesStopsAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, disk := formerLeader(t, func(*cluster.Options) {})
		disk.writesFail.Store(true)
		e.network.isolate("a", false)
		waitDone(t, e.replicas["a"])
		if err := e.replicas["a"].Err(); !errors.Is(err, cluster.ErrStoreFailed) || !strings.HasSuffix(err.Error(), "start the replica again") {
			t.Errorf("it stops with %v", err)
		}
		e.kill("a")
		if view := read(t, e.start("a")); hasNode(view, 1) || !hasNode(view, 2) {
			t.Errorf("it has %v", nodeIDs(view))
		}
	})
}

// As a leader it would send them to a follower that is far behind.
func TestAFormerLeaderKeepsNoUncommittedEntriesBeforeASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := formerLeader(t, func(*cluster.Options) {})
		a := e.replicas["a"]
		applied, uncommitted := a.View().Index(), a.LastLogIndex()
		for _, name := range []string{"b", "c"} {
			must.Succeed(t, e.replicas[name].Raft().ReloadConfig(withTrailingLogs(e.replicas[name].Raft().ReloadableConfig(), 1)))
			snapshot(t, e.replicas[name])
		}
		e.network.isolate("a", false)
		eventually(t, "it catches up", func() bool { return hasNode(a.View(), 2) })
		if synctest.Wait(); a.HasLogEntry(uncommitted) || !a.HasLogEntry(applied) {
			t.Errorf("it has the uncommitted entry: %t; the applied one: %t", a.HasLogEntry(uncommitted), a.HasLogEntry(applied))
		}
	})
}

func withTrailingLogs(config raft.ReloadableConfig, entries uint64) raft.ReloadableConfig {
	config.TrailingLogs = entries
	return config
}

// c runs while a and b, from images, elect a in a term that c has seen. The first entry of that term is
// the same in both histories, so c acknowledges it. The commands after it are delayed.
func TestAFollowerWithAnotherHistoryServesNoReadAfterItAcknowledgedAnEmptyEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.fencing = true
		e.form("a", "b", "c")
		synctest.Sleep(recordingTime)
		images := map[string]string{"a": e.liveImage("a"), "b": e.liveImage("b")}
		e.killAll()
		e.start("a")
		waitReady(t, e.start("b", patient))
		waitReady(t, e.start("c", patient))
		for i := 100; i < 130; i++ {
			e.waitApplied(propose(t, e.replicas["a"], register(i)).Index)
		}
		e.kill("b")
		e.kill("a")
		for name, image := range images {
			setBoots(t, image, 100)
			e.dirs[name] = image
		}
		e.start("b", patient)
		waitReady(t, e.start("a", losing(func(to string, request any) bool {
			appending, ok := request.(*raft.AppendEntriesRequest)
			return ok && strings.HasPrefix(to, "c-") && slices.ContainsFunc(appending.Entries, func(entry *raft.Log) bool { return entry.Type == raft.LogCommand })
		}, losesNothing)))
		propose(t, e.replicas["a"], register(1))
		synctest.Sleep(time.Second)
		if view, err := e.replicas["c"].Read(t.Context()); err == nil {
			t.Errorf("c serves a read with %v", nodeIDs(view))
		}
	})
}

// b's disk is full, and each refusal would take the leader one entry back, until it sends its snapshot.
// That is older than b's own.
func TestAFollowerWithAFullDiskIsSentNoOlderSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, disk := newEnsemble(t), fullDisk{writesFail: &atomic.Bool{}, deletionsFail: &atomic.Bool{}}
		e.start("a")
		e.start("b", patient, func(o *cluster.Options) {
			*o = o.WithLogs(func(logs raft.LogStore) raft.LogStore { return fullDisk{logs, disk.writesFail, disk.deletionsFail} })
		})
		e.start("c", patient)
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		a, b := e.replicas["a"], e.replicas["b"]
		for _, replica := range []*cluster.Replica{a, b} {
			for i := range 4 {
				e.waitApplied(propose(t, a, register(int(a.View().Index())+100+i)).Index)
			}
			must.Succeed(t, replica.Raft().ReloadConfig(withTrailingLogs(replica.Raft().ReloadableConfig(), 1)))
			snapshot(t, replica)
		}
		applied := b.View().Index()
		disk.writesFail.Store(true)
		propose(t, a, register(1))
		if synctest.Sleep(20 * time.Second); b.View().Index() < applied {
			t.Errorf("b's state went back from index %d to %d", applied, b.View().Index())
		}
		disk.writesFail.Store(false)
		if synctest.Sleep(20 * time.Second); !hasNode(b.View(), 1) {
			t.Errorf("b stays at index %d, and a is at %d", b.View().Index(), a.View().Index())
		}
	})
}

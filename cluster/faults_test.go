package cluster_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// The public faults of the Raft library, one test each. Where the library still
// has the fault "make library-faults" also runs the test without the remedy, and must see it.

// load keeps Raft busy with many entries at a time until it is stopped. They are
// empty: what is in them does not matter.
func load(t *testing.T, replica *cluster.Replica) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range 32 {
		callers.Go(func() {
			for ctx.Err() == nil {
				_ = replica.Raft().Apply(nil, time.Second).Error()
			}
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}

// A follower that refused some entries is never replicated to again.
// See hashicorp/raft#612, hashicorp/raft#666, grafana/pyroscope#5518.
func TestFollowerThatRefusedEntriesCatchesUp(t *testing.T) {
	t.Parallel()
	if stuckFollower(t, 1, func(*cluster.Options) {}) {
		t.Error("the follower is left behind")
	}
}

// The library still has the fault with its own setting, and cannot shut down after
// it: so it is looked for in a process of its own.
func TestFollowerThatRefusedEntriesIsLeftBehindByTheLibrary(t *testing.T) {
	suite.LibraryFault(t)
	inProcess(t, func() bool {
		return stuckFollower(t, 120, func(o *cluster.Options) { *o = o.Without(cluster.WithoutSingleFlight) })
	})
}

// steady makes elections that nobody asked for unlikely, however busy the machine.
func steady(o *cluster.Options) {
	o.Timings = cluster.Timings{Heartbeat: time.Second, Election: time.Second, LeaderLease: time.Second}
}

// stuckFollower reports whether a follower that refuses entries for a moment again
// and again stays behind in one of some attempts.
func stuckFollower(t *testing.T, attempts int, change func(*cluster.Options)) bool {
	t.Helper()
	e := newEnsemble(t)
	disk := &faultyLogs{}
	e.start("a", steady, change)
	e.start("b", steady, change, func(o *cluster.Options) { *o = o.WithLogs(disk.wrap) })
	e.start("c", steady, change)
	e.unite("a", "b", "c")
	e.waitVoters("a", "b", "c")
	e.transfer("a")
	for attempt := range attempts {
		stop := load(t, e.replicas["a"])
		for range 4 {
			<-time.After(200 * time.Millisecond)
			disk.setFailure(errors.New("no space left on device"))
			<-time.After(50 * time.Millisecond)
			disk.setFailure(nil)
		}
		stop()
		result := propose(t, e.replicas["a"], registerNamed("last", uint64(attempt+1)))
		if !reaches(e.replicas["b"], result.Index, 3*time.Second) {
			return true
		}
	}
	return false
}

// faultProcess is set in a process that looks for a fault: its exit code tells.
const (
	faultProcess = "CLUSTER_TEST_FAULT"
	faultSeen    = 42
)

// inProcess runs the calling test again in a process of its own, which ends as soon
// as the fault was seen.
//
// The child is forked before the test turns parallel, and waits until its standard input ends. Between
// fork and exec it shares all open files, so beside other tests it would keep their data directories
// locked and their closed ports open.
func inProcess(t *testing.T, seen func() bool) {
	t.Helper()
	if os.Getenv(faultProcess) != "" {
		_, _ = io.Copy(io.Discard, os.Stdin)
		if seen() {
			os.Exit(faultSeen)
		}
		os.Exit(0)
	}
	var output strings.Builder
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env, child.Stdout, child.Stderr = append(os.Environ(), faultProcess+"=1"), &output, &output
	input, err := child.StdinPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	_ = input.Close()
	deadline := time.AfterFunc(3*time.Minute, func() { _ = child.Process.Kill() }) // a busy machine shows the fault late
	defer deadline.Stop()
	_ = child.Wait()
	if code := child.ProcessState.ExitCode(); code != faultSeen {
		t.Errorf("the fault was not seen, the remedy may go: exit code %d\n%s", code, &output)
	}
}

// reaches reports whether a replica applies an index in time.
func reaches(replica *cluster.Replica, index uint64, timeout time.Duration) bool {
	deadline := time.Now().Add(timeout)
	for replica.View().Index() < index {
		if time.Now().After(deadline) {
			return false
		}
		<-time.After(5 * time.Millisecond)
	}
	return true
}

// Two clusters that were formed apart look alike to Raft.
// See seaweedfs/seaweedfs#10880, openziti/ziti#4104, rqlite/rqlite#2087.
func TestTwoClustersDoNotMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.start("a")
		e.start("b")
		for _, name := range []string{"a", "b"} {
			if err := e.replicas[name].Init(t.Context()); err != nil {
				t.Fatal(err)
			}
			propose(t, e.replicas[name], registerNamed("of-"+name, 1))
		}
		err := e.replicas["b"].Join(t.Context(), "a:1")
		if !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), e.replicas["a"].ClusterID()) {
			t.Errorf("join of a member of another cluster: %v", err)
		}
		// Not even a leader that is told to can do it.
		future := e.replicas["a"].Raft().AddNonvoter(raft.ServerID(e.replicas["b"].ReplicaID()), "b:1", 0, time.Second)
		if err := future.Error(); err != nil {
			t.Fatal(err)
		}
		propose(t, e.replicas["a"], registerNamed("after", 2))
		propose(t, e.replicas["b"], registerNamed("after", 2))
		synctest.Sleep(2 * time.Second)
		if view := e.replicas["b"].View(); view.ClusterID() == e.replicas["a"].ClusterID() {
			t.Error("the clusters have merged")
		}
		if _, ok := e.replicas["b"].View().Node("g/of-a"); ok {
			t.Error("one cluster has what the other was told")
		}
	})
}

// With followers that answer heartbeats and cannot write, a write must not
// hang, and nothing may call it failed.
// See hashicorp/raft#503, hashicorp/consul#22064, grafana/pyroscope#5307.
func TestFollowersThatCannotWriteLeaveTheOutcomeUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		disks := map[string]*faultyLogs{}
		for _, name := range []string{"a", "b", "c"} {
			disks[name] = &faultyLogs{}
			e.start(name, func(o *cluster.Options) { *o = o.WithLogs(disks[name].wrap) })
		}
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		disks["b"].setFailure(errors.New("no space left on device"))
		disks["c"].setFailure(errors.New("no space left on device"))
		eventually(t, "a write has an unknown outcome", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := e.replicas["a"].Propose(ctx, register(1))
			if err == nil {
				t.Fatalf("a write that may still take effect: %v", err)
			}
			return errors.Is(err, cluster.ErrUnknownOutcome)
		})
		disks["b"].setFailure(nil)
		eventually(t, "the write that was given up takes effect", func() bool { return hasNode(e.replicas["a"].View(), 1) })
	})
}

// Raft does not tell a removed follower.
// See hashicorp/raft#524, hashicorp/consul#6113.
func TestRemovedReplicaStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		removed := e.replicas["c"]
		if err := e.replicas["a"].Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		waitDone(t, removed)
		if !errors.Is(removed.Err(), cluster.ErrRemoved) {
			t.Errorf("a removed replica stopped with %v", removed.Err())
		}
		if err := e.replicas["a"].Remove(t.Context(), removed.ReplicaID()); err != nil {
			t.Errorf("removing it again: %v", err)
		}
		// Its id never comes back.
		e.kill("c")
		again := e.start("c")
		waitDone(t, again)
		if !errors.Is(again.Err(), cluster.ErrRemoved) {
			t.Errorf("it came back, and stopped with %v", again.Err())
		}
	})
}

// One that was away when it was removed finds out when it comes back.
// See hashicorp/raft#524, hashicorp/consul#6113.
func TestReplicaRemovedInItsAbsenceStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.kill("c")
		if err := e.replicas["a"].Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		c := e.start("c")
		waitDone(t, c)
		if !errors.Is(c.Err(), cluster.ErrRemoved) {
			t.Errorf("it stopped with %v", c.Err())
		}
	})
}

// After a change of members an idle cluster refuses a snapshot, where the
// state machine takes entries one by one.
// See hashicorp/consul#3501.
func TestSnapshotRightAfterAJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		a := e.start("a")
		if err := a.Init(t.Context()); err != nil {
			t.Fatal(err)
		}
		propose(t, a, register(1))
		// What a replica says of itself would move the state past the change.
		eventually(t, "it has introduced itself", func() bool { _, ok := a.View().Replica(a.ReplicaID()); return ok })
		if err := a.Raft().AddNonvoter("x-00000000", "x:1", 0, time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		if err := a.Snapshot(t.Context()); err != nil {
			t.Errorf("snapshot: %v", err)
		}
	})
}

// VerifyLeader counts the answers of replicas without a vote.
func TestReadIsNotConfirmedByNonVoters(t *testing.T) {
	for name, without := range map[string]bool{"as it is": false, "with VerifyLeader": true} {
		t.Run(name, func(t *testing.T) {
			if without {
				suite.LibraryFault(t)
			}
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				slow := func(o *cluster.Options) {
					o.Timings = cluster.Timings{Heartbeat: 2 * time.Second, Election: 2 * time.Second, LeaderLease: 2 * time.Second}
					o.Peers.Autopilot.StabilizationTime = time.Hour
					if without {
						*o = o.Without(cluster.WithoutReadConfirmation)
					}
				}
				for _, name := range []string{"a", "b", "c", "x", "y"} {
					e.start(name, slow)
				}
				e.unite("a", "x", "y")
				for _, name := range []string{"b", "c"} {
					e.join(name, "a")
					e.promote(name)
				}
				e.network.isolate("b", true)
				e.network.isolate("c", true)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				_, err := e.replicas["a"].Read(ctx)
				if confirmed := err == nil; confirmed != without {
					t.Errorf("a read that no other voter confirms: %v", err)
				}
			})
		})
	}
}

// Term and candidate of a vote are written one after the other.
// See hashicorp/raft#661.
func TestDeathBetweenTheTwoWritesOfAVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		e.kill("b")
		stable := &faultyStable{}
		b := e.start("b", func(o *cluster.Options) { *o = o.WithStable(stable.wrap) })
		stable.failOn("LastVoteCand", errors.New("input/output error"))
		eventually(t, "it stands for election", func() bool {
			_ = e.replicas["a"].Raft().LeadershipTransferToServer(raft.ServerID(b.ReplicaID()), "b:1").Error()
			return b.Err() != nil
		})
		waitDone(t, b)
		if !errors.Is(b.Err(), cluster.ErrStoreFailed) {
			t.Fatalf("it stopped with %v", b.Err())
		}
		e.kill("b")
		e.start("b")
		e.waitVoters("a", "b")
		propose(t, e.replicas["b"], register(1))
	})
}

// The library would send a former leader whose log goes on where the others' snapshot ends that
// snapshot for ever.
// See hashicorp/raft#697.
func TestFormerLeaderWithALongTailCatchesUp(t *testing.T) {
	for name, change := range map[string]func(*cluster.Options){
		"by the log":    func(*cluster.Options) {},
		"by a snapshot": func(o *cluster.Options) { *o = o.WithTrailingLogs(1) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if formerLeaderIsStuck(t, timeout, change) {
					t.Error("it does not catch up")
				}
			})
		})
	}
}

// formerLeaderIsStuck cuts a leader off with proposals of its own, and reports
// whether it stays behind when it is back.
func formerLeaderIsStuck(t *testing.T, timeout time.Duration, change func(*cluster.Options)) bool {
	t.Helper()
	e := newEnsemble(t)
	for _, name := range []string{"a", "b", "c"} {
		e.start(name, steady, change) // it leads until all are in its log
	}
	e.unite("a", "b", "c")
	e.waitVoters("a", "b", "c")
	e.transfer("a")
	e.network.isolate("a", true)
	for range 60 {
		e.replicas["a"].Raft().Apply(nil, time.Second)
	}
	for i := range 20 {
		propose(t, e.replicas["b"], register(i)) // the first may be on its way to a
	}
	for _, name := range []string{"b", "c"} {
		snapshot(t, e.replicas[name])
	}
	behind := propose(t, e.replicas["b"], register(20))
	e.network.isolate("a", false)
	return !reaches(e.replicas["a"], behind.Index, timeout)
}

// A data directory that was copied.
// See rqlite/rqlite#2778, hashicorp/vault#10620.
func TestCopiedDataDirectoryIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.kill("c")
		e.dirs["copy"] = t.TempDir()
		if err := os.CopyFS(filepath.Join(e.dirs["copy"], "data"), os.DirFS(e.dirs["c"])); err != nil {
			t.Fatal(err)
		}
		e.dirs["copy"] = filepath.Join(e.dirs["copy"], "data")
		e.start("c")
		e.waitVoters("a", "b", "c")
		copied := e.start("copy")
		waitDone(t, copied)
		if !errors.Is(copied.Err(), cluster.ErrDuplicate) || strings.Count(copied.Err().Error(), cluster.ErrDuplicate.Error()) > 1 {
			t.Errorf("the copy stopped with %v", copied.Err())
		}
		if err := e.replicas["c"].Err(); err != nil {
			t.Errorf("the replica that was copied stopped with %v", err)
		}
		propose(t, e.replicas["c"], register(1))
	})
}

// One whom only a replica that has just started knows asks through it, and would
// take the place of the replica that was copied.
// See rqlite/rqlite#2778, hashicorp/vault#10620.
func TestCopiedDataDirectoryTakesNobodysPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.kill("c")
		e.dirs["copy"] = filepath.Join(t.TempDir(), "data")
		if err := os.CopyFS(e.dirs["copy"], os.DirFS(e.dirs["c"])); err != nil {
			t.Fatal(err)
		}
		e.start("c")
		e.waitVoters("a", "b", "c")
		e.transfer("b")
		e.kill("a")
		e.start("a")
		e.network.separate("copy", []string{"b", "c"}, true)
		copied := e.start("copy")
		waitDone(t, copied)
		if !errors.Is(copied.Err(), cluster.ErrDuplicate) {
			t.Errorf("the copy stopped with %v", copied.Err())
		}
		for _, member := range e.replicas["b"].Members() {
			if member.Address == "copy:1" {
				t.Errorf("%s is said to be at the copy's address", member.ReplicaID)
			}
		}
		propose(t, e.replicas["c"], register(1))
	})
}

// A replica whose place was taken, by a copy that is gone again, gets it back.
// See rqlite/rqlite#2778, hashicorp/vault#10620.
func TestReplicaTakesItsPlaceBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		id := raft.ServerID(e.replicas["c"].ReplicaID())
		if err := e.replicas["a"].Raft().AddVoter(id, "copy:1", 0, timeout).Error(); err != nil {
			t.Fatal(err)
		}
		last := propose(t, e.replicas["a"], register(1))
		if !reaches(e.replicas["c"], last.Index, timeout) {
			t.Error("it is not found again")
		}
	})
}

// Cleanup must not eat the quorum.
// See hashicorp/consul#5922, hashicorp/vault#18004.
func TestRemovalKeepsAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.kill("b")
		if err := e.replicas["a"].Remove(t.Context(), "c"); !errors.Is(err, cluster.ErrMembership) {
			t.Errorf("removing one of two that are left: %v", err)
		}
		if err := e.replicas["a"].Demote(t.Context(), "c"); !errors.Is(err, cluster.ErrMembership) {
			t.Errorf("demoting one of two that are left: %v", err)
		}
		if err := e.replicas["a"].Remove(t.Context(), "b"); err != nil {
			t.Errorf("removing the dead one: %v", err)
		}
		propose(t, e.replicas["c"], register(1))
	})
}

// A joiner that cannot be reached must not count.
// See openziti/ziti#3841.
func TestUnreachableJoinerIsNotTakenIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		e.start("c")
		e.network.mu.Lock()
		for _, name := range []string{"a", "b"} {
			e.network.cut[[2]string{name + ":1", "c:1"}] = true
		}
		e.network.mu.Unlock()
		err := e.replicas["c"].Join(t.Context(), "a:1")
		if !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "c:1") {
			t.Errorf("join: %v", err)
		}
		if members := e.replicas["a"].Members(); len(members) != 2 {
			t.Errorf("members %v", members)
		}
	})
}

// The leadership is not handed to a dead follower.
func TestTransferGoesToALivingFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		leader := e.leader()
		dead, alive := e.followers()[0], e.followers()[1]
		e.kill(dead)
		if _, err := e.replicas[leader].TransferLeadership(t.Context(), dead); !errors.Is(err, cluster.ErrMembership) {
			t.Errorf("transfer to a dead replica: %v", err)
		}
		to, err := e.replicas[leader].TransferLeadership(t.Context(), "")
		if err != nil || fsm.ReplicaName(to) != alive {
			t.Errorf("transferred to %s, %v", to, err)
		}
	})
}

// A replica that has only restored its snapshot is not ready.
// See rqlite/rqlite#2633.
func TestReplicaThatHasNotCaughtUpIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		for i := range 5 {
			propose(t, e.replicas["a"], register(i))
		}
		eventually(t, "the follower has it", func() bool { return hasNode(e.replicas["c"].View(), 4) })
		if err := e.replicas["c"].Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		e.kill("c")
		last := propose(t, e.replicas["a"], register(5))
		disk := &faultyLogs{}
		unblock := disk.block()
		defer unblock()
		c := e.start("c", func(o *cluster.Options) { *o = o.WithLogs(disk.wrap) })
		if synctest.Sleep(time.Second); c.Ready() {
			t.Error("it is ready before it has written what it lacks")
		}
		unblock()
		waitReady(t, c)
		if index := c.View().Index(); index < last.Index {
			t.Errorf("ready at index %d, %d was answered before it started", index, last.Index)
		}
	})
}

// faultyStable fails writes of one key.
type faultyStable struct {
	raft.StableStore
	mu   sync.Mutex
	key  string
	fail error
}

func (f *faultyStable) wrap(stable raft.StableStore) raft.StableStore {
	f.StableStore = stable
	return f
}

func (f *faultyStable) failOn(key string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.key, f.fail = key, err
}

func (f *faultyStable) Set(key, value []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil && string(key) == f.key {
		return f.fail
	}
	return f.StableStore.Set(key, value)
}

// A replica alone on a full disk does not get itself elected again and again, to lose
// its leadership at the first write: it leads when there is room again.
func TestFullDiskMakesNoStormOfElections(t *testing.T) {
	suite.Slow(t)
	t.Parallel()
	disk := &faultyLogs{}
	r := start(t, cluster.Options{DataDir: t.TempDir()}.WithLogs(disk.wrap))
	propose(t, r, register(0))
	disk.setFailure(errors.New("no space left on device"))
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		if _, err := r.ProposeNow(ctx, register(1)); err == nil {
			t.Fatal("a command was applied without a write")
		}
		<-time.After(5 * time.Millisecond)
	}
	disk.setFailure(nil)
	eventually(t, "it leads again", func() bool {
		leads, _ := r.Leadership()
		return leads
	})
	propose(t, r, register(2))
	disk.mu.Lock()
	defer disk.mu.Unlock()
	if last := disk.terms[len(disk.terms)-1]; last > disk.terms[0]+5 {
		t.Errorf("the term was %d and is %d", disk.terms[0], last)
	}
}

// The leader's address leads elsewhere: it calls the others, and they cannot call
// it. Raft would go on for ever, without a change or a read on any other replica.
func TestLeaderThatNobodyCanCallHandsOver(t *testing.T) {
	suite.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.network.lead("a", "b")
		e.serves("b", nil)
		e.serves("c", nil)
		eventually(t, "another replica leads", func() bool { return leads(e.replicas["b"]) || leads(e.replicas["c"]) })
		e.kill("a")
		e.start("a") // at its address
		e.waitVoters("a", "b", "c")
		e.serves("a", nil)
	})
}

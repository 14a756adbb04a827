package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// slowDisk delays each commit of a replica's log file by two syncs: new entries, and a new term.
// TestAnElectionTakesOneCommit in package datadir shows that nothing else is committed.
type slowDisk struct {
	raft.LogStore
	raft.StableStore
	sync    atomic.Int64 // a time.Duration
	appends atomic.Int64
	term    uint64
}

func (d *slowDisk) commit() { <-time.After(2 * time.Duration(d.sync.Load())) }

func (d *slowDisk) StoreLogs(logs []*raft.Log) error {
	d.appends.Add(1)
	d.commit()
	return d.LogStore.StoreLogs(logs)
}

func (d *slowDisk) SetUint64(key []byte, value uint64) error {
	if string(key) == "CurrentTerm" && value != d.term {
		d.term = value
		d.commit()
	}
	return d.StableStore.SetUint64(key, value)
}

// slowCluster is a cluster of a, b and c with the default timings, whose disks can be made slow.
type slowCluster struct {
	*ensemble
	disks map[string]*slowDisk
}

// newSlowCluster forms the cluster on healthy disks. a leads.
func newSlowCluster(t *testing.T, changes ...func(*cluster.Options)) slowCluster {
	t.Helper()
	c := slowCluster{ensemble: newEnsemble(t), disks: map[string]*slowDisk{}}
	for _, name := range []string{"a", "b", "c"} {
		disk := &slowDisk{}
		c.disks[name] = disk
		c.start(name, append(changes, defaultTimings, func(o *cluster.Options) {
			o.Peers.Autopilot.StabilizationTime = max(o.Peers.Autopilot.StabilizationTime, 10*time.Second)
			*o = o.WithLogs(func(logs raft.LogStore) raft.LogStore { disk.LogStore = logs; return disk }).
				WithStable(func(stable raft.StableStore) raft.StableStore { disk.StableStore = stable; return disk })
		})...)
	}
	c.unite("a", "b", "c")
	c.waitVoters("a", "b", "c")
	return c
}

// slow sets the time of a sync on the disks of the replicas whose names are in a string.
func (c slowCluster) slow(names string, sync time.Duration) {
	for _, name := range names {
		c.disks[string(name)].sync.Store(int64(sync))
	}
}

// waitWritten waits until a follower has all entries of a, since a periodic entry may be on its way. A
// follower that is writing cannot agree to an early election, and may win its own afterwards.
func (c slowCluster) waitWritten(name string) {
	c.tb.Helper()
	eventually(c.tb, name+" has all entries", func() bool {
		synctest.Wait()
		return c.replicas[name].Raft().LastIndex() == c.replicas["a"].Raft().LastIndex()
	})
}

// keepWriting proposes a change through a replica twice a second, until stop returns how many succeeded.
func (c slowCluster) keepWriting(name string) (stop func() int) {
	ctx, cancel := context.WithCancel(c.tb.Context())
	var writer sync.WaitGroup
	replica, acknowledged := c.replicas[name], 0
	writer.Go(func() {
		for i := 100; ctx.Err() == nil; i++ {
			if _, err := replica.Propose(ctx, register(i)); err == nil {
				acknowledged++
			}
			<-time.After(500 * time.Millisecond)
		}
	})
	return func() int {
		cancel()
		writer.Wait()
		return acknowledged
	}
}

func (c slowCluster) term(name string) uint64 { return c.replicas[name].Raft().CurrentTerm() }

// changesResume reports whether a change through a replica succeeds within a time.
func (c slowCluster) changesResume(name string, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(c.tb.Context(), within)
	defer cancel()
	for ctx.Err() == nil {
		if _, err := c.replicas[name].Propose(ctx, register(1)); err == nil {
			return true
		}
		<-time.After(10 * time.Millisecond)
	}
	return false
}

func TestALeaderIsReplacedOnSlowDisks(t *testing.T) {
	ends := map[string]func(slowCluster){
		"killed":        func(c slowCluster) { c.slow("a", 0); c.kill("a") },
		"without power": func(c slowCluster) { c.network.isolate("a", true) },
	}
	for _, disks := range []struct {
		slow string
		sync time.Duration
	}{{"c", 200 * time.Millisecond}, {"b", 400 * time.Millisecond}, {"c", time.Second}, {"abc", 250 * time.Millisecond}, {"abc", 900 * time.Millisecond}} {
		for how, end := range ends {
			t.Run(fmt.Sprintf("%s at %s, %s", disks.slow, disks.sync, how), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newSlowCluster(t)
					c.slow(disks.slow, disks.sync)
					stop := c.keepWriting("a")
					synctest.Sleep(8 * time.Second)
					stop()
					term, began := c.term("b"), time.Now()
					end(c)
					if !c.changesResume("b", 10*time.Second+40*disks.sync) {
						t.Errorf("no change succeeds, %d terms later", c.term("b")-term)
					}
					t.Logf("after %s and %d terms", time.Since(began), c.term("b")-term)
				})
			})
		}
	}
}

// c lacks entries of the former leader.
func TestASlowVoterStoresTheBeginningOfATermAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.slow("c", 200*time.Millisecond)
		c.network.separate("c", []string{"a"}, true)
		propose(t, c.replicas["a"], register(1))
		before := c.disks["c"].appends.Load()
		c.network.isolate("a", true)
		eventually(t, "b leads", func() bool { return leads(c.replicas["b"]) })
		if appends := c.disks["c"].appends.Load() - before; appends > 1 {
			t.Errorf("c has stored entries %d times", appends)
		}
	})
}

// Nobody has measured the disks, which turn slow when the leader goes.
func TestALeaderIsReplacedOnDisksThatHaveJustTurnedSlow(t *testing.T) {
	resumes := func(t *testing.T, changes ...func(*cluster.Options)) (ok bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			c := newSlowCluster(t, changes...)
			c.network.isolate("a", true)
			c.slow("bc", 700*time.Millisecond)
			ok = c.changesResume("b", time.Minute)
		})
		return ok
	}
	if !resumes(t) {
		t.Error("no change succeeds")
	}
	t.Run("with the library's election timeout", func(t *testing.T) {
		suite.LibraryFault(t)
		if resumes(t, func(o *cluster.Options) { *o = o.Without(cluster.WithoutLongerElections) }) {
			t.Error("the library no longer has the fault: the remedy can go")
		}
	})
}

func TestALeaderStaysOnSlowDisks(t *testing.T) {
	run := func(t *testing.T, sync time.Duration, changes ...func(*cluster.Options)) (terms uint64, acknowledged int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			c := newSlowCluster(t, changes...)
			c.slow("abc", sync)
			term, stop := c.term("a"), c.keepWriting("b")
			synctest.Sleep(time.Minute)
			terms, acknowledged = c.term("a")-term, stop()
		})
		return terms, acknowledged
	}
	for _, sync := range []time.Duration{250 * time.Millisecond, 900 * time.Millisecond} {
		if terms, acknowledged := run(t, sync); terms > 0 || acknowledged < int(time.Minute/(8*sync+time.Second)) {
			t.Errorf("with syncs of %s: %d elections, and %d changes", sync, terms, acknowledged)
		}
	}
	t.Run("with heartbeats that wait for the disk", func(t *testing.T) {
		suite.LibraryFault(t)
		if terms, _ := run(t, 900*time.Millisecond, func(o *cluster.Options) { *o = o.Without(cluster.WithoutAnswersWhileBusy) }); terms == 0 {
			t.Error("the library no longer has the fault: the remedy can go")
		}
	})
}

func TestAnOperatorTransfersTheLeadershipOnSlowDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.slow("abc", 250*time.Millisecond)
		defer c.keepWriting("a")()
		synctest.Sleep(5 * time.Second)
		if to, err := c.replicas["a"].TransferLeadership(t.Context(), "c"); err != nil || to != c.replicas["c"].ReplicaID() {
			t.Errorf("the transfer to c: %q, %v", to, err)
		}
	})
}

// b's main loop hangs in a write, while c is down.
func TestAFollowerWhoseDiskHangsKeepsNoLeaderInOffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, disk := newEnsemble(t), &faultyLogs{}
		a := e.start("a", defaultTimings)
		b := e.start("b", defaultTimings, func(o *cluster.Options) { *o = o.WithLogs(disk.wrap) })
		e.start("c", defaultTimings)
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.kill("c")
		defer disk.block()()
		ctx, cancel := context.WithTimeout(t.Context(), cluster.StoreLimit-time.Second)
		defer cancel()
		if _, err := a.Propose(ctx, register(1)); err == nil || !leads(a) || hasNode(a.View(), 1) {
			t.Errorf("while b is busy, the change ends with %v, and a leads: %t", err, leads(a))
		}
		if synctest.Sleep(3 * time.Second); leads(a) || b.Err() == nil {
			t.Errorf("a leads: %t, and b has ended with %v", leads(a), b.Err())
		}
	})
}

// b and c elect a leader without a, whose heartbeats then reach b while it is busy.
func TestABusyFollowerKeepsNoDeposedLeaderReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, disk := newEnsemble(t), &faultyLogs{}
		a := e.start("a", func(o *cluster.Options) {
			o.Timings = cluster.Timings{Heartbeat: 8 * time.Second, Election: 8 * time.Second, LeaderLease: 8 * time.Second}
		})
		e.start("b", steady)
		e.start("c", steady)
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.network.isolate("a", true)
		e.kill("b")
		e.kill("c")
		b := e.start("b", patient, func(o *cluster.Options) { *o = o.WithLogs(disk.wrap) })
		c := e.start("c", defaultTimings)
		propose(t, c, register(1))
		defer disk.block()()
		go func() { _, _ = c.Propose(t.Context(), register(2)) }()
		synctest.Wait()
		if e.network.separate("a", []string{"b"}, false); !leads(a) {
			t.Fatal("a knows that it is deposed")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if view, err := a.Read(ctx); err == nil {
			t.Errorf("the deposed leader serves a read with %v, while b is in term %d", nodeIDs(view), b.Raft().CurrentTerm())
		}
	})
}

func TestAFencedFollowerAnswersNoHeartbeatWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.fencing = true
		c.kill("c")
		c.slow("b", 4*time.Second)
		go func() { _, _ = c.replicas["a"].Propose(t.Context(), register(1)) }()
		if synctest.Sleep(2 * time.Second); !leads(c.replicas["a"]) {
			t.Fatal("a does not lead while b is busy")
		}
		c.replicas["b"].Fence("a reason")
		if synctest.Sleep(time.Second); leads(c.replicas["a"]) {
			t.Error("a fenced replica keeps the leader in office")
		}
	})
}

func TestTheStatusOfASlowFollower(t *testing.T) {
	for sync, want := range map[time.Duration]struct {
		noted     bool
		tolerance int
	}{50 * time.Millisecond: {false, 1}, 100 * time.Millisecond: {true, 1}, 900 * time.Millisecond: {true, 1}, 1500 * time.Millisecond: {true, 0}} {
		synctest.Test(t, func(t *testing.T) {
			c := newSlowCluster(t)
			c.slow("c", sync)
			defer c.keepWriting("a")()
			synctest.Sleep(10 * time.Second)
			status := c.replicas["b"].Status(t.Context())
			problem, note := memberOf(t, status, c.replicas["c"].ReplicaID()).Problem, strings.Join(c.replicas["c"].Notes(), "")
			if (note != "") != want.noted || status.FailureTolerance != want.tolerance || strings.Contains(problem, "too slow") != (want.tolerance == 0) {
				t.Errorf("with syncs of %s: the note is %q, the problem %q, the tolerance %d", sync, note, problem, status.FailureTolerance)
			}
		})
	}
}

func TestALeaderWhoseDiskStaysSlowHandsOver(t *testing.T) {
	for _, sync := range []time.Duration{200 * time.Millisecond, time.Second, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newSlowCluster(t)
			c.slow("b", 20*time.Millisecond)
			c.slow("a", sync)
			term, began := c.term("a"), time.Now()
			defer c.keepWriting("c")()
			eventually(t, "c leads", func() bool { return leads(c.replicas["c"]) })
			t.Logf("with syncs of %s after %s", sync, time.Since(began))
			if synctest.Sleep(time.Minute); c.term("c") != term+1 {
				t.Errorf("with syncs of %s: %d elections", sync, c.term("c")-term)
			}
		})
	}
}

// The next leader would wait for the same disk.
func TestASlowLeaderStaysIfTheMajorityNeedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.kill("c")
		c.slow("a", 400*time.Millisecond)
		term := c.term("a")
		defer c.keepWriting("b")()
		if synctest.Sleep(30 * time.Second); c.term("a") != term {
			t.Errorf("%d elections", c.term("a")-term)
		}
	})
}

// The logs are equal, and the slow replica has the smaller id.
func TestAFastDiskIsPreferredInAnEarlyElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.slow("b", 150*time.Millisecond)
		c.waitApplied(propose(t, c.replicas["a"], register(1)).Index)
		c.waitWritten("b")
		c.kill("a")
		if leader := c.leader(); leader != "c" || c.earlyElections() != 1 {
			t.Errorf("%s leads, after %v early elections", leader, c.earlyElections())
		}
	})
}

func TestALeaderStaysAfterAFewSlowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		term := c.term("a")
		defer c.keepWriting("b")()
		for range 5 {
			c.slow("a", 400*time.Millisecond)
			synctest.Sleep(3 * time.Second)
			c.slow("a", 0)
			synctest.Sleep(3 * time.Second)
		}
		if c.term("a") != term {
			t.Errorf("%d elections", c.term("a")-term)
		}
	})
}

// The disk of whichever replica leads turns slow.
func TestTheLeadershipGoesRoundOnceAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		term := c.term("a")
		defer c.keepWriting("b")()
		for range 120 {
			c.slow("abc", 0)
			c.slow(c.leader(), 200*time.Millisecond)
			synctest.Sleep(time.Second)
		}
		if elections := c.term("a") - term; elections < 2 || elections > 3 {
			t.Errorf("%d elections", elections)
		}
	})
}

// An idle leader writes one probe in five seconds.
func TestAnIdleLeaderStaysAfterTwoSlowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		synctest.Sleep(recordingTime)
		term, disk := c.term("a"), c.disks["a"]
		before := disk.appends.Load()
		c.slow("a", 150*time.Millisecond)
		eventually(t, "two writes have begun", func() bool { return disk.appends.Load() >= before+2 })
		synctest.Wait()
		c.slow("a", 0)
		if synctest.Sleep(20 * time.Second); c.term("a") != term {
			t.Errorf("%d elections", c.term("a")-term)
		}
	})
}

// failingTransfer is a transport that cannot tell c to stand.
type failingTransfer struct{ cluster.PeerTransport }

func (f failingTransfer) TimeoutNow(id raft.ServerID, target raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse) error {
	if strings.HasPrefix(string(id), "c-") {
		return io.ErrUnexpectedEOF
	}
	return f.PeerTransport.TimeoutNow(id, target, request, response)
}

func TestASlowLeaderTriesAnotherSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t, func(o *cluster.Options) {
			*o = o.WithTransport(func(inner cluster.PeerTransport) cluster.PeerTransport { return failingTransfer{inner} })
		})
		c.slow("b", 20*time.Millisecond)
		c.slow("a", 400*time.Millisecond)
		defer c.keepWriting("c")()
		if synctest.Sleep(30 * time.Second); !leads(c.replicas["b"]) {
			t.Errorf("%s leads", c.leader())
		}
	})
}

// slowInstallation makes the installation of a snapshot take as long as its syncs do on a slow disk. The
// library asks for the log's first index near the end of it.
type slowInstallation struct {
	raft.LogStore
	takes atomic.Int64 // a time.Duration
}

func (s *slowInstallation) FirstIndex() (uint64, error) {
	<-time.After(time.Duration(s.takes.Load()))
	return s.LogStore.FirstIndex()
}

// countedSnapshots is a transport that counts the snapshots that it sends.
type countedSnapshots struct {
	cluster.PeerTransport
	sent *atomic.Int64
}

func (c countedSnapshots) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	c.sent.Add(1)
	return c.PeerTransport.InstallSnapshot(id, target, request, response, data)
}

// No write fails the follower, but all together take longer than it may keep a leader in office.
func TestASlowFollowerInstallsASnapshot(t *testing.T) {
	for _, needed := range []bool{false, true} {
		t.Run(fmt.Sprintf("the majority needs it: %t", needed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, disk, sent := newEnsemble(t), &slowInstallation{}, &atomic.Int64{}
				a := e.start("a", defaultTimings, func(o *cluster.Options) {
					*o = o.WithTrailingLogs(1).WithTransport(func(inner cluster.PeerTransport) cluster.PeerTransport { return countedSnapshots{inner, sent} })
				})
				e.start("b", defaultTimings)
				e.start("c", defaultTimings)
				e.unite("a", "b", "c")
				e.waitVoters("a", "b", "c")
				e.kill("c")
				for i := range 4 {
					propose(t, a, register(i))
				}
				snapshot(t, a)
				e.network.isolate("c", true)
				c := e.start("c", defaultTimings, func(o *cluster.Options) {
					*o = o.WithLogs(func(logs raft.LogStore) raft.LogStore { disk.LogStore = logs; return disk })
				})
				disk.takes.Store(int64(30 * time.Second))
				defer disk.takes.Store(0)
				e.network.isolate("c", false)
				eventually(t, "c has the snapshot", func() bool { return hasNode(c.View(), 3) })
				before := sent.Load()
				if needed {
					e.kill("b")
					if synctest.Sleep(12 * time.Second); leads(a) {
						t.Error("c keeps a leader in office that can commit nothing")
					}
					disk.takes.Store(0)
					synctest.Sleep(20 * time.Second)
					return
				}
				index := propose(t, a, register(9)).Index
				if synctest.Sleep(35 * time.Second); c.View().Index() < index || sent.Load() > before {
					t.Errorf("c has applied entry %d of %d, and was sent %d more snapshots", c.View().Index(), index, sent.Load()-before)
				}
			})
		})
	}
}

// Neither begins with a pre-vote, in which the voters would report their disks.
func TestAnEarlyElectionAndATransferExtendTheirTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		slow  string
		elect func(slowCluster)
	}{
		"an early election": {"c", func(c slowCluster) { c.kill("a") }},
		"a transfer":        {"abc", func(c slowCluster) { _, _ = c.replicas["a"].TransferLeadership(c.tb.Context(), "b") }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := newSlowCluster(t)
				synctest.Sleep(recordingTime)
				slow.slow(c.slow, 600*time.Millisecond)
				slow.waitApplied(propose(t, slow.replicas["a"], register(1)).Index)
				slow.waitWritten("c")
				term := slow.term("b")
				c.elect(slow)
				eventually(t, "b leads", func() bool { return leads(slow.replicas["b"]) })
				if slow.term("b") != term+1 {
					t.Errorf("%d elections", slow.term("b")-term)
				}
			})
		})
	}
}

func TestElectionsThatSucceedExtendNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		usual := c.replicas["a"].Raft().ReloadableConfig().ElectionTimeout
		for _, name := range []string{"b", "a", "c"} {
			c.transfer(name)
			if got := c.replicas[name].Raft().ReloadableConfig().ElectionTimeout; got != usual {
				t.Errorf("the election timeout of %s is %s", name, got)
			}
		}
	})
}

func TestARestoreReachesSlowFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks []*slowInstallation
		e := newEnsemble(t)
		a := e.start("a", defaultTimings)
		for _, name := range []string{"b", "c"} {
			disk := &slowInstallation{}
			disks = append(disks, disk)
			e.start(name, defaultTimings, func(o *cluster.Options) {
				*o = o.WithLogs(func(logs raft.LogStore) raft.LogStore { disk.LogStore = logs; return disk })
			})
		}
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		var saved bytes.Buffer
		if _, err := a.SaveSnapshot(t.Context(), &saved); err != nil {
			t.Fatal(err)
		}
		for _, disk := range disks {
			disk.takes.Store(int64(25 * time.Second)) // longer than a busy follower otherwise keeps its leader
			defer disk.takes.Store(0)
		}
		term := a.Raft().CurrentTerm()
		if _, err := a.RestoreSnapshot(t.Context(), &saved, false, keepNothing); err != nil || a.Raft().CurrentTerm() != term {
			t.Errorf("the restore ends with %v, after %d elections", err, a.Raft().CurrentTerm()-term)
		}
	})
}

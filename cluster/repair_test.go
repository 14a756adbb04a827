package cluster_test

import (
	"bytes"
	"fmt"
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
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// stopped is a replica of a test that has stopped, or could not start.
type stopped struct {
	name    string
	replica *cluster.Replica // nil if it could not start
	err     error
}

// awaitStop waits until a running replica fails, and shuts it down.
func (e *ensemble) awaitStop(name string) stopped {
	e.tb.Helper()
	replica := e.replicas[name]
	waitDone(e.tb, replica)
	e.kill(name)
	return stopped{name, replica, replica.Err()}
}

// startInVain starts a replica that is refused its files, at once or by the others.
func (e *ensemble) startInVain(name string, change ...func(*cluster.Options)) stopped {
	e.tb.Helper()
	if _, err := e.open(name, change...); err != nil {
		return stopped{name: name, err: err}
	}
	return e.awaitStop(name)
}

// repair does what a server does with a replica that has stopped.
func (e *ensemble) repair(s stopped, change ...func(*cluster.Options)) (folder string, err error) {
	e.tb.Helper()
	cause := cluster.RepairCause(s.err)
	if cause == nil {
		e.tb.Fatalf("%s has stopped with %v, which is no cause for a repair", s.name, s.err)
	}
	return cluster.Stopped{
		Options: e.options(s.name, change...), Schema: fsm.SchemaVersion, Cause: cause, Replica: s.replica, Logger: quiet(e.tb),
	}.Repair(e.tb.Context())
}

// wantRepaired repairs and starts a replica, and waits until it votes under a new id with node 1.
func (e *ensemble) wantRepaired(s stopped) (folder string) {
	e.tb.Helper()
	folder, err := e.repair(s)
	must.Succeed(e.tb, err)
	replica := e.start(s.name)
	eventually(e.tb, "three healthy voters", func() bool {
		status := replica.Status(e.tb.Context())
		return len(status.Members) == 3 && status.FailureTolerance == 1
	})
	if !hasNode(read(e.tb, replica), 1) {
		e.tb.Error("it lacks a change")
	}
	return folder
}

// wantNotRepaired fails unless a repair is refused for a reason, and moves nothing.
func (e *ensemble) wantNotRepaired(s stopped, reason string, change ...func(*cluster.Options)) {
	e.tb.Helper()
	before := setAside(e.tb, e.dirs[s.name])
	if _, err := e.repair(s, change...); !strings.Contains(fmt.Sprint(err), reason) || !slices.Equal(before, setAside(e.tb, e.dirs[s.name])) {
		e.tb.Errorf("the repair ends with %v, want %q", err, reason)
	}
}

func setAside(tb testing.TB, dir string) []string {
	tb.Helper()
	return must.Value(filepath.Glob(filepath.Join(dir, "set-aside-*")))
}

// newRepairable returns a cluster that a leads, and in which all have node 1.
func newRepairable(t *testing.T) *ensemble {
	t.Helper()
	e := newEnsemble(t)
	e.fencing = true
	e.form("a", "b", "c")
	e.transfer("a")
	e.waitApplied(propose(t, e.replicas["a"], register(1)).Index)
	return e
}

// withoutIdentity stops a replica, and returns it after a start without its identity.
func (e *ensemble) withoutIdentity(name string, change ...func(*cluster.Options)) stopped {
	e.tb.Helper()
	if e.replicas[name] != nil {
		e.kill(name)
	}
	must.Succeed(e.tb, os.WriteFile(filepath.Join(e.dirs[name], "identity.json"), []byte("garbage"), 0o600))
	return e.startInVain(name, change...)
}

func TestAReplicaRepairsItself(t *testing.T) {
	for name, harm := range map[string]func(*testing.T, *ensemble) stopped{
		"no file names its cluster": func(t *testing.T, e *ensemble) stopped {
			e.kill("c")
			without("raft.db")(t, e.dirs["c"])
			return e.withoutIdentity("c")
		},
		"its log is cut while it runs": func(t *testing.T, e *ensemble) stopped {
			must.Succeed(t, os.Truncate(filepath.Join(e.dirs["c"], "raft.db"), 100))
			return e.awaitStop("c")
		},
		"the leader's directory is deleted": func(t *testing.T, e *ensemble) stopped {
			must.Succeed(t, os.RemoveAll(e.dirs["a"]))
			return e.awaitStop("a")
		},
		"it has lost entries": func(t *testing.T, e *ensemble) stopped {
			image := e.liveImage("c")
			e.waitApplied(propose(t, e.replicas["a"], register(2)).Index)
			e.kill("c")
			e.dirs["c"] = image
			return e.startInVain("c")
		},
		"it is an image of an earlier start": func(_ *testing.T, e *ensemble) stopped {
			image := e.liveImage("c")
			for range 2 {
				e.kill("c")
				waitReady(e.tb, e.start("c"))
			}
			e.kill("c")
			e.dirs["c"] = image
			return e.startInVain("c")
		},
		"it is an image from before a removal": func(_ *testing.T, e *ensemble) stopped {
			image := e.liveImage("c")
			e.wantRepaired(e.withoutIdentity("b"))
			synctest.Sleep(recordingTime)
			e.kill("c")
			e.dirs["c"] = image
			c := e.start("c")
			if synctest.Sleep(1500 * time.Millisecond); c.Status(e.tb.Context()).QuorumLost {
				e.tb.Error("it takes the quorum for lost, and advises a recovery")
			}
			return e.awaitStop("c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newRepairable(t)
				e.wantRepaired(harm(t, e))
				for name, replica := range e.replicas {
					if alarm := replica.Alarm(); alarm != "" {
						t.Errorf("%s still says: %s", name, alarm)
					}
				}
			})
		})
	}
}

func TestAFollowerWithADroppedRestoreRepairsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := interruptRestore(t, "c", "")
		e.fencing = true
		e.kill("c")
		e.kill("b")
		e.start("b")
		waitReady(t, e.start("a"))
		for i := range 8 {
			propose(t, e.replicas["a"], register(10+i))
		}
		e.wantRepaired(e.startInVain("c"))
	})
}

func TestARepairStaysVisibleUntilItsFolderIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		old, log := e.replicas["c"].ReplicaID(), filepath.Join(e.dirs["c"], "raft.db")
		damaged := e.withoutIdentity("c")
		content := must.Value(os.ReadFile(log))
		folder, err := e.repair(damaged)
		must.Succeed(t, err)
		if !bytes.Equal(content, must.Value(os.ReadFile(filepath.Join(folder, "raft.db")))) {
			t.Error("the folder lacks the log as it was")
		}
		if record, _ := e.replicas["a"].View().Replica(old); !strings.Contains(record.Failure, "identity.json is damaged") {
			t.Errorf("the event says %q", record.Failure)
		}
		c := e.start("c")
		e.waitVoters("a", "b", "c")
		note := func() string {
			return fmt.Sprint(memberOf(t, e.replicas["a"].Status(t.Context()), c.ReplicaID()).Findings)
		}
		if !strings.Contains(note(), filepath.Base(folder)) || !strings.Contains(note(), "identity.json is damaged") {
			t.Errorf("the note is %q", note())
		}
		before := scrape.Collect(t, c.Collectors()...)
		must.Succeed(t, os.RemoveAll(folder))
		if synctest.Sleep(repairTime); note() != "[]" {
			t.Errorf("without the folder the note is %q", note())
		}
		scrape.WantFall(t, "slimcp_cluster_self_repairs", before, scrape.Collect(t, c.Collectors()...))
	})
}

func TestTheSuccessorOfAVoterDoesNotWaitToBeStable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stable = 40 * time.Second // The replacement itself takes two to five polls, of 2 s each.
		c := newSlowCluster(t, func(o *cluster.Options) { o.Peers.Autopilot.StabilizationTime = stable })
		synctest.Sleep(time.Minute) // A new leader promotes at once.
		began := time.Now()
		old := c.returnEmpty("c", defaultTimings)
		eventually(t, "the successor votes", func() bool {
			members := c.replicas["a"].Members()
			return !slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ReplicaID == old || !m.Voter })
		})
		if took := time.Since(began); took >= stable/2 {
			t.Errorf("it took %s", took)
		}
	})
}

package cluster_test

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// filesBelow returns the files and folders below a directory, by name.
func filesBelow(tb testing.TB, dir string) map[string]string {
	tb.Helper()
	files := map[string]string{}
	must.Succeed(tb, fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		content, _ := os.ReadFile(filepath.Join(dir, name)) // A folder has none.
		files[name] = string(content)
		return err
	}))
	return files
}

// replaceDir puts another directory in the place of a replica's, which keeps its files as under a mount. The
// result fails the test if anything there has changed since.
func (e *ensemble) replaceDir(name, other string) (wantUntouched func()) {
	e.tb.Helper()
	synctest.Wait()
	dir, before := e.dirs[name], filesBelow(e.tb, other)
	must.Succeed(e.tb, errors.Join(os.Rename(dir, dir+".covered"), os.Rename(other, dir)))
	return func() {
		e.tb.Helper()
		if after := filesBelow(e.tb, dir); !maps.Equal(before, after) {
			maps.DeleteFunc(after, func(file, content string) bool { old, ok := before[file]; return ok && old == content })
			e.tb.Errorf("the other directory has changed, in %d files", len(after))
		}
	}
}

// foreignDir returns the data directory of another cluster's replica c, with a snapshot if asked.
func foreignDir(t *testing.T, withSnapshot bool) string {
	t.Helper()
	e := newEnsemble(t)
	if e.form("c"); withSnapshot {
		snapshot(t, e.replicas["c"])
	}
	e.kill("c")
	return e.dirs["c"]
}

func TestAReplicaStopsWhenItsPathLeadsToAReplicasFiles(t *testing.T) {
	for name, other := range map[string]func(*testing.T, *ensemble) string{
		"another cluster's": func(t *testing.T, _ *ensemble) string { return foreignDir(t, true) },
		"another member's":  func(_ *testing.T, e *ensemble) string { return e.liveImage("b") },
		"a copy of its own": func(_ *testing.T, e *ensemble) string { return e.liveImage("c") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newRepairable(t)
				synctest.Sleep(recordingTime) // A copy that lacks the last commit index counts as an older one.
				files := other(t, e)
				e.kill("b") // It needs no leader for that.
				wantUntouched := e.replaceDir("c", files)
				if stopped := e.awaitStop("c"); !errors.Is(stopped.err, cluster.ErrDirReplaced) || !errors.Is(stopped.err, cluster.ErrStoreFailed) ||
					cluster.RepairCause(stopped.err) != nil {
					t.Errorf("it stops with %v", stopped.err)
				}
				wantUntouched()
			})
		})
	}
}

func TestNothingOfAReplicaReachesADirectoryThatHasReplacedItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		c := e.replicas["c"]
		must.Succeed(t, c.CheckMayWrite(filepath.Join(e.dirs["c"], "saved")))
		wantUntouched := e.replaceDir("c", e.liveImage("b"))
		if err := c.Snapshot(t.Context()); err == nil {
			t.Error("it has written a snapshot")
		}
		c.Fence("a test says so")
		if err := c.CheckMayWrite(filepath.Join(e.dirs["c"], "saved")); !errors.Is(err, cluster.ErrDirReplaced) {
			t.Errorf("a scheduled snapshot gets %v", err)
		}
		must.Succeed(t, c.CheckMayWrite(e.dirs["c"]+"-saved"))
		synctest.Sleep(time.Minute)
		wantUntouched()
	})
}

func TestAWaitingReplicaLeavesALateVolumeAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		e.killAll()
		e.start("a")
		volume := e.dirs["c"]
		delete(e.dirs, "c")
		e.start("c", func(o *cluster.Options) { o.Peers.Join = []string{"a:1"} })
		synctest.Sleep(8 * time.Second)
		wantUntouched := e.replaceDir("c", volume)
		e.awaitStop("c")
		wantUntouched()
		if !hasNode(read(t, e.start("c")), 1) {
			t.Error("it lacks a change")
		}
	})
}

// No replica has a join list, so only the members can tell the next start where its cluster is.
func TestAReplicaThatCannotNoteItsRepairIsInvitedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		wantUntouched := e.replaceDir("c", t.TempDir())
		if folder, err := e.repair(e.awaitStop("c")); folder != "" || err != nil {
			t.Fatalf("the repair ends with %q, %v", folder, err)
		}
		wantUntouched()
		e.start("c")
		eventually(t, "three healthy voters", func() bool { return e.replicas["c"].Status(t.Context()).FailureTolerance == 1 })
	})
}

func TestAnInvitationOutlastsASecondFailure(t *testing.T) {
	for name, fail := range map[string]func(*testing.T, *ensemble){
		"a kill before the second question": func(*testing.T, *ensemble) {},
		"a lost disk after the removal": func(t *testing.T, e *ensemble) {
			a, old := e.replicas["a"], e.replicas["a"].Members()[2].ReplicaID
			e.start("c").SetDraining() // It gets no vote.
			eventually(t, "the old id is barred", func() bool { return a.View().ReplicaRemoved(old) })
			e.kill("c")
			delete(e.dirs, "c")
		},
		"a kill in the join": func(t *testing.T, e *ensemble) {
			e.network.isolate("c", true)
			e.start("c")
			e.kill("c")
			e.network.isolate("c", false)
			rewriteIdentity(t, e.dirs["c"], func(identity map[string]any) { identity["joining_cluster_id"] = e.replicas["a"].ClusterID() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newRepairable(t)
				must.Succeed(t, os.RemoveAll(e.dirs["c"]))
				e.awaitStop("c")
				fail(t, e)
				c := e.start("c")
				eventually(t, "three healthy voters", func() bool { return c.Status(t.Context()).FailureTolerance == 1 })
			})
		})
	}
}

// c still dials b's address, and there meets the copy, which nobody else has stopped yet.
func TestACopyOnAnotherMembersMachineDoesNotStopTheOriginal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		e.kill("b")
		e.dirs["b"] = e.liveImage("c")
		e.network.separate("b", []string{"a"}, true)
		e.start("b", func(o *cluster.Options) {
			o.Peers.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		})
		if synctest.Sleep(20 * time.Second); e.replicas["c"].Err() != nil {
			t.Errorf("the original stops with %v", e.replicas["c"].Err())
		}
	})
}

func TestOnlyTheSuccessorOfARepairedReplicaIsInvited(t *testing.T) {
	for name, isRepaired := range map[string]bool{"c": false, "other": true} {
		synctest.Test(t, func(t *testing.T) {
			e := newRepairable(t)
			if e.kill("c"); isRepaired {
				must.Value(e.repair(e.withoutIdentity("c")))
			}
			delete(e.dirs, "c")
			empty := e.start("c", func(o *cluster.Options) { o.Name = name })
			if synctest.Sleep(30 * time.Second); len(empty.Members()) > 0 {
				t.Errorf("%s has joined", name)
			}
		})
	}
}

func TestAReplicaWhoseFilesAreDeletedAndReplacedWaitsForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		other, c := e.liveImage("b"), e.replicas["c"]
		e.kill("b")
		wantUntouched := e.replaceDir("c", other)
		must.Succeed(t, os.RemoveAll(e.dirs["c"]+".covered"))
		if synctest.Sleep(time.Minute); c.Err() != nil {
			t.Fatalf("without a leader it stops with %v", c.Err())
		}
		e.start("b")
		if _, err := e.repair(e.awaitStop("c")); !errors.Is(err, cluster.ErrDirReplaced) {
			t.Errorf("the repair ends with %v", err)
		}
		wantUntouched()
	})
}

// The copies would form a majority without a change that was acknowledged.
func TestAMajorityDoesNotStopForOlderCopiesOfItsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		e.kill("c")
		images := map[string]string{"a": e.liveImage("a"), "b": e.liveImage("b")}
		e.waitApplied(propose(t, e.replicas["a"], register(2)).Index)
		for name, image := range images {
			e.replaceDir(name, image)
		}
		if synctest.Sleep(time.Minute); e.replicas["a"].Err() != nil || e.replicas["b"].Err() != nil {
			t.Errorf("they stop with %v and %v", e.replicas["a"].Err(), e.replicas["b"].Err())
		}
	})
}

func TestFilesThatAreBackBeforeTheRepairStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		e.replaceDir("c", t.TempDir())
		stopped := e.awaitStop("c")
		must.Succeed(t, errors.Join(os.Remove(e.dirs["c"]), os.Rename(e.dirs["c"]+".covered", e.dirs["c"])))
		e.wantNotRepaired(stopped, "its log is back")
		if id := e.start("c").ReplicaID(); id != stopped.replica.ReplicaID() {
			t.Errorf("it starts as %s", id)
		}
		eventually(t, "three healthy voters", func() bool { return e.replicas["a"].Status(t.Context()).FailureTolerance == 1 })
	})
}

func TestAVolumeThatIsMountedDuringARepairStaysAsItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		volume := e.liveImage("c")
		e.kill("b")
		damaged, ended := e.withoutIdentity("c"), make(chan error)
		go func() {
			_, err := e.repair(damaged)
			ended <- err
		}()
		wantUntouched := e.replaceDir("c", volume)
		e.start("b")
		if err := <-ended; !errors.Is(err, cluster.ErrDirReplaced) {
			t.Errorf("the repair ends with %v", err)
		}
		wantUntouched()
	})
}

func TestFilesOfAnotherClusterAreNeverSetAside(t *testing.T) {
	for name, c := range map[string]struct {
		copied                string
		hasSnapshot, losesLog bool
		reason                string
	}{
		"a log":                          {copied: "raft.db", reason: "its files are of cluster"},
		"a snapshot, beside its own log": {copied: "snapshots", hasSnapshot: true, reason: "some of its files are of cluster"},
		"a snapshot, without a log":      {copied: "snapshots", hasSnapshot: true, losesLog: true, reason: "its files are of cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				foreign, e := foreignDir(t, c.hasSnapshot), newRepairable(t)
				e.kill("c")
				without(c.copied)(t, e.dirs["c"])
				must.Succeed(t, os.Rename(filepath.Join(foreign, c.copied), filepath.Join(e.dirs["c"], c.copied)))
				if c.losesLog {
					without("raft.db")(t, e.dirs["c"])
				}
				e.wantNotRepaired(e.withoutIdentity("c"), c.reason)
			})
		})
	}
}

func TestFilesThatWereCopiedOverARunningReplicasAreNotSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		other := e.liveImage("b")
		for _, name := range []string{"raft.db", "identity.json"} {
			must.Succeed(t, os.Rename(filepath.Join(other, name), filepath.Join(e.dirs["c"], name)))
		}
		e.wantNotRepaired(e.awaitStop("c"), cluster.ErrDirReplaced.Error())
	})
}

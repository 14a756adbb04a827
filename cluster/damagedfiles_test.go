package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// repairTime is long enough for a running replica to notice what has happened to its files.
const repairTime = 5 * time.Second

// flipAfter flips the lowest bit of the byte that follows the first match of a pattern in a file.
func flipAfter(t *testing.T, path, pattern string) {
	t.Helper()
	content, err := os.ReadFile(path)
	must.Succeed(t, err)
	match := regexp.MustCompile(pattern).FindIndex(content)
	if match == nil {
		t.Fatalf("%s lacks %s: %s", path, pattern, content)
	}
	content[match[1]] ^= 1
	must.Succeed(t, os.WriteFile(path, content, 0o600))
}

// restoreOwnState saves the state and restores it, so that the log does not lead up to the newest snapshot.
func restoreOwnState(t *testing.T, leader *cluster.Replica) {
	t.Helper()
	var saved bytes.Buffer
	_, err := leader.SaveSnapshot(t.Context(), &saved)
	must.Succeed(t, err)
	_, err = leader.RestoreSnapshot(t.Context(), &saved, false, keepNothing)
	must.Succeed(t, err)
}

func newestSnapshot(t *testing.T, dir string) string {
	t.Helper()
	dirs := snapshotDirs(t, dir)
	return dirs[len(dirs)-1]
}

// snapshotDamages are the ways in which a snapshot's folder can be damaged.
var snapshotDamages = map[string]func(t *testing.T, snapshot string){
	"state":             damage,
	"no state":          without("state.bin"),
	"no metadata":       without("meta.json"),
	"index":             inMeta(`"Index":`),
	"term":              inMeta(`"Term":`),
	"size":              inMeta(`"Size":`),
	"key of the id":     inMeta(`"I`),
	"member's id":       inMeta(`"Suffrage":0,"ID":"`),
	"member's vote":     inMeta(`"Suffrage":`),
	"member's address":  inMeta(`"Address":"`),
	"index of members":  inMeta(`"ConfigurationIndex":`),
	"key of the member": inMeta(`"Server`),
}

// without returns a function that deletes a file or a folder in a directory.
func without(name string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		t.Helper()
		must.Succeed(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

// flipped returns a function that calls flipAfter for a file in a directory. The name may be a pattern.
func flipped(name, pattern string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		t.Helper()
		paths, err := filepath.Glob(filepath.Join(dir, name))
		must.Succeed(t, err)
		flipAfter(t, paths[0], pattern)
		must.Succeed(t, os.Chtimes(paths[0], time.Now(), time.Now())) // The real clock may not have ticked since the file was written.
	}
}

func inMeta(pattern string) func(*testing.T, string) { return flipped("meta.json", pattern) }

func TestADamagedSnapshotThatTheLogCannotReplaceStopsTheStart(t *testing.T) {
	for name, spoil := range snapshotDamages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options := cluster.Options{DataDir: t.TempDir()}
				replica := start(t, options)
				snapshot(t, replica)
				restoreOwnState(t, replica)
				propose(t, replica, register(1))
				stop(t, replica)
				spoil(t, newestSnapshot(t, options.DataDir))
				before := contentOf(t, options.DataDir+"/snapshots")
				wantRefused(t, options, newestSnapshot(t, options.DataDir)+" is damaged")
				if after := contentOf(t, options.DataDir+"/snapshots"); len(after) != len(before) {
					t.Error("the start has deleted a snapshot")
				}
			})
		})
	}
}

func TestADamagedSnapshotIsReplacedFromTheLog(t *testing.T) {
	for name, spoil := range snapshotDamages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options := cluster.Options{DataDir: t.TempDir()}
				replica := start(t, options)
				propose(t, replica, register(1))
				snapshot(t, replica)
				for i := 2; i <= 12; i++ {
					propose(t, replica, register(i))
				}
				stop(t, replica)
				damaged := newestSnapshot(t, options.DataDir)
				spoil(t, damaged)
				replica = start(t, options)
				synctest.Sleep(repairTime)
				if left := snapshotDirs(t, options.DataDir); replica.View().NodeCount() != 12 || len(left) != 1 || left[0] == damaged {
					t.Errorf("%d nodes, and the snapshots %v", replica.View().NodeCount(), left)
				}
			})
		})
	}
}

func TestASnapshotOfAnOlderVersionGetsAChecksum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir()}
		replica := start(t, options)
		restoreOwnState(t, replica)
		stop(t, replica)
		must.Succeed(t, os.RemoveAll(newestSnapshot(t, options.DataDir)+"/meta.sum"))
		stop(t, start(t, options))
		snapshotDamages["member's id"](t, newestSnapshot(t, options.DataDir))
		wantRefused(t, options, "is damaged")
	})
}

// The leader's only snapshot is damaged without a trace in the file's time, as by a bad sector.
func TestALeaderReplacesADamagedSnapshotForANewcomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a")
		a := e.replicas["a"]
		restoreOwnState(t, a)
		propose(t, a, register(1))
		rot(t, newestSnapshot(t, e.dirs["a"]))
		b := e.start("b")
		e.join("b", "a")
		eventually(t, "b has the state", func() bool { return hasNode(b.View(), 1) })
	})
}

// rot damages a snapshot's state, and keeps the time of the file.
func rot(t *testing.T, snapshot string) {
	t.Helper()
	info, err := os.Stat(snapshot + "/state.bin")
	must.Succeed(t, err)
	damage(t, snapshot)
	must.Succeed(t, os.Chtimes(snapshot+"/state.bin", info.ModTime(), info.ModTime()))
}

func TestARottenSnapshotIsReplacedWithinAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir(), Timings: cluster.Timings{Heartbeat: 10 * time.Second, Election: 10 * time.Second, LeaderLease: 10 * time.Second}}
		replica := start(t, options)
		restoreOwnState(t, replica)
		rot(t, newestSnapshot(t, options.DataDir))
		synctest.Sleep(time.Hour + repairTime)
		stop(t, replica)
		start(t, options)
	})
}

// All replicas lose the same file while they run, and are then restarted.
func TestARunningReplicaWritesItsFilesAgain(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, string){
		"snapshots":           without("snapshots"),
		"identity":            without("identity.json"),
		"keys":                without("membership.json"),
		"committed":           without("committed"),
		"lock":                without("lock"),
		"a bit of identity":   flipped("identity.json", `"replica_id": ".-`),
		"a bit of keys":       flipped("membership.json", `"newest": ?`),
		"a bit of a snapshot": flipped("snapshots/*/meta.json", `"Suffrage":0,"ID":"`),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, names := newEnsemble(t), []string{"a", "b", "c"}
				e.form(names...)
				restoreOwnState(t, e.replicas[e.leader()])
				e.waitApplied(propose(t, e.replicas["a"], register(1)).Index)
				synctest.Sleep(recordingTime)
				for _, name := range names {
					spoil(t, e.dirs[name])
				}
				synctest.Sleep(repairTime)
				for _, name := range names {
					for _, file := range []string{"snapshots", "identity.json", "membership.json", "committed", "lock"} {
						if info, err := os.Stat(filepath.Join(e.dirs[name], file)); err != nil || info.Size() == 0 || info.Mode().Perm()&0o077 != 0 {
							t.Errorf("%s of %s: %v, %v", file, name, info, err)
						}
					}
					id := e.replicas[name].ReplicaID()
					e.kill(name)
					if replica := e.start(name); !hasNode(read(t, replica), 1) || replica.ReplicaID() != id {
						t.Errorf("%s returns as %s with %v", id, replica.ReplicaID(), nodeIDs(replica.View()))
					}
				}
			})
		})
	}
}

func TestASnapshotThatCannotBeReplacedIsInTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir()}
		replica, snapshots := start(t, options), filepath.Join(options.DataDir, "snapshots")
		restoreOwnState(t, replica)
		noted := func() bool { return strings.Contains(fmt.Sprint(ownStatus(t, replica).Findings), "damaged snapshot") }
		must.Succeed(t, errors.Join(os.RemoveAll(snapshots), os.WriteFile(snapshots, nil, 0o600)))
		if synctest.Sleep(repairTime); !noted() {
			t.Error("the status has no note")
		}
		must.Succeed(t, os.Remove(snapshots))
		if synctest.Sleep(repairTime); noted() {
			t.Error("the note stays")
		}
	})
}

func TestAFlippedBitOfTheIdentityIsRefused(t *testing.T) {
	for _, field := range []string{`"replica_id": "cp-`, `"cluster_id": "`, `"boots": `, `"cluster_i`} {
		synctest.Test(t, func(t *testing.T) {
			options, _ := usedDir(t)
			flipAfter(t, filepath.Join(options.DataDir, "identity.json"), field)
			wantRefused(t, options, "identity.json is damaged")
		})
	}
}

func TestMembershipKeysAreRebuiltFromTheLog(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, string){
		"deleted":       without("membership.json"),
		"a flipped bit": flipped("membership.json", `"keys": ?\{\s*"\d+": ?"[^B-Y]*`),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				e.form("a", "b", "c")
				e.waitKeys()
				e.kill("c")
				spoil(t, e.dirs["c"])
				waitReady(t, e.start("c"))
			})
		})
	}
}

func TestALostLogBesideASnapshotIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := cluster.Options{DataDir: t.TempDir()}
		replica := start(t, options)
		snapshot(t, replica)
		stop(t, replica)
		must.Succeed(t, os.Remove(filepath.Join(options.DataDir, "raft.db")))
		wantRefused(t, options, "has lost its raft.db")
	})
}

// Nothing is acknowledged into a file that the next start would not find. The replicas keep running, so
// that their state can be saved, and go on when the file is back.
func TestAMajorityWhoseLogsAreGoneAcknowledgesNothing(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		t.Run(fmt.Sprintf("replaced %t", replaced), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				e.form("a", "b", "c")
				e.transfer("a")
				logOf := func(name string) string { return filepath.Join(e.dirs[name], "raft.db") }
				for _, name := range []string{"a", "b"} {
					must.Succeed(t, os.Rename(logOf(name), logOf(name)+".moved"))
					if replaced {
						content, err := os.ReadFile(logOf(name) + ".moved")
						must.Succeed(t, errors.Join(err, os.WriteFile(logOf(name), content, 0o600)))
					}
				}
				for _, name := range []string{"a", "c"} {
					if _, err := e.replicas[name].Propose(t.Context(), register(1)); err == nil {
						t.Errorf("%s has acknowledged a change", name)
					}
					synctest.Sleep(repairTime)
				}
				for _, name := range []string{"a", "b"} {
					problem := memberOf(t, e.replicas["c"].Status(t.Context()), e.replicas[name].ReplicaID()).Problem
					if !strings.Contains(problem, "raft.db was deleted or replaced") || e.replicas[name].Err() != nil {
						t.Errorf("the status says %q of %s, which has ended with %v", problem, name, e.replicas[name].Err())
					}
				}
				must.Succeed(t, errors.Join(os.Rename(logOf("a")+".moved", logOf("a")), os.Rename(logOf("b")+".moved", logOf("b"))))
				propose(t, e.replicas["c"], register(2))
				eventually(t, "all are healthy", func() bool { return e.replicas["c"].Status(t.Context()).FailureTolerance == 1 })
			})
		})
	}
}

func TestALogThatIsDamagedUnderARunningReplicaStopsIt(t *testing.T) {
	for name, spoil := range map[string]func(file *os.File, older []byte) error{
		"emptied":       func(file *os.File, _ []byte) error { return file.Truncate(0) },
		"cut":           func(file *os.File, _ []byte) error { return file.Truncate(2 * int64(os.Getpagesize())) },
		"an older copy": func(file *os.File, older []byte) error { return writeAt(file, older, 0) },
		"a meta page":   func(file *os.File, _ []byte) error { return writeAt(file, make([]byte, 100), 0) },
		"all other data": func(file *os.File, older []byte) error {
			return writeAt(file, make([]byte, 4*len(older)), 2*os.Getpagesize())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options := cluster.Options{DataDir: t.TempDir()}
				replica, path := start(t, options), filepath.Join(options.DataDir, "raft.db")
				synctest.Wait()
				older, err := os.ReadFile(path)
				must.Succeed(t, err)
				propose(t, replica, register(1))
				file, err := os.OpenFile(path, os.O_WRONLY, 0)
				must.Succeed(t, err)
				must.Succeed(t, errors.Join(spoil(file, older), file.Close()))
				if _, err := replica.Propose(t.Context(), register(2)); err == nil {
					t.Error("it has acknowledged a change")
				}
				waitDone(t, replica)
				if text := fmt.Sprint(replica.Err()); !errors.Is(replica.Err(), cluster.ErrStoreFailed) || !strings.Contains(text, path+" is damaged") || cluster.RepairCause(replica.Err()) == nil {
					t.Errorf("it stops with %v", replica.Err())
				}
			})
		})
	}
}

func writeAt(file *os.File, content []byte, offset int) error {
	_, err := file.WriteAt(content, int64(offset))
	return err
}

// c is down, so a can commit nothing until b has its snapshot.
func TestALeaderReplacesADamagedSnapshotForTheFollowerThatItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var cutOff atomic.Bool
		e.start("a", losing(func(to string, request any) bool {
			return cutOff.Load() && strings.HasPrefix(to, "b-") && !isHeartbeat(request)
		}, losesNothing))
		e.start("b", patient)
		e.start("c", patient)
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		a := e.replicas["a"]
		cutOff.Store(true)
		restoreOwnState(t, a)
		propose(t, a, register(1))
		e.kill("c")
		rot(t, newestSnapshot(t, e.dirs["a"]))
		cutOff.Store(false)
		if synctest.Sleep(20 * time.Second); !hasNode(e.replicas["b"].View(), 1) {
			t.Errorf("b is not fed, and a is %v: %v", a.Raft().State(), a.Err())
		}
	})
}

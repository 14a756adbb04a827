package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// open opens a directory until the test ends. judged counts the verdicts.
func open(t *testing.T, path string) (dir *Dir, judged *int, err error) {
	t.Helper()
	judged = new(0)
	dir, err = Open(Options{Path: path, Name: "a", OnCorruptionChange: func() { *judged++ }, Logger: hclog.NewNullLogger(), RaftLogger: hclog.NewNullLogger()})
	if err == nil {
		t.Cleanup(func() { _ = dir.Close() })
	}
	return dir, judged, err
}

// filled returns an open directory whose log has so many entries.
func filled(t *testing.T, path string, entries uint64) (*Dir, *int) {
	t.Helper()
	dir, judged, err := open(t, path)
	must.Succeed(t, err)
	for index := range entries {
		must.Succeed(t, errors.Join(dir.Log.Stable.SetUint64(keyCurrentTerm, 1), dir.Log.Logs.StoreLog(&raft.Log{Index: index + 1, Term: 1})))
	}
	return dir, judged
}

// The first reason of a verdict counts, a fence says more than a state that differs, and a
// restart changes neither.
func TestVerdictsStay(t *testing.T) {
	type step struct {
		give   func(*Dir, string)
		reason string
	}
	fence, distrust := (*Dir).Fence, (*Dir).MarkCorrupt
	for name, c := range map[string]struct {
		steps              []step
		fenced, corruption string
		judged             int
	}{
		"none":                    {},
		"fenced twice":            {[]step{{fence, "1"}, {fence, "2"}}, "1", "1", 1},
		"distrusted twice":        {[]step{{distrust, "1"}, {distrust, "2"}}, "", "1", 1},
		"distrusted, then fenced": {[]step{{distrust, "1"}, {fence, "2"}}, "2", "2", 2},
		"fenced, then distrusted": {[]step{{fence, "1"}, {distrust, "2"}}, "1", "1", 1},
	} {
		path := t.TempDir()
		dir, judged := filled(t, path, 1)
		for _, step := range c.steps {
			step.give(dir, step.reason)
		}
		if *judged != c.judged {
			t.Errorf("%s: %d verdicts were announced", name, *judged)
		}
		must.Succeed(t, dir.Close())
		again, _ := filled(t, path, 0)
		for when, d := range map[string]*Dir{"before": dir, "after": again} {
			if d.FenceReason() != c.fenced || d.CorruptionReason() != c.corruption {
				t.Errorf("%s, %s a restart: fenced %q, corruption %q", name, when, d.FenceReason(), d.CorruptionReason())
			}
		}
	}
}

// The gate heeds a fence at once. An operator, who may restart the replica, is shown it
// when it is on the disk.
func TestAVerdictIsShownWhenItIsKept(t *testing.T) {
	d := &Dir{}
	d.fenced.set("why", func(content []byte) {
		if string(content) != "why\n" || d.FenceReason() != "why" || d.CorruptionReason() != "" {
			t.Errorf("while %q is written: fenced %q, corruption %q", content, d.FenceReason(), d.CorruptionReason())
		}
	})
	if d.CorruptionReason() != "why" {
		t.Errorf("afterwards: %q", d.CorruptionReason())
	}
}

func TestAnEmptyMarkerCounts(t *testing.T) {
	for _, name := range []string{fencedFile, distrustedFile} {
		path := t.TempDir()
		must.Succeed(t, os.WriteFile(filepath.Join(path, name), nil, 0o600))
		if dir, _ := filled(t, path, 0); dir.CorruptionReason() == "" {
			t.Errorf("%s says nothing", name)
		}
	}
}

func TestAnIdentityKeepsItsCluster(t *testing.T) {
	path := t.TempDir()
	dir, _ := filled(t, path, 1)
	must.Succeed(t, dir.SetJoiningClusterID("x"))
	if err := dir.AdoptClusterID("y"); !errors.Is(err, errs.ErrWrongCluster) || dir.OwnOrJoiningClusterID() != "x" || dir.ClusterID() != "" {
		t.Errorf("another state while it joins: %v, cluster %q", err, dir.OwnOrJoiningClusterID())
	}
	must.Succeed(t, dir.AdoptClusterID("x"))
	must.Succeed(t, dir.Close())
	again, _ := filled(t, path, 0)
	if again.ReplicaID() != dir.ReplicaID() || again.BootCount() != 2 || again.ClusterID() != "x" || again.JoiningClusterID() != "" {
		t.Errorf("after a restart: %+v", again.get())
	}
	if err := again.AdoptClusterID("y"); !errors.Is(err, errs.ErrWrongCluster) {
		t.Errorf("another state later: %v", err)
	}
}

// A log that ends before what was committed is refused, until an operator accepts it.
func TestCommittedEntriesAreGivenUpOnlyByARecovery(t *testing.T) {
	path := t.TempDir()
	dir, _ := filled(t, path, 5)
	dir.RecordApplied(4, 1)
	must.Succeed(t, dir.ProtectCommitted(dir.Log.Logs).DeleteRange(5, 5))
	if err := dir.ProtectCommitted(dir.Log.Logs).DeleteRange(4, 4); !errors.Is(err, ErrDropsCommitted) || dir.FenceReason() == "" {
		t.Errorf("cutting off a committed entry: %v, fenced %q", err, dir.FenceReason())
	}
	if _, err := LockStopped(path); !errors.Is(err, raftlog.ErrOpen) {
		t.Errorf("taken while it is open: %v", err)
	}
	must.Succeed(t, errors.Join(dir.Log.Logs.DeleteRange(4, 4), dir.Close()))
	if _, _, err := open(t, path); !errors.Is(err, raftlog.ErrFailed) {
		t.Errorf("a log that has lost it: %v", err)
	}
	stopped, err := LockStopped(path)
	must.Succeed(t, err)
	must.Succeed(t, errors.Join(recoverAt(stopped, 3), stopped.Release()))
	if again, _ := filled(t, path, 0); again.StartIndex != 3 || again.LastCommitted().Index != 3 || again.FenceReason() != "" {
		t.Errorf("accepted: the log ends at %d, committed is %d, fenced %q", again.StartIndex, again.LastCommitted().Index, again.FenceReason())
	}
}

// Without a path nothing is written, not in the working directory either.
func TestMemoryLeavesNoFile(t *testing.T) {
	t.Chdir(t.TempDir())
	dir, _ := filled(t, "", 1)
	dir.MarkCorrupt("1")
	dir.Fence("2")
	must.Succeed(t, errors.Join(dir.AdoptClusterID("x"), dir.RecordRemoval("3"), dir.BeginRestore(1, 1), dir.TrialWrite()))
	_, err := dir.NewStagedFile()
	must.Succeed(t, err)
	if entries, err := os.ReadDir("."); err != nil || len(entries) > 0 {
		t.Errorf("files: %v, %v", entries, err)
	}
}

// A verdict that cannot be read is not the same as none.
func TestAnUnreadableMarkerStopsTheStart(t *testing.T) {
	for _, name := range []string{fencedFile, distrustedFile} {
		path := t.TempDir()
		must.Succeed(t, os.Mkdir(filepath.Join(path, name), 0o700))
		if _, _, err := open(t, path); !errors.Is(err, raftlog.ErrOpen) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A change that did not reach the disk is not seen, and is written by the next try.
func TestAnIdentityChangesOnlyOnTheDisk(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 0)
	path, identity := dir.root.String(), dir.Identity
	must.Succeed(t, os.Rename(path, path+".moved"))
	if err := identity.AdoptClusterID("x"); !errors.Is(err, raftlog.ErrFailed) || identity.ClusterID() != "" {
		t.Errorf("without a disk: %v, cluster %q", err, identity.ClusterID())
	}
	must.Succeed(t, os.Rename(path+".moved", path))
	must.Succeed(t, identity.AdoptClusterID("x"))
	if again, err := loadIdentity(dirPath(path)); err != nil || again.ClusterID != "x" {
		t.Errorf("the next try is not on the disk: %v", err)
	}
}

func TestARecoveryMendsTheCommittedIndex(t *testing.T) {
	path := t.TempDir()
	dir, _ := filled(t, path, 3)
	must.Succeed(t, errors.Join(dir.Close(), os.WriteFile(filepath.Join(path, committedFile), []byte("damaged"), 0o600)))
	stopped, err := LockStopped(path)
	must.Succeed(t, err)
	must.Succeed(t, errors.Join(recoverAt(stopped, 3), stopped.Release()))
	if again, _ := filled(t, path, 0); again.LastCommitted().Index != 3 {
		t.Errorf("committed is %d", again.LastCommitted().Index)
	}
}

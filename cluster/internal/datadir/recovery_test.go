package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// writeSnapshot writes a snapshot with the given content.
func writeSnapshot(store raft.SnapshotStore, at Position, content string) error {
	_, transport := raft.NewInmemTransport("a")
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	sink, err := store.Create(raft.SnapshotVersionMax, at.Index, at.Term, members, 1, transport)
	if err != nil {
		return err
	}
	_, err = sink.Write([]byte(content))
	return errors.Join(err, sink.Close())
}

func recoverAt(stopped *Stopped, index uint64) error {
	return stopped.Rewrite(index, hclog.NewNullLogger(), func(_ raft.LogStore, _ raft.StableStore, snapshots raft.SnapshotStore) error {
		return writeSnapshot(snapshots, Position{Index: index, Term: 1}, "recovered")
	})
}

// The directory is fenced, has five entries, and a snapshot at the recovery's index whose clock was ahead.
func TestAnInterruptedRecoveryTakesEffectWhollyOrNotAtAll(t *testing.T) {
	for name, c := range map[string]struct {
		hasSnapshot, olderVersionRuns, recovered bool
	}{
		"before its snapshot":                  {},
		"after its snapshot":                   {hasSnapshot: true, recovered: true},
		"and an older version has used it too": {hasSnapshot: true, olderVersionRuns: true},
	} {
		t.Run(name, func(t *testing.T) {
			path, crashed := t.TempDir(), filepath.Join(t.TempDir(), "crashed")
			dir, _ := filled(t, path, 5)
			dir.Fence("a reason")
			must.Succeed(t, errors.Join(writeSnapshot(dir.Snapshots, Position{Index: 3, Term: 1}, "old"), dir.Close()))
			moveToTheFuture(t, dir.snapshots.folders)
			stopped, err := LockStopped(path)
			must.Succeed(t, err)
			must.Succeed(t, stopped.Rewrite(3, hclog.NewNullLogger(), func(logs raft.LogStore, _ raft.StableStore, snapshots raft.SnapshotStore) error {
				if c.hasSnapshot {
					must.Succeed(t, errors.Join(writeSnapshot(snapshots, Position{Index: 3, Term: 1}, "recovered"), logs.DeleteRange(1, 3)))
				}
				if c.olderVersionRuns {
					must.Succeed(t, logs.StoreLog(&raft.Log{Index: 6, Term: 1}))
				}
				return os.CopyFS(crashed, os.DirFS(path))
			}))
			must.Succeed(t, stopped.Release())

			again, _ := filled(t, crashed, 0)
			snapshots, err := again.Snapshots.List()
			must.Succeed(t, err)
			_, hasEntry := again.TermAt(1)
			isRecovered := snapshots[0].Size == int64(len("recovered"))
			if isRecovered != c.recovered || hasEntry == c.recovered || (again.FenceReason() == "") != c.recovered || again.root.exists(recoveryFile) {
				t.Errorf("recovered state: %t, old log: %t, fenced: %q", isRecovered, hasEntry, again.FenceReason())
			}
		})
	}
}

// moveToTheFuture gives the only snapshot the name that a clock in the year 2286 would have given it.
func moveToTheFuture(t *testing.T, folders snapshotFolders) {
	t.Helper()
	names, err := folders.root.snapshotNames()
	must.Succeed(t, err)
	old, id := names[0].id, "1-3-9999999999999"
	meta, err := os.ReadFile(folders.path(old, metaFile))
	must.Succeed(t, err)
	must.Succeed(t, os.WriteFile(folders.path(old, metaFile), bytes.Replace(meta, []byte(old), []byte(id), 1), 0o600))
	must.Succeed(t, os.Rename(folders.path(old), folders.path(id)))
}

func TestEachRecoveryHasItsOwnCopy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	dir, _ := filled(t, path, 1)
	must.Succeed(t, errors.Join(dir.Close(), os.MkdirAll(path+".before-recovery.tmp/left/by/a/crash", 0o700)))
	stopped, err := LockStopped(path)
	must.Succeed(t, err)
	defer func() { must.Succeed(t, stopped.Release()) }()
	for _, want := range []string{path + ".copy", path + ".copy-2"} {
		if got, err := stopped.Copy(path + ".copy"); err != nil || got != want || !dirPath(got).exists(identityFile) || dirPath(got).exists("left") {
			t.Errorf("the copy is %s, want %s: %v", got, want, err)
		}
	}
}

// An older version has ignored the record of an interrupted recovery, has taken changes, and has recovered again.
func TestALaterRecoveryOfAnOlderVersionStays(t *testing.T) {
	dir := withSnapshots(t, 5, 9)
	must.Succeed(t, errors.Join(dir.root.writeChecked(recoveryFile, pendingRecovery{Index: 5, LogEnd: 5}), dir.Log.Logs.DeleteRange(1, 5), dir.Close()))
	if again, _ := filled(t, dir.root.String(), 0); again.NewestSnapshot().Index != 9 {
		t.Errorf("the newest snapshot is at %v", again.NewestSnapshot())
	}
}

// The stored term is damaged: it is below that of the snapshot.
func TestARecoveryIsFinishedAfterItHasDeletedTheLog(t *testing.T) {
	dir := withSnapshots(t)
	must.Succeed(t, writeSnapshot(dir.Snapshots, Position{Index: 5, Term: 2}, "recovered"))
	dir.Fence("a reason")
	must.Succeed(t, errors.Join(dir.root.writeChecked(recoveryFile, pendingRecovery{Index: 5, LogEnd: 5}), dir.Log.Logs.DeleteRange(1, 5)))
	must.Succeed(t, dir.Close())
	if again, _ := filled(t, dir.root.String(), 0); again.FenceReason() != "" {
		t.Error("it is still fenced")
	}
}

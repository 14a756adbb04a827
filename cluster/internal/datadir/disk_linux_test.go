package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// withoutDirSync runs a function that can change a directory but not sync it, since it may not read it.
func withoutDirSync(t *testing.T, dir string, run func()) {
	t.Helper()
	must.Succeed(t, errors.Join(os.Chmod(filepath.Dir(dir), 0o711), os.Chmod(dir, 0o333)))
	defer func() { must.Succeed(t, os.Chmod(dir, 0o700)) }()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // The thread ends with the goroutine.
		if os.Geteuid() == 0 {
			_ = syscall.Setfsuid(65534) // Root may read anything.
		}
		run()
	}()
	<-done
}

// The next start would take any later snapshot of that term for the restore, and drop it with the log after it.
func TestARestoreThatCannotBeRecordedLeavesNoRecord(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 3)
	var err, failure error
	dir.snapshots.fail = func(err error) { failure = err }
	withoutDirSync(t, dir.root.String(), func() { err = dir.BeginRestore(1, 3) })
	if errors.Is(err, os.ErrPermission) && failure == nil && !dir.root.exists(restoreFile) {
		t.Skip("another user cannot reach the temporary directory:", err)
	}
	if err == nil || dir.root.exists(restoreFile) || !errors.Is(failure, raftlog.ErrFailed) {
		t.Errorf("it ends with %v; the record stays: %t; the replica stops with %v", err, dir.root.exists(restoreFile), failure)
	}
}

// What it has written would keep the disk full until the next start.
func TestASnapshotThatDoesNotFitOnTheDiskIsRemoved(t *testing.T) {
	dir := withSnapshots(t)
	_, transport := raft.NewInmemTransport("a")
	sink, err := dir.Snapshots.Create(raft.SnapshotVersionMax, 3, 1, raft.Configuration{}, 1, transport)
	must.Succeed(t, err)
	var limit syscall.Rlimit
	must.Succeed(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	must.Succeed(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1 << 20, Max: limit.Max}))
	_, err = sink.Write(make([]byte, 2<<20))
	must.Succeed(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	_ = sink.Cancel()
	if left, _ := os.ReadDir(dir.root.path(snapshotsDir)); err == nil || len(left) > 0 {
		t.Errorf("the write ends with %v, and leaves %v", err, left)
	}
}

func TestASnapshotThatCanNeitherBeFinishedNorRemovedStopsTheReplica(t *testing.T) {
	dir := withSnapshots(t)
	var failure error
	dir.snapshots.fail = func(err error) { failure = err }
	_, transport := raft.NewInmemTransport("a")
	sink, err := dir.Snapshots.Create(raft.SnapshotVersionMax, 3, 1, raft.Configuration{}, 1, transport)
	must.Succeed(t, err)
	folders := dir.snapshots.folders
	must.Succeed(t, errors.Join(os.RemoveAll(folders.root.path(snapshotsDir)), os.WriteFile(folders.root.path(snapshotsDir), nil, 0o600)))
	if err := sink.Close(); err == nil || !errors.Is(failure, raftlog.ErrFailed) {
		t.Errorf("it ends with %v, and the replica stops with %v", err, failure)
	}
}

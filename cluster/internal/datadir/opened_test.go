package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestAReplicaWithTheOnlyCopyGoesOnWhenItsPathLeadsToAReplicasFiles(t *testing.T) {
	path, other := filepath.Join(t.TempDir(), "data"), t.TempDir()
	foreign, _ := filled(t, other, 1)
	dir, _ := filled(t, path, 1)
	must.Succeed(t, errors.Join(foreign.Close(), dir.AdoptClusterID("x"), os.Rename(path, path+".covered"), os.Rename(other, path)))
	if err := dir.CheckReplaced(); !errors.Is(err, ErrReplaced) {
		t.Errorf("a sound replica gets %v", err)
	}
	dir.Fence("its history differs")
	if err := dir.CheckReplaced(); err != nil {
		t.Errorf("a fenced replica gets %v", err)
	}
}

// A sync opens the file by its name, so it shows as an error once that name is gone.
func TestALargeSnapshotIsSyncedInParts(t *testing.T) {
	dir := withSnapshots(t)
	_, transport := raft.NewInmemTransport("a")
	sink := must.Value(dir.Snapshots.Create(raft.SnapshotVersionMax, 3, 1, raft.Configuration{}, 1, transport))
	defer func() { _ = sink.Cancel() }()
	must.Succeed(t, os.Remove(dir.root.path(snapshotFile(sink.ID()+unfinishedSuffix, stateFile))))
	for i, step := range []struct {
		size  int
		syncs bool
	}{{maxUnsyncedBytes - 1, false}, {1, true}, {1, false}} {
		if _, err := sink.Write(make([]byte, step.size)); errors.Is(err, os.ErrNotExist) != step.syncs {
			t.Errorf("write %d ends with %v", i, err)
		}
	}
}

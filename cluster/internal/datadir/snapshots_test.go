package datadir

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// listed returns the ids of the snapshots that Raft sees, with the newest first.
func listed(t *testing.T, dir *Dir) (ids []string) {
	t.Helper()
	snapshots, err := dir.Snapshots.List()
	must.Succeed(t, err)
	for _, snapshot := range snapshots {
		ids = append(ids, snapshot.ID)
	}
	return ids
}

// withSnapshots returns a directory with five entries, and snapshots at the given indexes.
func withSnapshots(t *testing.T, indexes ...uint64) *Dir {
	t.Helper()
	dir, _ := filled(t, t.TempDir(), 5)
	for _, index := range indexes {
		must.Succeed(t, writeSnapshot(dir.Snapshots, Position{Index: index, Term: 1}, "state"))
	}
	return dir
}

// The files fit each other, so the library's CRC is right. A follower would get an old state for a new index.
func TestASnapshotWithTheFilesOfAnotherIsNotSent(t *testing.T) {
	dir := withSnapshots(t, 2, 4)
	ids, folders := listed(t, dir), dir.snapshots.folders
	must.Succeed(t, errors.Join(os.RemoveAll(folders.path(ids[0])), os.CopyFS(folders.path(ids[0]), os.DirFS(folders.path(ids[1])))))
	if _, _, err := dir.Snapshots.Open(ids[0]); !errors.Is(err, errDamaged) || dir.SnapshotDamage() == nil {
		t.Errorf("it opens with %v", err)
	}
}

// The library installs any snapshot, so a follower that has missed a restore would go back to the older one.
func TestAnOlderSnapshotStandsInOnlyIfTheLogGoesOnFromIt(t *testing.T) {
	for newest, want := range map[uint64]int{5: 1, 6: 0} {
		dir := withSnapshots(t, 2, newest)
		must.Succeed(t, errors.Join(os.RemoveAll(dir.snapshots.folders.path(listed(t, dir)[0])), dir.Mend()))
		if left := listed(t, dir); len(left) != want {
			t.Errorf("without the snapshot at index %d, Raft sees %v", newest, left)
		}
	}
}

// The log has entries 1 to 5 of term 1.
func TestALogMustFitItsNewestSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		snapshot                  Position
		committed, deletedEntries uint64
		refusal                   string
	}{
		"it goes on after it":                    {snapshot: Position{2, 1}, deletedEntries: 2},
		"it lacks one entry":                     {snapshot: Position{2, 1}, deletedEntries: 3, refusal: "no snapshot has the entries"},
		"it has another entry there":             {snapshot: Position{4, 2}, committed: 3},
		"it has another entry that is committed": {snapshot: Position{4, 2}, committed: 4, refusal: "has committed an entry of term 1"},
	} {
		dir := withSnapshots(t)
		dir.RecordApplied(c.committed, 1)
		must.Succeed(t, errors.Join(dir.Log.Stable.SetUint64(keyCurrentTerm, 2), writeSnapshot(dir.Snapshots, c.snapshot, "state")))
		must.Succeed(t, errors.Join(dir.Log.Logs.DeleteRange(0, c.deletedEntries), dir.Close()))
		if _, _, err := open(t, dir.root.String()); (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: the start ends with %v", name, err)
		}
	}
}

func TestADamagedOlderSnapshotMakesNoNewOneDue(t *testing.T) {
	dir := withSnapshots(t, 2, 4)
	must.Succeed(t, errors.Join(os.Remove(dir.snapshots.folders.path(listed(t, dir)[1], stateFile)), dir.Close()))
	if again, _ := filled(t, dir.root.String(), 0); again.SnapshotDamage() != nil || len(listed(t, again)) != 1 {
		t.Errorf("Raft sees %v, and the damage is %v", listed(t, again), again.SnapshotDamage())
	}
}

// The snapshots of an older version have no checksum.
func TestMetadataWithoutAChecksumIsCheckedAsFarAsPossible(t *testing.T) {
	for old, changed := range map[string]string{
		`"Index":9`: `"Index":8`, `"Term":1`: `"Term":3`, `"Version":1`: `"Version":0`,
		`"Servers"`: `"Servert"`, `"ConfigurationIndex":1`: `"ConfigurationIndex":11`,
	} {
		dir := withSnapshots(t, 9)
		folders, id := dir.snapshots.folders, listed(t, dir)[0]
		must.Succeed(t, errors.Join(dir.Close(), os.Remove(folders.path(id, metaSumFile))))
		replaceIn(t, folders.path(id, metaFile), old, changed)
		if _, _, err := open(t, dir.root.String()); !errors.Is(err, errDamaged) {
			t.Errorf("with %s the start ends with %v", changed, err)
		}
	}
}

func TestMembersThatChangeWhileTheReplicaRunsAreNoticedWithoutAChecksum(t *testing.T) {
	dir := withSnapshots(t, 4)
	folders, id := dir.snapshots.folders, listed(t, dir)[0]
	replaceIn(t, folders.path(id, metaFile), `"ID":"a"`, `"ID":"b"`)
	must.Succeed(t, errors.Join(os.Remove(folders.path(id, metaSumFile)), dir.Mend()))
	if dir.SnapshotDamage() == nil {
		t.Error("no new snapshot is due")
	}
}

func TestASnapshotWithoutAValidStateIsDeletedOnlyIfItIsNew(t *testing.T) {
	for _, isNew := range []bool{true, false} {
		dir := withSnapshots(t, 2, 4)
		if !isNew {
			must.Succeed(t, dir.Close())
			dir, _ = filled(t, dir.root.String(), 0)
		}
		ids := listed(t, dir)
		_, state, err := dir.Snapshots.Open(ids[0])
		must.Succeed(t, err)
		RejectSnapshot(state, errors.New("no valid state"))
		must.Succeed(t, state.Close())
		stays := dir.root.exists(snapshotFile(ids[0]))
		if !slices.Equal(listed(t, dir), ids[1:]) || stays == isNew || (dir.NewestSnapshot().Index == 2) != isNew {
			t.Errorf("new: %t; Raft sees %v, the folder stays: %t, the newest is %v", isNew, listed(t, dir), stays, dir.NewestSnapshot())
		}
	}
}

// The library names a snapshot by its position and its millisecond.
func TestASnapshotWhoseNameIsTakenLeavesTheOtherAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := withSnapshots(t, 4)
		if writeSnapshot(dir.Snapshots, Position{Index: 4, Term: 1}, "state") == nil {
			t.Fatal("the second snapshot has a name of its own")
		}
		_, state, err := dir.Snapshots.Open(listed(t, dir)[0])
		must.Succeed(t, err)
		must.Succeed(t, state.Close())
	})
}

package datadir

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestAnEntryThatContradictsACommittedOneIsNotStored(t *testing.T) {
	for entry, contradicts := range map[Position]bool{
		{6, 1}: false, {6, 2}: false, {6, 3}: true,
		{7, 1}: true, {7, 2}: false, {7, 3}: true,
		{8, 1}: true, {8, 2}: false, {8, 3}: false,
	} {
		dir, _ := filled(t, t.TempDir(), 1)
		dir.RecordApplied(7, 2)
		err := dir.ProtectCommitted(dir.Log.Logs).StoreLog(&raft.Log{Index: entry.Index, Term: entry.Term})
		if errors.Is(err, ErrDropsCommitted) != contradicts || (dir.FenceReason() != "") != contradicts || dir.logHas(entry) == contradicts {
			t.Errorf("entry %v: %v, fenced %q", entry, err, dir.FenceReason())
		}
	}
}

func TestOnlyEntriesThatASnapshotCoversMayBeMissing(t *testing.T) {
	dir := withSnapshots(t, 2)
	dir.RecordApplied(5, 1)
	logs := dir.ProtectCommitted(dir.Log.Logs)
	must.Succeed(t, errors.Join(logs.DeleteRange(1, 2), dir.Log.Logs.DeleteRange(3, 3)))
	for index, want := range map[uint64]error{2: raft.ErrLogNotFound, 3: raftlog.ErrFailed, 4: nil, 6: raft.ErrLogNotFound} {
		if err := logs.GetLog(index, &raft.Log{}); !errors.Is(err, want) {
			t.Errorf("entry %d: %v, want %v", index, err, want)
		}
	}
}

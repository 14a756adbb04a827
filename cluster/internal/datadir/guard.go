package datadir

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// ErrDropsCommitted means that a leader lacks entries that are committed here.
var ErrDropsCommitted = errors.New("committed entries would be lost")

// Contradicts reports whether one log cannot have entries at both positions. An index has one term, and
// the terms of a log never decrease. For example, entry 7 of term 3 contradicts entry 9 of term 2.
func (p Position) Contradicts(other Position) bool {
	return p.Index <= other.Index && p.Term > other.Term || p.Index >= other.Index && p.Term < other.Term
}

// FenceForConflict fences the replica because a leader has another history than the one that is
// committed here, and returns ErrDropsCommitted. finding says what the leader has.
//
// If nothing was applied after a snapshot that a leader has sent, that snapshot is a restore which its
// leader has dropped: a restore that succeeds is followed by a command at once. No operator was told
// that it succeeded, so nothing is lost.
func (d *Dir) FenceForConflict(finding string) error {
	known := d.LastCommitted()
	// The log must end with the library's empty entry, since an index that was lost also stands at the snapshot.
	end, err := d.lastIndex()
	if known.Index != 0 && known == d.InstalledSnapshot() && !d.logHas(known) && err == nil && end <= known.Index+1 {
		d.Fence(fenceDroppedRestore + " on the other replicas: " + finding)
	} else {
		d.Fence(fmt.Sprintf("%s: %s; the entries here are committed up to index %d", fenceOnlyCopy, finding, known.Index))
	}
	return fmt.Errorf("%w: %s", ErrDropsCommitted, finding)
}

// ProtectCommitted wraps a log store so that it refuses to drop or contradict committed entries; an
// in-memory log is returned unchanged. raftnet.Gate already refuses a leader's requests that would do
// so, but it runs before Raft's main loop has finished the earlier requests.
func (d *Dir) ProtectCommitted(logs raft.LogStore) raft.LogStore {
	if d.root.isInMemory() {
		return logs
	}
	return &committedGuardLogs{LogStore: logs, dir: d}
}

type committedGuardLogs struct {
	raft.LogStore
	dir *Dir
}

// DeleteRange fences the replica instead of truncating committed entries at the end of the log. Entries
// that a snapshot covers may be deleted.
func (s *committedGuardLogs) DeleteRange(first, last uint64) error {
	if first > s.dir.LastCommitted().Index || last <= s.dir.snapshots.newest().Index {
		return s.LogStore.DeleteRange(first, last)
	}
	return s.dir.FenceForConflict(fmt.Sprintf("its leader has other entries from index %d on", first))
}

func (s *committedGuardLogs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs fences the replica instead of storing an entry that contradicts the last committed one. The
// library compares new entries only with the log, and not with a snapshot beyond its end.
func (s *committedGuardLogs) StoreLogs(logs []*raft.Log) error {
	known := s.dir.LastCommitted()
	for _, entry := range logs {
		if known.Term != 0 && known.Contradicts(Position{Index: entry.Index, Term: entry.Term}) {
			return s.dir.FenceForConflict(fmt.Sprintf("its leader has another entry at index %d, of term %d", entry.Index, entry.Term))
		}
	}
	return s.LogStore.StoreLogs(logs)
}

// GetLog returns ErrFailed for an entry that is missing between the newest snapshot and the end of the
// log. The library would panic, or send its followers the snapshot for ever.
func (s *committedGuardLogs) GetLog(index uint64, log *raft.Log) error {
	err := s.LogStore.GetLog(index, log)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if last, lastErr := s.LastIndex(); lastErr != nil || index > last {
		return err
	}
	// Read it again, since the end of the log may have been replaced meanwhile. A snapshot is listed
	// before the entries that it covers are deleted.
	if err = s.LogStore.GetLog(index, log); errors.Is(err, raft.ErrLogNotFound) && index > s.dir.snapshots.newest().Index {
		return raftlog.Damaged(fmt.Errorf("%w: %s is damaged: log entry %d is missing", raftlog.ErrFailed, s.dir.root.path(raftlog.FileName), index))
	}
	return err
}

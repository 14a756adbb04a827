package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// recoveryFile exists in the data directory while a recovery rewrites it.
const recoveryFile = "recovering.json"

// pendingRecovery is the content of recoveryFile. A recovery takes effect at the moment at which its
// snapshot gets its name. Nothing else is changed before that, and whoever opens the directory next does
// the rest.
type pendingRecovery struct {
	// Index is the index of the recovery's snapshot.
	Index uint64 `json:"index"`
	// LogEnd is the last index of the log before the recovery.
	LogEnd uint64 `json:"log_end"`
	// Snapshots are the ids of the snapshots before the recovery. One of them may have the same index.
	Snapshots []string `json:"snapshots"`
}

// Rewrite applies an operator's decision that this log, up to an index, is the right one. writeSnapshot
// must write a snapshot at that index, from the given stores, whose log ends there and cannot be
// changed. That snapshot then replaces the log and all other snapshots. A crash leaves the directory
// as it was, or recovered.
func (s *Stopped) Rewrite(
	index uint64, logger hclog.Logger, writeSnapshot func(raft.LogStore, raft.StableStore, raft.SnapshotStore) error,
) (err error) {
	d, err := s.open(false, logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	begun := pendingRecovery{Index: index}
	names, err := d.root.snapshotNames()
	for _, name := range names {
		begun.Snapshots = append(begun.Snapshots, name.id)
	}
	if err == nil {
		begun.LogEnd, err = d.Log.Logs.LastIndex()
	}
	if err == nil {
		err = d.root.writeChecked(recoveryFile, begun)
	}
	if err != nil {
		return err
	}
	err = writeSnapshot(frozenLogs{LogStore: d.Log.Logs, end: min(index, begun.LogEnd)}, d.Log.Stable, d.Snapshots)
	return errors.Join(err, d.resolvePendingRecovery())
}

// frozenLogs is a log store that ends at a given index, and ignores deletions.
type frozenLogs struct {
	raft.LogStore
	end uint64
}

func (l frozenLogs) LastIndex() (uint64, error)  { return l.end, nil }
func (frozenLogs) DeleteRange(_, _ uint64) error { return nil }

// resolvePendingRecovery finishes a recovery whose snapshot is on the disk, and forgets any other.
func (d *Dir) resolvePendingRecovery() error {
	var begun pendingRecovery
	err := d.root.readChecked(recoveryFile, &begun)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w; use the copy that the recovery has made beside the data directory", raftlog.ErrOpen, err)
	}
	names, namesErr := d.root.snapshotNames()
	end, endErr := d.Log.Logs.LastIndex()
	err = errors.Join(namesErr, endErr)
	i := slices.IndexFunc(names, func(name snapshotName) bool { return !slices.Contains(begun.Snapshots, name.id) })
	// A later snapshot or a log with another end shows that an older version, which ignores the file, has run since.
	hasItsSnapshot := i >= 0 && names[i].Index == begun.Index
	hasNoNewEntries := end == begun.LogEnd || end == 0
	if err == nil && hasItsSnapshot && hasNoNewEntries {
		err = d.finishRecovery(names[i], end)
	}
	if err == nil {
		err = d.root.remove(recoveryFile)
	}
	if err != nil {
		return fmt.Errorf("%w: finish the recovery: %w", raftlog.ErrFailed, err)
	}
	return nil
}

// finishRecovery deletes everything that a recovery's snapshot outdates. Each step may be repeated. The
// next start takes the membership keys from the snapshot.
func (d *Dir) finishRecovery(snapshot snapshotName, logEnd uint64) error {
	if err := d.snapshots.removeAllBut([]string{snapshot.id}); err != nil {
		return err
	}
	if err := d.Log.Logs.DeleteRange(0, logEnd); err != nil {
		return err
	}
	if term, err := d.checkTerm(); errors.Is(err, errDamaged) || err == nil && term < snapshot.Term {
		// The other members are barred, so no promise of a later term matters any more.
		err = errors.Join(
			d.allowTerm(snapshot.Term),
			d.Log.Stable.SetUint64(keyVoteTerm, 0),
			d.Log.Stable.SetUint64(keyCurrentTerm, snapshot.Term),
		)
		if err != nil {
			return err
		}
	}
	return errors.Join(d.root.write(committedFile, encodeCommitted(snapshot.Index)), d.root.remove(keysFile), d.root.remove(fencedFile))
}

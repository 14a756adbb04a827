package datadir

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// InstalledSnapshot returns the position of the snapshot from which the state was last restored, at the
// start or from a leader. The log need not have that entry. It is zero if there was no such snapshot.
func (d *Dir) InstalledSnapshot() Position { return *d.installed.Load() }

// RecordInstalled records that the state was restored from a snapshot, which therefore counts
// as committed. It does nothing for a restore that this replica leads, since that may still be dropped.
//
// Unless the log leads up to the snapshot, its entries before it may never have been committed. Raft
// discards such a log, but the library keeps it, and would send it to followers or apply it after a
// damaged snapshot. So the entries that are not known to be committed are deleted, through logs.
//
// For example, a former leader has applied entry 10, has entries 11 and 12 that nobody else got, and
// receives a snapshot at index 20. Entries 11 and 12 go.
func (d *Dir) RecordInstalled(logs raft.LogStore) error {
	snapshot := d.snapshots.restored()
	if d.restorePending.Load() || snapshot.Index == 0 {
		return nil
	}
	end, err := logs.LastIndex()
	if err != nil {
		return err
	}
	if first, last := d.LastCommitted().Index+1, min(end, snapshot.Index); first <= last && !d.logHas(snapshot) {
		if err := logs.DeleteRange(first, last); err != nil {
			return fmt.Errorf("%w: the entries before a snapshot could not be deleted: %w", raftlog.ErrFailed, err)
		}
	}
	d.installed.Store(&snapshot)
	d.RecordApplied(snapshot.Index, snapshot.Term)
	return nil
}

// logHas reports whether the log has the entry at a position.
func (d *Dir) logHas(position Position) bool {
	term, ok := d.TermAt(position.Index)
	return ok && term == position.Term
}

// checkLogFollowsSnapshot refuses a data directory whose log does not go on where its newest usable
// snapshot ends, or has committed another entry there.
func (d *Dir) checkLogFollowsSnapshot() error {
	snapshot := d.snapshots.newest()
	first, err := d.Log.Logs.FirstIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	if first > snapshot.Index+1 {
		cause := "a snapshot is missing"
		if damage := d.SnapshotDamage(); damage != nil {
			cause = damage.Error()
		}
		return raftlog.Damaged(fmt.Errorf("%w: the log in %s begins at index %d, and no snapshot has the entries before it: %s",
			raftlog.ErrFailed, d.root, first, cause))
	}
	if term, ok := d.TermAt(snapshot.Index); ok && term != snapshot.Term && snapshot.Index <= d.LastCommitted().Index {
		return raftlog.Damaged(fmt.Errorf("%w: the newest snapshot in %s ends at index %d in term %d, and the log has committed an entry of term %d there",
			raftlog.ErrFailed, d.root, snapshot.Index, snapshot.Term, term))
	}
	return nil
}

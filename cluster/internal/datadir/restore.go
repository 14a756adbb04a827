package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

// restoreFile stands in the data directory while it is not known whether a restore
// becomes the cluster's state.
const restoreFile = "restoring.json"

// openRestore is a restore that this replica has begun as the leader. The library
// makes the snapshot this replica's state before anybody else has it, and the log
// behind it begins with a hole. A leader that is cut off in that moment could never
// follow its successor: no entry of the successor's fits into the hole.
type openRestore struct {
	Term uint64 `json:"term"`
	// LastIndex of the log before the restore.
	LastIndex uint64 `json:"last_index"`
}

// BeginRestore notes on the disk that a restore begins, in a term and behind an index.
func (d *Dir) BeginRestore(term, lastIndex uint64) error {
	content, err := json.Marshal(openRestore{Term: term, LastIndex: lastIndex})
	if err == nil {
		err = d.files.write(restoreFile, content)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	return nil
}

// EndRestore notes that a restore is over, for good or ill.
func (d *Dir) EndRestore() error {
	if err := d.files.remove(restoreFile); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	return nil
}

// settleRestore drops the snapshot of a restore that was open when this replica
// stopped, and what it wrote behind it: nobody was told that it is the state. One
// that a later leader has written behind stays: that leader has it too.
func (d *Dir) settleRestore() error {
	content, err := os.ReadFile(d.files.path(restoreFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var begun openRestore
	if err == nil {
		err = json.Unmarshal(content, &begun)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", raftlog.ErrOpen, restoreFile, err)
	}
	snapshots, err := d.Snapshots.List()
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	for _, snapshot := range snapshots {
		if snapshot.Term != begun.Term || snapshot.Index <= begun.LastIndex {
			continue
		}
		followed, err := d.followedByTerm(snapshot.Index, begun.Term)
		if err == nil && !followed {
			d.logger.Warn("dropping a restore that did not reach the other replicas", "index", snapshot.Index, "term", snapshot.Term)
			err = errors.Join(d.committed.lower(begun.LastIndex), d.dropSnapshot(snapshot))
		}
		if err != nil {
			return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
		}
	}
	return d.EndRestore()
}

// followedByTerm reports whether the log holds an entry of a later term behind an
// index.
func (d *Dir) followedByTerm(index, term uint64) (bool, error) {
	last, err := d.Log.Logs.LastIndex()
	if err != nil || last <= index {
		return false, err
	}
	var entry raft.Log
	err = d.Log.Logs.GetLog(last, &entry)
	return entry.Term > term, err
}

// dropSnapshot removes a snapshot and the log from its index on.
func (d *Dir) dropSnapshot(snapshot *raft.SnapshotMeta) error {
	last, err := d.Log.Logs.LastIndex()
	if err == nil && last >= snapshot.Index {
		err = d.Log.Logs.DeleteRange(snapshot.Index, last)
	}
	if err != nil {
		return err
	}
	dir := d.files.path(snapshotsDir)
	if err := os.RemoveAll(filepath.Join(dir, snapshot.ID)); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
)

// restoreTimeout is the timeout for passing a verified snapshot to Raft.
const restoreTimeout = time.Minute

const (
	// receiveTimeout is the timeout for the upload of a snapshot from the operator to the leader's disk.
	receiveTimeout = 10 * time.Minute
	// maxRestoreBytes limits the size of an uploaded snapshot, which is staged on the disk that has the log.
	maxRestoreBytes = 4 << 30
	// maxRestoreBytesInMemory replaces maxRestoreBytes for a replica without a data directory, which
	// keeps three copies of the snapshot in memory.
	maxRestoreBytesInMemory = 256 << 20
)

// SaveSnapshot writes the state to w, including every command that completed before the call. It may be
// called on any replica.
func (r *Replica) SaveSnapshot(ctx context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
	view, err := r.readWithShortTimeout(ctx)
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	return writeSnapshot(view.Snapshot(), w)
}

// SaveStaleSnapshot writes the state that this replica has applied, which may be stale. It needs no
// leader, so it works even when the quorum is lost permanently.
func (r *Replica) SaveStaleSnapshot(w io.Writer) (fsm.SnapshotInfo, error) {
	view := r.store.View()
	if view.ClusterID() == "" {
		return fsm.SnapshotInfo{}, fmt.Errorf("%w: this replica has no state yet", ErrNoLeader)
	}
	if r.Fenced() == "" { // Flag the snapshot of a corrupt state, unless the replica is fenced: then an operator decides which history is right.
		return writeSnapshot(view.Snapshot().Distrusted(r.Corruption()), w)
	}
	return writeSnapshot(view.Snapshot(), w)
}

func writeSnapshot(snapshot *fsm.Snapshot, w io.Writer) (fsm.SnapshotInfo, error) {
	snapshot = snapshot.Backup()
	if err := snapshot.Write(w); err != nil {
		return fsm.SnapshotInfo{}, fmt.Errorf("write the snapshot: %w", err)
	}
	return snapshot.Info(), nil
}

// readWithShortTimeout is like Read, but waits for at most propose.LeaderTimeout, and for at most four
// fifths of the context's remaining time. The context's deadline is meant for the longer work after the
// read, and a failed read should be reported before it passes.
func (r *Replica) readWithShortTimeout(ctx context.Context) (*fsm.View, error) {
	limit := propose.LeaderTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*4/5)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.Read(ctx)
}

// RestoreSnapshot makes a saved snapshot the state of the cluster (protocol X3). It must be called on
// the leader. The whole file is read and verified first, so a bad file changes nothing. Proposals in
// flight have an unknown outcome. Each replica then registers its connected nodes again. With force,
// the snapshot may come from another cluster. Only one restore is received at a time.
//
// keep first gets a backup of the state that is replaced, with every acknowledged change. It is not called
// for a snapshot that is refused, and its error refuses the restore. It must return soon, since the
// cluster takes no change meanwhile.
func (r *Replica) RestoreSnapshot(ctx context.Context, file io.Reader, force bool, keep func(*fsm.Snapshot) error) (fsm.SnapshotInfo, error) {
	term, err := r.leader.activeTerm()
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	if !r.restoreMu.TryLock() {
		return fsm.SnapshotInfo{}, refusef("another restore is under way")
	}
	defer r.restoreMu.Unlock()
	// Receive the file before taking the change lock, so that an operator's slow network blocks nothing else.
	received, err := r.receiveSnapshot(ctx, file)
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer datadir.DiscardStaged(received)
	rewritten, err := r.dir.NewStagedFile()
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer datadir.DiscardStaged(rewritten)
	if err := r.changeLock.lock(ctx); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer r.changeLock.unlock()
	if err := r.checkCanRestore(ctx, received); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	// Suspend the leadership, so that nothing more is proposed: the state that RewriteSnapshot reads
	// below must be the final one of this generation.
	if !r.leader.suspend(term) {
		return fsm.SnapshotInfo{}, ErrNoLeader
	}
	r.restoreBegunAt.Store(new(time.Now()))
	defer func() {
		r.restoreBegunAt.Store(nil)
		if r.life.failure() == nil { // do not resume on a failed replica: Raft never answers a leadership that starts during its shutdown
			r.leader.resume()
		}
	}()
	r.leader.proposer.WaitSubmitted()
	if err := r.leader.barrier(ctx); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	info, err := fsm.RewriteSnapshot(rewritten, received, r.store.View(), fsm.RestoreOptions{Now: r.options.Now(), Force: force, Secrets: r.options.ImportSecret})
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	if err := keep(r.store.View().Snapshot().Backup()); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	return info, r.installSnapshot(rewritten, info)
}

// receiveSnapshot runs stageSnapshot in a goroutine with a timeout, since the reader may block for ever.
func (r *Replica) receiveSnapshot(ctx context.Context, from io.Reader) (datadir.StagedFile, error) {
	ctx, cancel := context.WithTimeout(ctx, receiveTimeout)
	defer cancel()
	var file datadir.StagedFile
	err := r.life.blockingCalls.await(ctx, func() (err error) {
		file, err = r.stageSnapshot(ctx, from)
		if err == nil && ctx.Err() != nil { // the caller has stopped waiting
			datadir.DiscardStaged(file)
			err = ctx.Err()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return file, nil
}

// stageSnapshot copies an operator's upload to a temporary file, and verifies it. Raft must not read
// from the network: its main loop reads the snapshot, and blocks all writes meanwhile.
func (r *Replica) stageSnapshot(ctx context.Context, from io.Reader) (datadir.StagedFile, error) {
	staged, err := r.dir.NewStagedFile()
	if err != nil {
		return nil, err
	}
	limit := int64(maxRestoreBytes)
	if r.options.DataDir == "" {
		limit = maxRestoreBytesInMemory
	}
	size, err := io.Copy(staged, io.LimitReader(watchedReader{from, ctx.Err}, limit+1))
	if err == nil && size > limit {
		err = fmt.Errorf("%w: longer than %d bytes", fsm.ErrSnapshot, limit)
	}
	if err == nil {
		_, err = staged.Seek(0, io.SeekStart)
	}
	if err == nil {
		_, err = fsm.InspectSnapshot(staged)
	}
	if err == nil {
		_, err = staged.Seek(0, io.SeekStart)
	}
	if err != nil {
		datadir.DiscardStaged(staged)
		return nil, err
	}
	return staged, nil
}

// installSnapshot passes a snapshot that was rewritten for the next generation to Raft, and returns
// when a majority has it, the leadership is lost, or it is hopeless. It ignores the caller's context, since
// leader work must not resume before the outcome of the restore is known.
func (r *Replica) installSnapshot(file datadir.StagedFile, info fsm.SnapshotInfo) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	r.logger.Info("restoring a snapshot", "generation", info.Generation, "index", info.Index, "bytes", size)
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() { cancel(r.awaitHopelessRestore(ctx, size)) }()
	err = r.life.blockingCalls.await(ctx, func() error {
		return r.restoreInRaft(&raft.SnapshotMeta{
			Version: raft.SnapshotVersionMax, Index: info.Index, Term: info.Term, Size: size,
		}, file, info.Generation)
	})
	if errors.Is(err, context.Canceled) {
		return r.stopForOpenRestore(context.Cause(ctx))
	}
	return err
}

// restoreInRaft records on the disk that a restore is pending, has Raft install the snapshot, and
// returns when a quorum has the restored state. If this replica may have the state, in memory or on
// its disk, but it is not known whether the others get it, the replica stops. Its next start drops the
// restore, unless the others have it (see package datadir).
func (r *Replica) restoreInRaft(meta *raft.SnapshotMeta, file io.Reader, generation uint64) error {
	lastIndex := r.raft.LastIndex()
	if err := r.dir.BeginRestore(r.raft.CurrentTerm(), lastIndex); err != nil {
		return err
	}
	if memory, ok := r.dir.Snapshots.(*raftlog.MemorySnapshots); ok {
		memory.KeepRestored(true)
		defer memory.KeepRestored(false)
	}
	err := r.raft.Restore(meta, file, restoreTimeout)
	if err != nil && (r.store.View().Generation() == generation || r.dir.NewestSnapshot().Index > lastIndex || r.life.failure() != nil) {
		return r.stopForOpenRestore(err)
	}
	if unmarked := r.dir.EndRestore(); unmarked != nil {
		r.life.fail(unmarked)
		if err == nil { // The next start may drop the restore.
			return &UnknownOutcomeError{Cause: fmt.Errorf("restore: %w", unmarked)}
		}
	}
	switch {
	case err == nil:
		return nil
	case r.raft.State() != raft.Leader || errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: nothing was restored: %w", ErrNoLeader, err)
	}
	return refusef("nothing was restored: %w", err)
}

// stopForOpenRestore stops the replica, and returns the error for the operator who has asked for the restore.
func (r *Replica) stopForOpenRestore(cause error) error {
	r.life.fail(fmt.Errorf("%w: %w; start the replica again, which keeps or drops the restore", ErrRestoreOpen, cause))
	return &UnknownOutcomeError{Cause: fmt.Errorf("restore: %w", cause)}
}

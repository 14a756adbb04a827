package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
)

// logKeeper looks after Raft's log: it has snapshots written, bounds the log's size, and
// withdraws from elections while the log cannot be written.
type logKeeper struct {
	raft             consensus
	dir              *datadir.Dir
	leader           *leader
	life             *lifetime
	writes           *logWrites
	options          Options
	logger, repeated hclog.Logger

	snapshotting chan struct{} // holds a token while a snapshot is being written
	reloading    sync.Mutex    // held while the library's settings change
}

// Snapshot writes the state to the snapshot store and shortens the log. It is
// not an error that there is nothing new to write. One snapshot is written at a
// time; when the context ends, or after 10 s without a deadline, the writing may
// still go on.
func (r *Replica) Snapshot(ctx context.Context) error { return r.log.snapshot(ctx) }

func (k *logKeeper) snapshot(ctx context.Context) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	select {
	case k.snapshotting <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("another snapshot is being written: %w", ctx.Err())
	}
	err := k.life.calls.await(ctx, func() error {
		defer func() { <-k.snapshotting }()
		return k.write()
	})
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}

// write blocks until Raft has written a snapshot.
func (k *logKeeper) write() error {
	if leading, _ := k.leader.current(); leading {
		// Raft refuses a snapshot while its last change of members is newer than
		// what the state has applied; a barrier moves the state past it.
		if err := k.raft.Barrier(propose.EnqueueTimeout).Error(); err != nil {
			return err
		}
	}
	return k.raft.Snapshot().Error()
}

package cluster

import (
	"context"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// Ready reports whether a leader is known, this replica has applied that leader's first command
// (LeaderStarted), and it has caught up with a leader at least once since it started. A replica whose
// state must not be served is never ready.
func (r *Replica) Ready() bool { return r.readiness.ready() }

// WaitReady returns nil once the replica is ready. It returns the context's
// error, or why the replica has stopped.
func (r *Replica) WaitReady(ctx context.Context) error { return r.readiness.wait(ctx) }

// readiness decides whether this replica's state may be served. Package server adds more conditions for
// /readyz, and reports the reasons.
type readiness struct {
	raft        consensus
	store       *fsm.Store
	dir         *datadir.Dir
	leader      *leader
	leaderWatch *leaderWatch
	life        *lifetime

	caughtUp atomic.Bool // true once this replica has caught up with a leader since its start
}

func (d *readiness) ready() bool {
	if d.dir.CorruptionReason() != "" {
		return false
	}
	switch d.raft.leaderID() {
	case "":
		return false
	case d.raft.ownID:
		leading, _ := d.leader.leadingTerm()
		return leading
	default:
		return d.caughtUp.Load() && d.store.View().LeaderTerm() == d.raft.CurrentTerm()
	}
}

// catchUp returns when this process has applied the log up to a read index of the leader, or leads
// itself. Until then the state may be just the newest snapshot. Without this wait, a replica whose
// snapshot names the current leader would look ready although it is behind (rqlite/rqlite#2633,
// istio/istio#50058).
func (d *readiness) catchUp(ctx context.Context, leaderIndex func(context.Context) (uint64, error)) {
	if !d.leaderWatch.retryUntil(ctx, func() bool {
		if leading, _ := d.leader.leadingTerm(); leading {
			return true
		}
		patient, cancel := context.WithTimeout(ctx, defaultDeadline)
		defer cancel()
		index, err := leaderIndex(patient)
		return err == nil && d.store.WaitApplied(patient, index) == nil
	}) {
		return
	}
	d.caughtUp.Store(true)
	d.leaderWatch.requestRecheck()
}

func (d *readiness) wait(ctx context.Context) error {
	for {
		changed := d.leaderWatch.changedCh()
		if d.ready() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-d.life.ctx.Done():
			return d.life.stopCause()
		}
	}
}

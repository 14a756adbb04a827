package cluster

import (
	"context"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// Ready reports whether a leader is known and this replica has applied the log
// up to that leader's LeaderStarted, and once since it started all that a leader
// had. One whose state is not to be used never is.
func (r *Replica) Ready() bool { return r.readiness.ready() }

// WaitReady returns nil once the replica is ready. It returns the context's
// error, or why the replica has stopped.
func (r *Replica) WaitReady(ctx context.Context) error { return r.readiness.wait(ctx) }

// readiness decides whether this replica's state may be served. Package server has more
// conditions for /readyz, and gives the reasons.
type readiness struct {
	raft    consensus
	store   *fsm.Store
	dir     *datadir.Dir
	leader  *leader
	leaders *leaderWatch
	life    *lifetime

	caughtUp atomic.Bool // catchUp has returned
}

func (d *readiness) ready() bool {
	if d.dir.Corruption() != "" {
		return false
	}
	switch d.raft.leaderID() {
	case "":
		return false
	case d.raft.ownID:
		leading, _ := d.leader.current()
		return leading
	default:
		return d.caughtUp.Load() && d.store.View().LeaderTerm() == d.raft.CurrentTerm()
	}
}

// catchUp returns when this boot has applied what the leader had when it was
// asked, or leads itself. Before that the state may be that of the newest
// snapshot, whose leader may still lead: a replica that looks ready, and is not
// (rqlite/rqlite#2633, istio/istio#50058).
func (d *readiness) catchUp(ctx context.Context, leaderIndex func(context.Context) (uint64, error)) {
	if !d.leaders.until(ctx, func() bool {
		if leading, _ := d.leader.current(); leading {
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
	d.leaders.notify()
}

func (d *readiness) wait(ctx context.Context) error {
	for {
		changed := d.leaders.watch()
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

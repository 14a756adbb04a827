package cluster

import "context"

// Ready reports whether a leader is known and this replica has applied the log
// up to that leader's LeaderStarted, and once since it started all that a leader
// had. One whose state is not to be used never is.
func (r *Replica) Ready() bool {
	if r.Corruption() != "" {
		return false
	}
	switch r.raft.leaderID() {
	case "":
		return false
	case r.ReplicaID():
		leading, _ := r.leader.current()
		return leading
	default:
		return r.caughtUp.Load() && r.store.View().LeaderTerm() == r.raft.CurrentTerm()
	}
}

// catchUp returns when this boot has applied what the leader had when it was
// asked, or leads itself. Before that the state may be that of the newest
// snapshot, whose leader may still lead: a replica that looks ready, and is not
// (rqlite/rqlite#2633, istio/istio#50058).
func (r *Replica) catchUp(ctx context.Context) {
	for {
		changed := r.leaders.watch()
		if leading, _ := r.leader.current(); leading {
			break
		}
		patient, cancel := context.WithTimeout(ctx, defaultDeadline)
		index, err := r.indexToWaitFor(patient)
		if err == nil {
			err = r.store.WaitApplied(patient, index)
		}
		cancel()
		if err == nil {
			break
		}
		if !r.leaders.waitChange(ctx, changed) {
			return
		}
	}
	r.caughtUp.Store(true)
	r.leaders.notify()
}

// WaitReady returns nil once the replica is ready. It returns the context's
// error, or why the replica has stopped.
func (r *Replica) WaitReady(ctx context.Context) error {
	for {
		changed := r.leaders.watch()
		if r.Ready() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.life.ctx.Done():
			return r.life.stopCause()
		}
	}
}

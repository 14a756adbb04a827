package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// leaderWatch watches who leads.
type leaderWatch struct {
	notified chan struct{}   // holds a token when something may have changed
	stopped  <-chan struct{} // closed when the replica stops
	begun    atomic.Uint64   // counts the leaders that began

	mu      sync.Mutex
	known   bool
	since   time.Time
	changed chan struct{} // closed and replaced after each look
}

func newLeaderWatch(now time.Time, stopped <-chan struct{}) *leaderWatch {
	return &leaderWatch{notified: make(chan struct{}, 1), stopped: stopped, since: now, changed: make(chan struct{})}
}

// notify says that something may have changed. It never blocks.
func (w *leaderWatch) notify() { sleep.Wake(w.notified) }

func (w *leaderWatch) update(known bool, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if known != w.known {
		w.known, w.since = known, now
	}
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *leaderWatch) watch() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// run looks again whenever raft says that the leader changed, this
// replica's leadership changed, or a LeaderStarted was applied.
func (w *leaderWatch) run(ctx context.Context, library consensus, now func() time.Time, adoptCluster func()) {
	// An observation only says that there is something to look at. One that
	// finds the channel full is dropped, and nothing is lost.
	observations := make(chan raft.Observation, 1)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	library.RegisterObserver(observer)
	defer library.DeregisterObserver(observer)
	last := ""
	for {
		adoptCluster()
		leader := library.leaderID()
		if leader != "" && leader != last {
			last = leader
			w.begun.Add(1)
		}
		w.update(leader != "", now())
		select {
		case <-observations:
		case <-w.notified:
		case <-ctx.Done():
			return
		}
	}
}

// routePause is how long a proposal waits at most until it looks again where to
// go: not everything that helps is announced.
const routePause = 100 * time.Millisecond

// waitChange waits until something changed about who leads, or for a
// moment; false when the context has ended or the replica stops.
func (w *leaderWatch) waitChange(ctx context.Context, changed <-chan struct{}) bool {
	select {
	case <-changed:
	case <-time.After(routePause):
	case <-w.stopped:
		return false
	case <-ctx.Done():
		return false
	}
	return ctx.Err() == nil
}

// until calls done at once, and again after each waitChange, until it returns true.
// False: the context ended before, or the replica stops.
func (w *leaderWatch) until(ctx context.Context, done func() bool) bool {
	for {
		changed := w.watch()
		if done() {
			return true
		}
		if !w.waitChange(ctx, changed) {
			return false
		}
	}
}

// LeaderKnown reports whether some replica is known to lead, and since when
// that is so or not so (protocol A2).
func (r *Replica) LeaderKnown() (known bool, since time.Time) {
	r.leaders.mu.Lock()
	defer r.leaders.mu.Unlock()
	return r.leaders.known, r.leaders.since
}

// LeaderChanged returns a channel that is closed when the leader is lost, another replica
// may lead, or the leader has begun its work. Call it before looking who leads.
func (r *Replica) LeaderChanged() <-chan struct{} { return r.leaders.watch() }

package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
)

// Transfers of the leadership that take longer than the election timeout.

// defaultTimings gives a replica the product's timings, in place of the short ones of the tests.
func defaultTimings(o *cluster.Options) { o.Timings = cluster.Timings{} }

// formWithDefaultTimings makes a cluster of three voters, which a leads.
func (e *ensemble) formWithDefaultTimings(changeB func(*cluster.Options)) {
	e.tb.Helper()
	e.start("a", defaultTimings)
	e.start("b", defaultTimings, changeB)
	e.start("c", defaultTimings)
	e.unite("a", "b", "c")
	e.waitVoters("a", "b", "c")
	e.transfer("a")
}

// A busy leader needs several round trips for a transfer. It gets the time for them, as long as the
// round trip lets it lead at all.
func TestTransferBetweenDistantReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.formWithDefaultTimings(func(*cluster.Options) {})
		// b keeps the connections of this leadership. With new ones it could lose the next election.
		e.transfer("b")
		e.transfer("a")
		a, b := e.replicas["a"], e.replicas["b"]
		e.network.setRoundTrip(300 * time.Millisecond)

		ctx, stop := context.WithTimeout(t.Context(), timeout)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		for i := range 4 {
			pass(70 * time.Millisecond) // so that an entry is always on its way
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = a.Propose(ctx, register(i))
					<-time.After(10 * time.Millisecond)
				}
			})
		}
		pass(2 * time.Second)

		if to, err := a.TransferLeadership(t.Context(), "b"); err != nil || to != b.ReplicaID() {
			t.Errorf("the transfer to b: %q, %v", to, err)
		}
		if got := a.Raft().ReloadableConfig().ElectionTimeout; got != 500*time.Millisecond {
			t.Errorf("the former leader is left with an election timeout of %s", got)
		}
	})
}

// A target that has been told to lead still does so after the leader has stopped waiting for it. So a
// transfer that timed out is not reported as refused.
func TestTransferThatTimedOutMayTakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		votes := &slowVotes{begun: make(chan struct{}), finish: make(chan struct{})}
		e.formWithDefaultTimings(func(o *cluster.Options) { *o = o.WithStable(votes.wrap) })
		thaw := e.network.freezeLink("b", "a") // a does not hear that b stands
		votes.arm()

		_, err := e.replicas["a"].TransferLeadership(t.Context(), "b")
		thaw()
		close(votes.finish)

		if !errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Errorf("the transfer: %v", err)
		}
		eventually(t, "b leads", func() bool { return leads(e.replicas["b"]) })
	})
}

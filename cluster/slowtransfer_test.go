package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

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

// A busy leader needs several round trips for a transfer, and gets the time for them.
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
			synctest.Sleep(70 * time.Millisecond) // so that an entry is always on its way
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = a.Propose(ctx, register(i))
					<-time.After(10 * time.Millisecond)
				}
			})
		}
		synctest.Sleep(2 * time.Second)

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

// The library refuses a second transfer before it has told anybody, so that one's outcome is known.
func TestTransferDuringAnotherIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		votes := &slowVotes{begun: make(chan struct{}), finish: make(chan struct{})}
		defer close(votes.finish)
		e.formWithDefaultTimings(func(o *cluster.Options) { *o = o.WithStable(votes.wrap) })
		defer e.network.freezeLink("b", "a")()
		votes.arm()
		a := e.replicas["a"]
		a.Raft().LeadershipTransferToServer(raft.ServerID(e.replicas["b"].ReplicaID()), "b:1")
		synctest.Wait()

		_, err := a.TransferLeadership(t.Context(), "c")
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Errorf("the second transfer: %v", err)
		}
	})
}

// A target can lose its election. The transfer ends as soon as another replica leads.
func TestTransferToAReplicaThatLosesItsElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		votes := &slowVotes{begun: make(chan struct{}), finish: make(chan struct{})}
		defer close(votes.finish)
		e.formWithDefaultTimings(func(o *cluster.Options) { *o = o.WithStable(votes.wrap) })
		votes.arm() // b asks a for its vote, and then hangs

		began := time.Now()
		_, err := e.replicas["a"].TransferLeadership(t.Context(), "b")
		if err == nil || !strings.Contains(err.Error(), "was elected") || errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Errorf("the transfer: %v", err)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the transfer took %s", took)
		}
	})
}

// A leader that cannot hand over has not asked for its removal, so the outcome of Leave is known.
func TestLeaveAfterATransferThatTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		votes := &slowVotes{begun: make(chan struct{}), finish: make(chan struct{})}
		defer close(votes.finish)
		e.formWithDefaultTimings(func(o *cluster.Options) { *o = o.WithStable(votes.wrap) })
		e.kill("c") // only b can take over
		defer e.network.freezeLink("b", "a")()
		votes.arm()

		err := e.replicas["a"].Leave(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), "transfer") || errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Errorf("leave: %v", err)
		}
	})
}

// hangingTimeoutNow is a transport whose first TimeoutNow hangs until a channel is closed, and then fails.
type hangingTimeoutNow struct {
	cluster.PeerTransport
	release chan struct{}
}

func (h hangingTimeoutNow) TimeoutNow(id raft.ServerID, target raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse) error {
	select {
	case <-h.release:
		return h.PeerTransport.TimeoutNow(id, target, request, response)
	default:
		<-h.release
		return errors.New("lost")
	}
}

func TestTransferThatNeverBeganCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, release := newEnsemble(t), make(chan struct{})
		a := e.start("a", func(o *cluster.Options) {
			*o = o.WithTransport(func(t cluster.PeerTransport) cluster.PeerTransport { return hangingTimeoutNow{t, release} })
		})
		b, c := e.start("b"), e.start("c")
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		other := a.Raft().LeadershipTransferToServer(raft.ServerID(b.ReplicaID()), "b:1")
		synctest.Wait()
		if _, err := a.TransferLeadership(t.Context(), "c"); !errors.Is(err, cluster.ErrMembership) {
			t.Errorf("during another transfer: %v", err)
		}
		close(release)
		_ = other.Error()
		synctest.Wait()
		if to, err := a.TransferLeadership(t.Context(), "c"); err != nil || to != c.ReplicaID() {
			t.Errorf("afterwards: %q, %v", to, err)
		}
	})
}

// A leader may learn of its end a moment after it knows its successor. If the transfer returned in
// between, the replica would claim to lead, and answer a transfer back to it with success.
func TestFormerLeaderDoesNotClaimToLeadAfterItsTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.formWithDefaultTimings(func(*cluster.Options) {})
		from, to := "a", "b"
		for round := range 200 {
			if _, err := e.replicas[from].TransferLeadership(t.Context(), to); err != nil {
				t.Fatalf("transfer %d: %v", round, err)
			}
			if leading, term := e.replicas[from].Leadership(); leading {
				t.Fatalf("after transfer %d, %s still claims to lead in term %d", round, from, term)
			}
			synctest.Sleep(200 * time.Millisecond)
			from, to = to, from
		}
	})
}

// A request that has waited for a transfer runs on a follower, and must be sent to the new leader.
func TestRequestThatWaitsBehindATransferIsRefusedByTheFormerLeader(t *testing.T) {
	for name, request := range map[string]func(context.Context, *cluster.Replica) error{
		"remove": func(ctx context.Context, r *cluster.Replica) error { return r.Remove(ctx, "a") },
		"demote": func(ctx context.Context, r *cluster.Replica) error { return r.Demote(ctx, "a") },
		"transfer back": func(ctx context.Context, r *cluster.Replica) error {
			_, err := r.TransferLeadership(ctx, "a")
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := newEnsemble(t)
			e.formWithDefaultTimings(func(*cluster.Options) {})
			e.network.setRoundTrip(20 * time.Millisecond)
			transferred := make(chan error, 1)
			go func() {
				_, err := e.replicas["a"].TransferLeadership(t.Context(), "b")
				transferred <- err
			}()
			synctest.Wait()
			if err := request(t.Context(), e.replicas["a"]); !errors.Is(err, cluster.ErrNotLeader) {
				t.Errorf("%s: %v, want %v", name, err, cluster.ErrNotLeader)
			}
			if err := <-transferred; err != nil {
				t.Errorf("%s: the first transfer: %v", name, err)
			}
			for _, step := range [][2]string{{"b", "a"}, {"a", "c"}} { // The refusal must have released the lock.
				synctest.Sleep(time.Second)
				if _, err := e.replicas[step[0]].TransferLeadership(t.Context(), step[1]); err != nil {
					t.Errorf("%s: the later transfer to %s: %v", name, step[1], err)
				}
			}
		})
	}
}

// The library reports the end of a leadership only after it has stored the new term.
func TestFormerLeaderWithASlowDiskRefusesATransferToItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		former := c.replicas["a"]
		c.slow("a", time.Second)
		former.Raft().LeadershipTransfer()
		synctest.Sleep(700 * time.Millisecond)
		if state := former.Raft().State(); state != raft.Follower {
			t.Fatalf("the former leader is a %v", state)
		}
		if _, err := former.TransferLeadership(t.Context(), "a"); !errors.Is(err, cluster.ErrNoLeader) && !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("the transfer returns %v", err)
		}
		c.slow("a", 0)
	})
}

// The former leader refuses a join that has waited for its transfer, and the joiner then asks again.
func TestJoinThatWaitsBehindATransferIsAnsweredByTheNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, release := newEnsemble(t), make(chan struct{})
		a := e.start("a", func(o *cluster.Options) {
			*o = o.WithTransport(func(t cluster.PeerTransport) cluster.PeerTransport { return heldTimeoutNow{t, release} })
		})
		b, _ := e.start("b"), e.start("c")
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		d := e.start("d")
		// Only a leader needs to reach a joiner. If a still checked that, it would refuse d for good.
		e.network.refuse("d", "a")

		transferred, joined := make(chan error, 1), make(chan error, 1)
		go func() {
			_, err := a.TransferLeadership(t.Context(), "b")
			transferred <- err
		}()
		synctest.Wait()
		go func() { joined <- d.Join(t.Context(), "a:1") }()
		synctest.Wait()
		if len(transferred) > 0 || len(joined) > 0 || !leads(a) {
			t.Error("the join does not wait behind the transfer")
		}
		close(release)

		if err := <-transferred; err != nil {
			t.Errorf("the transfer: %v", err)
		}
		if err := <-joined; err != nil {
			t.Errorf("the join: %v", err)
		}
		if members := b.Members(); len(members) != 4 {
			t.Errorf("the new leader has the members %v", members)
		}
	})
}

// heldTimeoutNow is a transport that sends no TimeoutNow until a channel is closed.
type heldTimeoutNow struct {
	cluster.PeerTransport
	release chan struct{}
}

func (h heldTimeoutNow) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse,
) error {
	<-h.release
	return h.PeerTransport.TimeoutNow(id, target, request, response)
}

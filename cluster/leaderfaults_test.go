package cluster_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// Public faults around leaderships and their work.

// Work that does not end with its leadership holds up its replica's next
// leadership, and nothing else.
// See hashicorp/consul#3230, hashicorp/nomad#6977, hashicorp/vault#8547.
func TestWorkThatDoesNotEndHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		ended := make(chan struct{})
		finish := sync.OnceFunc(func() { close(ended) })
		defer finish()
		var leaderships atomic.Int64
		e.replicas["a"].LeadWith(func(context.Context, uint64) {
			leaderships.Add(1)
			<-ended
		})
		eventually(t, "the work runs", func() bool { return leaderships.Load() == 1 })
		elect := func() {
			eventually(t, "it is elected", func() bool {
				for _, name := range []string{"b", "c"} {
					if leading, _ := e.replicas[name].Leadership(); leading {
						ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
						_, _ = e.replicas[name].TransferLeadership(ctx, "a")
						cancel()
					}
				}
				return e.replicas["a"].Raft().VerifyLeader().Error() == nil
			})
		}
		for range 3 { // more changes than a channel would take
			elect()
			e.network.isolate("a", true)
			eventually(t, "it does not lead", func() bool { return e.replicas["a"].Raft().State() != raft.Leader })
			e.network.isolate("a", false)
			eventually(t, "it follows", func() bool {
				if raftReplica := e.replicas["a"].Raft(); raftReplica.State() == raft.Leader {
					_ = raftReplica.LeadershipTransfer().Error() // it was elected again
				}
				return e.replicas["a"].Ready()
			})
		}
		last := propose(t, e.replicas["a"], register(1))
		if !reaches(e.replicas["a"], last.Index, timeout) {
			t.Error("it does not follow")
		}
		// Elected once more it does not begin while the old work runs.
		elect()
		if synctest.Sleep(time.Second); leads(e.replicas["a"]) || leaderships.Load() != 1 {
			t.Error("two leaderships' work at once")
		}
		finish()
		eventually(t, "the next leadership begins", func() bool { return leaderships.Load() >= 2 })
	})
}

// After a transfer that failed the same one is not tried again in its term.
// See hashicorp/raft#696.
func TestTransferIsTriedOnceInATerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var lags atomic.Bool
		e.start("a", losing(func(to string, request any) bool {
			return lags.Load() && strings.HasPrefix(to, "b-") && !isHeartbeat(request)
		}, losesNothing))
		e.start("b")
		e.start("c")
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		lags.Store(true)
		propose(t, e.replicas["a"], register(1))
		if to, err := e.replicas["a"].TransferLeadership(t.Context(), "b"); err == nil || errors.Is(err, cluster.ErrMembership) {
			t.Fatalf("transfer to a follower that cannot catch up: %q, %v", to, err)
		}
		if _, err := e.replicas["a"].TransferLeadership(t.Context(), "b"); !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "in this term") {
			t.Errorf("the same transfer again: %v", err)
		}
		propose(t, e.replicas["a"], register(2))
		lags.Store(false)
		// Who names nobody gets another one.
		eventually(t, "a transfer to another replica", func() bool {
			to, err := e.replicas["a"].TransferLeadership(t.Context(), "")
			return err == nil && to == e.replicas["c"].ReplicaID()
		})
		// The next term is another matter.
		e.transfer("a")
		e.transfer("b")
	})
}

// With two such transfers the library refuses every write once its replica
// leads again; that replica stops. Goroutines of the library stay behind, so it is
// done in a process of its own.
// See hashicorp/raft#696.
func TestLeaderStuckInATransferStops(t *testing.T) {
	inProcess(t, func() bool {
		synctest.Test(t, func(t *testing.T) {
			e := newEnsemble(t)
			e.form("a", "b", "c")
			e.transfer("a")
			a, b := e.replicas["a"], e.replicas["b"]
			thaw := e.network.freezeLink("a", "b")
			defer thaw()
			propose(t, a, register(1))
			for range 2 { // past our own refusal
				synctest.Wait() // the library's request to b hangs, and the transfer before has ended
				_ = a.Raft().LeadershipTransferToServer(raft.ServerID(b.ReplicaID()), "b:1").Error()
			}
			e.network.separate("a", []string{"c"}, true)
			eventually(t, "it does not lead", func() bool { leading, _ := a.Leadership(); return !leading })
			e.network.separate("a", []string{"c"}, false)
			eventually(t, "it leads again, and stops", func() bool {
				for name, other := range map[string]string{"b": "c", "c": "b"} {
					if leading, _ := e.replicas[name].Leadership(); !leading {
						continue
					}
					ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
					_, err := e.replicas[name].TransferLeadership(ctx, "a")
					cancel()
					if err != nil {
						_, _ = e.replicas[name].TransferLeadership(t.Context(), other) // another term
					}
				}
				return a.Err() != nil
			})
			waitDone(t, a)
			if errors.Is(a.Err(), cluster.ErrTransferStuck) {
				os.Exit(faultSeen) // the bubble would wait for those goroutines
			}
		})
		return false
	})
}

// A leader whose clock is an hour off, or goes back, leads as well as any
// other, and the state's time never goes back.
// See hashicorp/vault#11150, hashicorp/nomad#27675.
func TestWrongClockOfALeader(t *testing.T) {
	suite.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		offsets := map[string]*atomic.Int64{}
		for name, offset := range map[string]time.Duration{"a": time.Hour, "b": -time.Hour, "c": 0} {
			ahead := &atomic.Int64{}
			ahead.Store(int64(offset))
			offsets[name] = ahead
			e.start(name, steady, func(o *cluster.Options) {
				o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
			})
		}
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		var last time.Time
		for i, name := range []string{"c", "a", "b", "c", "a"} {
			e.transfer(name)
			term := e.replicas[name].View().LeaderTerm()
			propose(t, e.replicas[name], register(i))
			offsets[name].Add(-int64(30 * time.Minute)) // set back while it leads
			for range 30 {
				propose(t, e.replicas["c"], register(100+i))
				<-time.After(10 * time.Millisecond)
				view := e.replicas[name].View()
				if view.Clock().Before(last) {
					t.Fatalf("the state's time went from %s back to %s", last, view.Clock())
				}
				last = view.Clock()
			}
			offsets[name].Add(int64(30 * time.Minute))
			if leading, now := e.replicas[name].Leadership(); !leading || now != term {
				t.Errorf("%s has lost its leadership", name)
			}
		}
		if ahead := time.Until(last); ahead < 20*time.Minute {
			t.Errorf("the state's time is %s ahead of ours: the clocks made no difference", ahead)
		}
	})
}

// What a leader decided takes no effect once another one leads, even if it is
// handed to the new leader.
// See etcd-io/etcd#15247, apache/curator#1168.
func TestFormerLeadersDecisionsTakeNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		old := e.replicas["a"]
		_, term := old.Leadership()
		thaw := e.network.freeze("a")
		defer thaw()
		// Decided while it leads, and with Raft until it wakes up.
		var deciding sync.WaitGroup
		for i := range 3 {
			deciding.Go(func() { _, _ = old.ProposeAsLeader(t.Context(), term, register(i)) })
		}
		eventually(t, "another one leads", func() bool {
			for _, name := range []string{"b", "c"} {
				if leading, now := e.replicas[name].Leadership(); leading && now > term {
					return true
				}
			}
			return false
		})
		thaw()
		deciding.Wait()
		if _, err := old.ProposeAsLeader(t.Context(), term, register(4)); !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("a decision of an old leadership: %v", err)
		}
		late := register(5)
		late.Term = term
		// If it has been elected again, nothing is forwarded, and Apply refuses the old term.
		if result, err := old.Propose(t.Context(), late); !errors.Is(err, cluster.ErrInvalidCommand) && !errors.Is(result.Err, fsm.ErrStaleTerm) {
			t.Errorf("a decision of an old leadership that was forwarded: %v, %v", err, result.Err)
		}
		last := propose(t, old, register(6))
		for name, replica := range e.replicas {
			if !reaches(replica, last.Index, timeout) {
				t.Fatalf("%s does not follow", name)
			}
			for i := range 6 {
				if hasNode(replica.View(), i) {
					t.Errorf("%s: decision %d of an old leadership took effect", name, i)
				}
			}
		}
	})
}

// With the leadership going round, each job is done once, the work of
// one leadership at a time runs in the whole cluster, and followers hold none.
// See hashicorp/nomad#4670, hashicorp/nomad#11727, hashicorp/consul#6852.
func TestLeadershipGoesRound(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b", "c")
	var enough atomic.Bool
	var rounds sync.Map // term: who worked in it
	for name, replica := range e.replicas {
		replica.LeadWith(func(ctx context.Context, term uint64) {
			if other, taken := rounds.LoadOrStore(term, name); taken {
				t.Errorf("%v and %s worked in term %d", other, name, term)
			}
			// What is to be done is read from the state, and nothing else is kept.
			for ctx.Err() == nil && !enough.Load() {
				_, _ = replica.ProposeAsLeader(ctx, term, register(replica.View().NodeCount()))
			}
		})
	}
	for _, name := range []string{"b", "c", "a", "c", "b", "a"} {
		e.transfer(name)
		before := e.replicas[name].View().NodeCount()
		eventually(t, "jobs are done", func() bool { return e.replicas[name].View().NodeCount() >= before+5 })
	}
	enough.Store(true)
	for node := range e.replicas["a"].View().Nodes() {
		if len(node.Sessions) != 1 {
			t.Errorf("job %s was done %d times", node.ID, len(node.Sessions))
		}
	}
	for _, name := range e.followers() {
		if leading, term := e.replicas[name].Leadership(); leading {
			t.Errorf("%s works in term %d", name, term)
		}
	}
}

// A leader sees in its own state what it was told has happened.
// See kubernetes/enhancements KEP-5647.
func TestLeaderReadsItsOwnWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		leader := e.replicas[e.leader()]
		_, term := leader.Leadership()
		var callers sync.WaitGroup
		for caller := range 8 {
			callers.Go(func() {
				for i := range 30 {
					node := caller*100 + i
					result, err := leader.ProposeAsLeader(t.Context(), term, register(node))
					if err := errors.Join(err, result.Err); err != nil {
						t.Error(err)
						return
					}
					if view := leader.View(); view.Index() < result.Index || !hasNode(view, node) {
						t.Errorf("answered at index %d, and the state is that of index %d", result.Index, view.Index())
					}
				}
			})
		}
		callers.Wait()
	})
}

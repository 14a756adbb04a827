package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
)

// Whoever waits for a leader is told when none can be elected, and waits again when
// one can.
func TestNobodyWaitsForALeaderWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		a := e.replicas["a"]
		waiting, stop := a.WhileQuorum(t.Context())
		defer stop()
		e.kill("b")
		propose(t, a, register(1)) // two of three are enough
		synctest.Sleep(2 * time.Second)
		if err := waiting.Err(); err != nil {
			t.Fatalf("with a quorum: %v", context.Cause(waiting))
		}
		e.kill("c")
		ended := func() bool {
			ctx, stop := a.WhileQuorum(t.Context())
			defer stop()
			return ctx.Err() != nil
		}
		eventually(t, "nobody waits any more", func() bool { return waiting.Err() != nil })
		if !ended() {
			t.Error("a new caller waits")
		}
		if _, err := a.Propose(waiting, register(3)); !errors.Is(err, context.Canceled) || errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Errorf("a proposal that nobody waits for: %v", err)
		}
		var lost *cluster.NoLeaderError
		if err := context.Cause(waiting); !errors.As(err, &lost) || !errors.Is(err, cluster.ErrNoLeader) ||
			!lost.QuorumLost || !strings.Contains(err.Error(), "1 of 3 voters answer, 2 are needed (no answer from b-") {
			t.Errorf("the reason is %v", err)
		}
		e.start("b")
		eventually(t, "a leader is known", func() bool { known, _ := a.LeaderKnown(); return known })
		if ended() {
			t.Error("a caller is turned away although there is a leader")
		}
		propose(t, a, register(2))
	})
}

// A caller that has given up must learn that nothing happened, not that anything may have.
func TestAnEndedContextProposesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		leader := e.replicas["a"]
		_, term := leader.Leadership()
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range 300 { // the queue may also give a proposal back in time
			var err error
			switch i % 3 {
			case 0:
				_, err = leader.Propose(ended, register(i))
			case 1:
				_, err = leader.ProposeAsLeader(ended, term, register(i))
			default:
				_, err = e.replicas["b"].Propose(ended, register(i))
			}
			if !errors.Is(err, context.Canceled) || errors.Is(err, cluster.ErrUnknownOutcome) {
				t.Fatalf("proposal %d: %v", i, err)
			}
		}
		if synctest.Sleep(time.Second); leader.View().NodeCount() != 0 {
			t.Error("a proposal took effect")
		}
	})
}

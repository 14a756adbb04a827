package cluster_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func TestTheStatesClockFollowsMostVoters(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		e := newEnsemble(t)
		offsets := map[string]*atomic.Int64{"a": {}, "b": {}, "c": {}}
		for name, offset := range offsets {
			e.start(name, func(o *cluster.Options) {
				o.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
			})
		}
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		a := e.replicas["a"]

		offsets["a"].Store(int64(-year))
		synctest.Sleep(time.Minute)
		if behind := time.Since(a.View().Clock()); behind > 2*time.Minute || !strings.Contains(a.ClockNote(), "Correct the clocks") {
			t.Errorf("one leader has set the clock back by %v, and says %q", behind, a.ClockNote())
		}

		offsets["a"].Store(int64(2 * year))
		propose(t, a, register(1))
		offsets["a"].Store(int64(year))
		synctest.Sleep(15 * time.Second)
		if ahead := time.Until(a.View().Clock()); ahead < 2*year-time.Minute {
			t.Errorf("a leader that is still ahead of the others has set the clock to %v from now", ahead)
		}
		offsets["a"].Store(0)
		synctest.Sleep(15 * time.Second)
		for name, replica := range e.replicas {
			for node := range replica.View().Nodes() {
				if replica.View().Clock().After(time.Now()) || node.CreatedAt.After(time.Now()) || replica.ClockNote() != "" {
					t.Errorf("%s: clock %v, a node of %v, note %q", name, replica.View().Clock(), node.CreatedAt, replica.ClockNote())
				}
			}
		}
	})
}

func TestANewLeaderMendsTheTimesThatTheLastOneLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var offset atomic.Int64
		a := e.start("a", func(o *cluster.Options) {
			o.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		})
		e.start("b")
		e.start("c")
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		synctest.Sleep(15 * time.Second)
		offset.Store(int64(time.Hour))
		propose(t, a, register(1))
		offset.Store(0)
		pastTheNode := &slimcppb.Command_SetClockBack{SetClockBack: &slimcppb.SetClockBack{Position: 1}}
		propose(t, a, &slimcppb.Command{Term: a.Raft().CurrentTerm(), Payload: pastTheNode})
		if _, left := a.View().TimeAhead(); !left {
			t.Fatal("nothing is left to mend")
		}
		e.transfer("b")
		synctest.Sleep(15 * time.Second)
		if _, left := a.View().TimeAhead(); left {
			t.Error("a record keeps a time ahead")
		}
	})
}

func TestTheSmallestVoterLimitsTheNames(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var small atomic.Int64
		e.start("a")
		e.start("b", func(o *cluster.Options) { o.MemoryLimit = func() int64 { return 1 << 30 } })
		e.start("c", func(o *cluster.Options) { o.MemoryLimit = small.Load })
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		expect := func(what string, memory int64) {
			t.Helper()
			synctest.Sleep(15 * time.Second)
			limit, _ := e.replicas["a"].View().NameLimit()
			if limit.GetCapacity() != uint64(budget.Names(memory, 0, 0)) || limit.GetAllowed() != uint64(budget.Names(memory, 0, 100)/2) {
				t.Errorf("%s: %v", what, limit)
			}
		}
		expect("one voter has a limit", 1<<30)
		small.Store(128 << 20)
		expect("another is resized", 128<<20)
		e.kill("c")
		expect("that one is killed", 128<<20)
		e.transfer("b")
		expect("the next leader has never heard from it", 128<<20)
		e.start("c", func(o *cluster.Options) { o.MemoryLimit = nil })
		synctest.Sleep(15 * time.Second)
		expect("it returns without a limit", 1<<30)
	})
}

package outbox

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestBoundFollowsTheMemoryLimit(t *testing.T) {
	for limit, want := range map[int64]int{0: 256 << 20, 128 << 20: 32 << 20, 8 << 30: 256 << 20} {
		if got := NewPool(limit).Totals().Bound; got != want {
			t.Errorf("under a limit of %d the bound is %d, want %d", limit, got, want)
		}
	}
}

func TestFullPoolDropsOnlyFromItsLargestOutboxes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(64 << 20)
		hung := func() *link {
			l := open(t, pool, 64*kB)
			l.setHanging(true)
			return l
		}
		early, late, modest, healthy := hung(), hung(), hung(), open(t, pool, siteWindow)
		early.pour(bulk, 400, 50*kB, MB)
		waited := max(late.pour(bulk, 400, 50*kB, MB), modest.pour(bulk, 40, 50*kB, MB), healthy.pour(bulk, 5, 4*MB, 100*MB))
		first, second, totals := early.State(), late.State(), pool.Totals()
		if waited > 0 || totals.Memory > totals.Bound || min(first.Bytes, second.Bytes) < 5*MB || totals.Dropped != first.Dropped+second.Dropped {
			t.Errorf("a node has waited %v; the outboxes have %+v and %+v, and the pool %+v", waited, first, second, totals)
		}
		for l, loses := range map[*link]bool{early: true, late: true, modest: false, healthy: false} {
			if missing := l.missing(); loses != (len(missing) > 0) {
				t.Errorf("a site that may lose messages (%t) lacks %v", loses, missing)
			}
		}
	})
}

func TestFastSitesInAFullPoolWaitAndPushNothingOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(32 << 20)
		hung := open(t, pool, 64*kB)
		hung.setHanging(true)
		hung.pour(bulk, 10, 50*kB, 50*kB)
		links := []*link{hung}
		var senders sync.WaitGroup
		for range 5 {
			l := open(t, pool, siteWindow)
			l.with(func() { l.lineRate = MB })
			links = append(links, l)
			senders.Go(func() {
				for range 100 {
					if l.send(bulk, 60*kB); pool.Totals().Memory > pool.bound+5*(bufferBytes+sessionOverhead) {
						t.Errorf("the pool has %+v", pool.Totals())
					}
				}
			})
		}
		senders.Wait()
		for _, l := range links {
			if missing := l.missing(); len(missing) > 0 {
				t.Errorf("missing: %v", missing)
			}
		}
	})
}

func TestFloodOfSmallSessionsKeepsTheBoundAndLosesItsOwnMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(8 << 20)
		l := open(t, pool, 1)
		l.setHanging(true)
		for range 5 {
			l.sendAs("bystander", chat, 20*kB)
		}
		<-time.After(2 * stepTime)
		for session := range uint32(5000) {
			l.send(100+session, 0)
		}
		l.sendAs("bystander", chat, 20*kB)
		synctest.Wait()
		if state := l.State(); state.Messages*(blockBytes+sessionOverhead) > pool.bound {
			t.Errorf("the outbox has %+v", state)
		}
		if missing := l.missing(); len(missing) == 0 || missing[chat] > 0 {
			t.Errorf("%d sessions have lost messages, and the bystander's %d", len(missing), missing[chat])
		}
	})
}

// No message can be dropped here, since each has begun to leave.
func TestGroupThatFillsThePoolWithManyLinksEndsItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(64 << 20)
		bystander := open(t, pool, 64*kB)
		bystander.setHanging(true)
		bystander.pour(bulk, 100, 60*kB, MB)
		var links []*link
		for range 8 {
			l := openFor(t, pool, "tenant", 1)
			l.setHanging(true)
			if waited := l.send(bulk, 4*MB); waited > stepTime+holdInterval {
				t.Errorf("the node has waited %v", waited)
			}
			links = append(links, l)
		}
		<-time.After(2 * drainTime)
		ended := 0
		for _, l := range links {
			l.with(func() {
				if errors.Is(l.err, errOverrun) {
					ended++
				}
			})
		}
		if totals := pool.Totals(); ended != 6 || totals.Dropped != 6 || totals.Memory > totals.Bound {
			t.Errorf("%d links have ended, and the pool has %+v", ended, totals)
		}
		if missing := bystander.missing(); len(missing) > 0 {
			t.Errorf("the bystander lacks %v", missing)
		}
	})
}

func TestFullPoolHoldsBackOnlyTheSitesAboveTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(64 << 20)
		large, small := open(t, pool, siteWindow), open(t, pool, siteWindow)
		large.with(func() { large.lineRate = MB })
		small.with(func() { small.lineRate = 100 * kB })
		var senders sync.WaitGroup
		senders.Go(func() { large.pour(bulk, 500, 60*kB, 100*MB) })
		<-time.After(time.Second)
		if waited := small.pour(bulk, 20, 50*kB, MB); waited > 0 || small.State().HoldsBack || !large.State().HoldsBack {
			t.Errorf("the node has waited %v; the outboxes have %+v and %+v", waited, small.State(), large.State())
		}
		senders.Wait()
	})
}

func TestLargestGroupLosesFirstAlsoIfAnotherExceedsItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(64 << 20)
		hung := func(size int) *link {
			l := open(t, pool, 64*kB)
			l.setHanging(true)
			l.pour(bulk, size/(50*kB), 50*kB, MB)
			return l
		}
		large, medium, small := hung(8*MB), hung(5500*kB), hung(2*MB)
		if large.State().Dropped == 0 || medium.State().Dropped > 0 || small.State().Dropped > 0 {
			t.Errorf("the outboxes have %+v, %+v and %+v", large.State(), medium.State(), small.State())
		}
	})
}

package reconciler

import (
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
)

func TestAListWeighsTheNamesThatNoDigestStandsFor(t *testing.T) {
	for what, test := range map[string]struct {
		reason                          resync.Reason
		ownsNames, excepts, hasDiffered bool
		names                           int
	}{
		"connections alone":             {reason: resync.ConnectionsOnlyStart, ownsNames: true},
		"a digest of all routes":        {reason: resync.AnnouncementBurst},
		"a digest beside own names":     {reason: resync.AnnouncementBurst, ownsNames: true, names: 2},
		"a digest that excepts a name":  {reason: resync.AnnouncementBurst, excepts: true, names: 1},
		"a list after a digest differs": {reason: resync.AnnouncementBurst, hasDiffered: true, names: 2},
	} {
		lag(t, func(l *lagging) {
			id := l.routed().id
			link, _ := l.pair()
			l.changeSecond(3, false)
			if test.ownsNames {
				id = link.DestGroup + "/n1"
			}
			d := listDriver{driverState: &driverState{id: id, mirror: mirror.New()}}
			d.mirror.GetOrAddLink(link.ID).Routes[timerName.Key()] = mirror.Route{}
			d.mirror.DigestMismatched = test.hasDiffered
			if test.excepts {
				d.mirror.UncertainNames = map[fsm.NameKey]struct{}{timerName.Key(): {}}
			}
			d.readSchedule.Request(test.reason)
			if got, want := d.listBytes(l.store.View()), resync.ConnectionListBytes+test.names*resync.BriefRouteBytes; got != want {
				t.Errorf("%s: the weight is %d bytes, want %d", what, got, want)
			}
		})
	}
}

func TestAFullStateWeighsItsRoutesUpToTheBudget(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		d.mu.Lock()
		defer d.mu.Unlock()
		if got, want := d.fullStateBytes(2), 3*resync.EncodedRouteBytes; got != want {
			t.Errorf("one held route and two new ones weigh %d bytes, want %d", got, want)
		}
		if got, want := d.fullStateBytes(1_000_000), resync.MemoryBudget(l.view()); got != want {
			t.Errorf("a million routes weigh %d bytes, want %d", got, want)
		}
	})
}

func TestADialThatFindsNoQuotaIsTestedAgainOnlyWhenItHasSome(t *testing.T) {
	lag(t, func(l *lagging) {
		d, view := l.routed(), l.view()
		link, _ := l.pair()
		large, small := resync.PermitKey{NodeID: "large"}, resync.PermitKey{NodeID: "small"}
		l.memoryLimiter.Acquire(large, resync.RankOnDemand, resync.MemoryBudget(view)/4*3)
		l.memoryLimiter.Acquire(small, resync.RankOnDemand, resync.MemoryBudget(view)/4)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.slot.Execute(d.links.sendFullState(view, link, dialfailure.Refused))
		d.slot.Execute(d.links.dialByFullState(view, link))
		l.expect(0, d.id, dials, "the dial is tested while it waits for room")

		l.memoryLimiter.Release(large)
		l.memoryLimiter.Release(small)
		d.slot.Execute(d.links.dialByFullState(view, link))
		l.expect(1, d.id, dials, "the dial is tested in its turn")
		if d.links.awaitedQuotaBytes != 0 {
			t.Error("the next dial would take room before its test has passed")
		}
	})
}

func TestADialGetsItsQuotaWhileALargerListOfItsNodeWaits(t *testing.T) {
	lag(t, func(l *lagging) {
		d, budget := l.routed(), resync.MemoryBudget(l.view())
		large, small := resync.PermitKey{NodeID: "large"}, resync.PermitKey{NodeID: "small"}
		l.memoryLimiter.Acquire(large, resync.RankOnDemand, budget/4*3)
		l.memoryLimiter.Acquire(small, resync.RankOnDemand, budget/4)
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.acquireFullStateQuota(slot.Links, budget/4) || d.acquireListQuota(budget/2) {
			t.Fatal("a request has found room in a full budget")
		}
		l.memoryLimiter.Release(small)
		if l.memoryLimiter.Acquire(small, resync.RankOnDemand, budget/4) {
			t.Error("the free room has not gone to the dial")
		}
		if d.acquireListQuota(budget/2) || !d.acquireFullStateQuota(slot.Links, budget/4) {
			t.Error("the list has taken the room of the dial")
		}
		l.memoryLimiter.Release(small)

		// The list's turn comes when nobody wants the list any more.
		l.memoryLimiter.Release(large)
		d.yieldUnusedQuota(slot.Routes)
		if !l.memoryLimiter.Acquire(large, resync.RankOnDemand, budget/4*3) {
			t.Error("the list keeps room that it does not use")
		}
		l.memoryLimiter.Release(large)
	})
}

func TestAListThatNobodyWantsHoldsUpNoFullState(t *testing.T) {
	for why, end := range map[string]func(*driver){
		"its caller gives up": func(d *driver) { _ = d.lists.cancelRequest(&listRequest{}) },
		"its session ends":    func(d *driver) { d.stop(ErrSessionOver) },
	} {
		lag(t, func(l *lagging) {
			d, budget := l.routed(), resync.MemoryBudget(l.view())
			first, last := resync.PermitKey{NodeID: "first"}, resync.PermitKey{NodeID: "last"}
			defer l.memoryLimiter.Release(first)
			defer l.memoryLimiter.Release(last)
			l.memoryLimiter.Acquire(first, resync.RankOnDemand, budget/2)
			d.mu.Lock()
			granted := d.acquireListQuota(budget)
			d.mu.Unlock()
			if granted || l.memoryLimiter.Acquire(last, resync.RankOnDemand, budget/3) {
				t.Fatal("the list and the request behind it do not wait")
			}
			if end(d); !l.memoryLimiter.Acquire(last, resync.RankOnDemand, budget/3) {
				t.Errorf("the list keeps its place after %s", why)
			}
		})
	}
}

func TestOnlyTheRequestInFlightKeepsItsQuota(t *testing.T) {
	for _, isList := range []bool{true, false} {
		lag(t, func(l *lagging) {
			d, budget := l.routed(), resync.MemoryBudget(l.view())
			fits := func(bytes int) bool {
				other := resync.PermitKey{NodeID: "other"}
				defer l.memoryLimiter.Release(other)
				return l.memoryLimiter.Acquire(other, resync.RankOnDemand, bytes)
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			// Both places are granted, and the request uses the second, which has half of the budget.
			if isList {
				d.acquireFullStateQuota(slot.Links, budget/8)
				d.acquireListQuota(budget / 2)
			} else {
				d.acquireListQuota(budget / 8)
				d.acquireFullStateQuota(slot.Links, budget/2)
			}
			d.slot.Execute(d.sendRequest(slot.Request{
				Calls: []slot.Call{{ListRoutes: true}}, KeepsMemoryQuota: true,
				Then: func() slot.Next { return slot.Done(slot.Nothing) },
			}))
			if d.yieldUnusedQuota(slot.Links); !fits(budget / 2) {
				t.Errorf("a list is in flight: %v; the other place keeps its room", isList)
			}
			if d.cancelListQuota(); fits(budget/2 + 1) {
				t.Errorf("a list is in flight: %v; the request has lost its room", isList)
			}
			if d.yieldQuota(); !fits(budget / 4 * 3) {
				t.Errorf("a list is in flight: %v; the request does not give its room back", isList)
			}
		})
	}
}

// fillBudget takes all room. The function frees it, and reports whether the drivers then leave it unused.
func (l *lagging) fillBudget() (release func() (isUnused bool)) {
	large, small, budget := resync.PermitKey{NodeID: "large"}, resync.PermitKey{NodeID: "small"}, resync.MemoryBudget(l.view())
	fill := func() bool {
		return l.memoryLimiter.Acquire(large, resync.RankOnDemand, budget/4*3) && l.memoryLimiter.Acquire(small, resync.RankOnDemand, budget/4)
	}
	leave := func() {
		l.memoryLimiter.Release(small)
		l.memoryLimiter.Release(large)
	}
	fill()
	return func() bool {
		leave()
		synctest.Wait()
		defer leave()
		return fill()
	}
}

func TestARequestedListHasQuotaFromItsGrantUntilItsAnswer(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		release := l.fillBudget()
		withdrawn := &listRequest{why: resync.Operator, deliver: func(southbound.Answer) {}}
		_ = d.lists.enqueue(withdrawn)
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, deliver: withdrawn.deliver})
		synctest.Wait()
		_ = d.lists.cancelRequest(withdrawn)
		l.expect(0, d.id, listsNames, "the list is read without room")
		if release() {
			t.Error("the list takes no room")
		}
		asked := l.asked(d.id, listsNames)
		if len(asked) != 1 {
			t.Fatalf("%d lists are read, want 1", len(asked))
		}
		if asked[0].answer(southbound.Answer{}); !release() {
			t.Error("the list keeps its room after the answer")
		}
	})
}

func TestAFullStateThatIsNoLongerNeededPassesItsQuotaOn(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		release := l.fillBudget()
		d.mu.Lock()
		d.acquireFullStateQuota(slot.Links, resync.EncodedRouteBytes)
		d.mu.Unlock()
		if !release() {
			t.Error("the driver keeps room that it does not use")
		}
	})
}

func TestAListAndAPassOverTheRoutesLeaveADialItsQuota(t *testing.T) {
	lag(t, func(l *lagging) {
		d, budget, other := l.routed(), resync.MemoryBudget(l.view()), resync.PermitKey{NodeID: "other"}
		defer l.memoryLimiter.Release(other)
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, wantsConnections: true, deliver: func(southbound.Answer) {}})
		synctest.Wait() // The node does not answer, so the next request waits.
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, deliver: func(southbound.Answer) {}})
		d.mu.Lock()
		defer d.mu.Unlock()
		d.acquireFullStateQuota(slot.Links, budget/2)
		d.lists.mayServeListRequest(l.view())
		d.yieldUnusedQuota(slot.Routes)
		if l.memoryLimiter.Acquire(other, resync.RankOnDemand, budget/4*3) {
			t.Error("the dial has lost its room in a look at the routes")
		}
	})
}

func TestAWithdrawnRouteListHoldsUpNothingBehindIt(t *testing.T) {
	lag(t, func(l *lagging) {
		d, budget := l.routed(), resync.MemoryBudget(l.view())
		large, small := resync.PermitKey{NodeID: "large"}, resync.PermitKey{NodeID: "small"}
		defer l.memoryLimiter.Release(large)
		defer l.memoryLimiter.Release(small)
		l.memoryLimiter.Acquire(large, resync.RankOnDemand, budget/4*3)
		l.memoryLimiter.Acquire(small, resync.RankOnDemand, budget/4)
		routes := &listRequest{why: resync.Operator, deliver: func(southbound.Answer) {}}
		_ = d.lists.enqueue(routes)
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, wantsConnections: true, deliver: routes.deliver})
		synctest.Wait()
		_ = d.lists.cancelRequest(routes)
		synctest.Wait()
		l.expect(1, d.id, lists, "the connections are asked for")

		d.mu.Lock()
		defer d.mu.Unlock()
		if l.memoryLimiter.Release(small); !l.memoryLimiter.Acquire(small, resync.RankOnDemand, budget/4) {
			t.Error("the withdrawn list has kept its place")
		}
	})
}

package reconciler

import (
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

func TestAListWeighsTheNamesThatNoDigestStandsFor(t *testing.T) {
	for what, test := range map[string]struct {
		reason                          resync.Reason
		ownsNames, excepts, hasDiffered bool
		names                           int
	}{
		"connections alone":             {reason: resync.ShortStart, ownsNames: true},
		"a digest of all routes":        {reason: resync.Burst},
		"a digest beside own names":     {reason: resync.Burst, ownsNames: true, names: 2},
		"a digest that excepts a name":  {reason: resync.Burst, excepts: true, names: 1},
		"a list after a digest differs": {reason: resync.Burst, hasDiffered: true, names: 2},
	} {
		lag(t, func(l *lagging) {
			id := l.routed().id
			link, _ := l.pair()
			l.changeSecond(3, false)
			if test.ownsNames {
				id = link.DestGroup + "/n1"
			}
			d := listDriver{target: &target{id: id, mirror: mirror.New()}}
			d.mirror.Add(link.ID).Routes[timerName.Key()] = mirror.Route{}
			d.mirror.Mismatched = test.hasDiffered
			if test.excepts {
				d.mirror.Unconfirmed = map[fsm.NameKey]struct{}{timerName.Key(): {}}
			}
			d.reads.Request(test.reason)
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
		if got, want := d.fullStateBytes(1_000_000), resync.Budget(l.view()); got != want {
			t.Errorf("a million routes weigh %d bytes, want %d", got, want)
		}
	})
}

func TestADialThatFindsNoRoomIsTestedAgainOnlyInItsTurn(t *testing.T) {
	lag(t, func(l *lagging) {
		d, view := l.routed(), l.view()
		link, _ := l.pair()
		large, small := resync.Reader{NodeID: "large"}, resync.Reader{NodeID: "small"}
		l.lists.Acquire(large, resync.RankUnscheduled, resync.Budget(view)/4*3)
		l.lists.Acquire(small, resync.RankUnscheduled, resync.Budget(view)/4)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.slot.Follow(d.links.sendFullState(view, link, dialfailure.Refused))
		d.slot.Follow(d.links.dialUnbounded(view, link))
		l.expect(0, d.id, dials, "the dial is tested while it waits for room")

		l.lists.Leave(large)
		l.lists.Leave(small)
		d.slot.Follow(d.links.dialUnbounded(view, link))
		l.expect(1, d.id, dials, "the dial is tested in its turn")
		if d.links.awaitedBytes != 0 {
			t.Error("the next dial would take room before its test has passed")
		}
	})
}

func TestADialGetsItsTurnWhileALargerListOfItsNodeWaits(t *testing.T) {
	lag(t, func(l *lagging) {
		d, budget := l.routed(), resync.Budget(l.view())
		large, small := resync.Reader{NodeID: "large"}, resync.Reader{NodeID: "small"}
		l.lists.Acquire(large, resync.RankUnscheduled, budget/4*3)
		l.lists.Acquire(small, resync.RankUnscheduled, budget/4)
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.takeRoom(slot.Links, budget/4) || d.takeRoomForList(budget/2) {
			t.Fatal("a request has found room in a full budget")
		}
		l.lists.Leave(small)
		if l.lists.Acquire(small, resync.RankUnscheduled, budget/4) {
			t.Error("the free room has not gone to the dial")
		}
		if d.takeRoomForList(budget/2) || !d.takeRoom(slot.Links, budget/4) {
			t.Error("the list has taken the room of the dial")
		}
		l.lists.Leave(small)

		// The list's turn comes when nobody wants the list any more.
		l.lists.Leave(large)
		d.yieldUnusedRoom(slot.Routes)
		if !l.lists.Acquire(large, resync.RankUnscheduled, budget/4*3) {
			t.Error("the list keeps room that it does not use")
		}
		l.lists.Leave(large)
	})
}

func TestAListThatNobodyWantsHoldsUpNoFullState(t *testing.T) {
	for why, end := range map[string]func(*driver){
		"its caller gives up": func(d *driver) { _ = d.lists.withdraw(&listRequest{}) },
		"its session ends":    func(d *driver) { d.stop(ErrSessionOver) },
	} {
		lag(t, func(l *lagging) {
			d, budget := l.routed(), resync.Budget(l.view())
			first, last := resync.Reader{NodeID: "first"}, resync.Reader{NodeID: "last"}
			defer l.lists.Leave(first)
			defer l.lists.Leave(last)
			l.lists.Acquire(first, resync.RankUnscheduled, budget/2)
			d.mu.Lock()
			granted := d.takeRoomForList(budget)
			d.mu.Unlock()
			if granted || l.lists.Acquire(last, resync.RankUnscheduled, budget/3) {
				t.Fatal("the list and the request behind it do not wait")
			}
			if end(d); !l.lists.Acquire(last, resync.RankUnscheduled, budget/3) {
				t.Errorf("the list keeps its place after %s", why)
			}
		})
	}
}

func TestOnlyTheRequestInFlightKeepsItsRoom(t *testing.T) {
	for _, isList := range []bool{true, false} {
		lag(t, func(l *lagging) {
			d, budget := l.routed(), resync.Budget(l.view())
			fits := func(bytes int) bool {
				other := resync.Reader{NodeID: "other"}
				defer l.lists.Leave(other)
				return l.lists.Acquire(other, resync.RankUnscheduled, bytes)
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			// Both places are granted, and the request uses the second, which has half of the budget.
			if isList {
				d.takeRoom(slot.Links, budget/8)
				d.takeRoomForList(budget / 2)
			} else {
				d.takeRoomForList(budget / 8)
				d.takeRoom(slot.Links, budget/2)
			}
			d.slot.Follow(d.ask(slot.Request{
				Calls: []southbound.Call{{ListRoutes: true}}, Room: true,
				Handle: func([]southbound.Answer) slot.Next { return slot.Done(slot.Nothing) },
			}))
			if d.yieldUnusedRoom(slot.Links); !fits(budget / 2) {
				t.Errorf("a list is in flight: %v; the other place keeps its room", isList)
			}
			if d.forgoRoomForList(); fits(budget/2 + 1) {
				t.Errorf("a list is in flight: %v; the request has lost its room", isList)
			}
			if d.yieldRoom(); !fits(budget / 4 * 3) {
				t.Errorf("a list is in flight: %v; the request does not give its room back", isList)
			}
		})
	}
}

// fillBudget takes all room. The function frees it, and reports whether the drivers then leave it unused.
func (l *lagging) fillBudget() (release func() (isUnused bool)) {
	large, small, budget := resync.Reader{NodeID: "large"}, resync.Reader{NodeID: "small"}, resync.Budget(l.view())
	fill := func() bool {
		return l.lists.Acquire(large, resync.RankUnscheduled, budget/4*3) && l.lists.Acquire(small, resync.RankUnscheduled, budget/4)
	}
	leave := func() {
		l.lists.Leave(small)
		l.lists.Leave(large)
	}
	fill()
	return func() bool {
		leave()
		synctest.Wait()
		defer leave()
		return fill()
	}
}

func TestARequestedListHasRoomFromItsTurnUntilItsAnswer(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		release := l.fillBudget()
		withdrawn := &listRequest{why: resync.Operator, deliver: func(southbound.Answer) {}}
		_ = d.lists.enqueue(withdrawn)
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, deliver: withdrawn.deliver})
		synctest.Wait()
		_ = d.lists.withdraw(withdrawn)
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

func TestAFullStateThatIsNoLongerNeededPassesItsTurnOn(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		release := l.fillBudget()
		d.mu.Lock()
		d.takeRoom(slot.Links, resync.EncodedRouteBytes)
		d.mu.Unlock()
		if !release() {
			t.Error("the driver keeps room that it does not use")
		}
	})
}

func TestAListAndALookAtTheRoutesLeaveADialItsRoom(t *testing.T) {
	lag(t, func(l *lagging) {
		d, budget, other := l.routed(), resync.Budget(l.view()), resync.Reader{NodeID: "other"}
		defer l.lists.Leave(other)
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, connections: true, deliver: func(southbound.Answer) {}})
		synctest.Wait() // The node does not answer, so the next request waits.
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, deliver: func(southbound.Answer) {}})
		d.mu.Lock()
		defer d.mu.Unlock()
		d.takeRoom(slot.Links, budget/2)
		d.lists.mayServe(l.view())
		d.yieldUnusedRoom(slot.Routes)
		if l.lists.Acquire(other, resync.RankUnscheduled, budget/4*3) {
			t.Error("the dial has lost its room in a look at the routes")
		}
	})
}

func TestAWithdrawnRouteListHoldsUpNothingBehindIt(t *testing.T) {
	lag(t, func(l *lagging) {
		d, budget := l.routed(), resync.Budget(l.view())
		large, small := resync.Reader{NodeID: "large"}, resync.Reader{NodeID: "small"}
		defer l.lists.Leave(large)
		defer l.lists.Leave(small)
		l.lists.Acquire(large, resync.RankUnscheduled, budget/4*3)
		l.lists.Acquire(small, resync.RankUnscheduled, budget/4)
		routes := &listRequest{why: resync.Operator, deliver: func(southbound.Answer) {}}
		_ = d.lists.enqueue(routes)
		_ = d.lists.enqueue(&listRequest{why: resync.Operator, connections: true, deliver: routes.deliver})
		synctest.Wait()
		_ = d.lists.withdraw(routes)
		synctest.Wait()
		l.expect(1, d.id, lists, "the connections are asked for")

		d.mu.Lock()
		defer d.mu.Unlock()
		if l.lists.Leave(small); !l.lists.Acquire(small, resync.RankUnscheduled, budget/4) {
			t.Error("the withdrawn list has kept its place")
		}
	})
}

package reconciler

import (
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// passes returns how many passes a driver begins in ten seconds of steady changes, and the longest wait.
func passes(perSecond, nodes int) (count int, longest time.Duration) {
	var c churnLimiter
	start, marked := time.Now(), 0
	for i := range 10 * perSecond {
		marked++
		wait := c.passDelay(start.Add(time.Duration(i)*time.Second/time.Duration(perSecond)), marked, nodes)
		if longest = max(longest, wait); wait == 0 {
			count, marked = count+1, 0
		}
	}
	return count, longest
}

func TestOnlyABusyNodeOfALargeFleetGathersItsNames(t *testing.T) {
	for _, c := range []struct{ perSecond, nodes int }{{20, 10_000}, {200, 4}} {
		if _, longest := passes(c.perSecond, c.nodes); longest > 0 {
			t.Errorf("%+v: a name waits for %v", c, longest)
		}
	}
	if count, longest := passes(200, 10_000); count > 200 || longest > maxTick {
		t.Errorf("2,000 changes take %d passes, and one waits for %v", count, longest)
	}
	var c churnLimiter
	now := time.Now()
	if c.passDelay(now, 1000, 10_000); c.passDelay(now, 1, 10_000) > 0 {
		t.Error("one large announcement delays the next name")
	}
}

func TestConfirmationsUnderChurnAreFewAndTheLastIsNotLost(t *testing.T) {
	lag(t, func(l *lagging) {
		d, proposals, sequence := l.routed(), 0, uint64(2)
		l.hold = func(command *slimcppb.Command) {
			if command.GetNodeReconciled().GetNodeId() == d.id {
				proposals++
			}
		}
		follow := func() {
			if rest(); l.view().Index() < l.store.View().Index() {
				l.catchUp()
			}
		}
		change := func() (index uint64) {
			sequence++
			l.changeSecond(sequence, sequence%2 == 0)
			index = l.store.View().Index()
			l.catchUp()
			follow() // The driver may wait to see a confirmation of its own.
			asked := l.asked(d.id, func(southbound.Call) bool { return true })
			if len(asked) != 1 || lists(asked[0].Call) {
				t.Fatalf("one change takes the requests %v", asked)
			}
			asked[0].answer(southbound.Answer{AllRoutesDone: true})
			follow()
			return index
		}
		confirmed := func(index uint64) bool {
			node, _ := l.store.View().Node(d.id)
			return node.Acked >= index
		}
		for range 2 {
			wait(time.Minute)
			if proposals = 0; !confirmed(change()) || proposals != 1 {
				t.Errorf("a lone change is not confirmed at once, by one proposal: there are %d", proposals)
			}
			var last uint64
			for began := time.Now(); time.Since(began) < 5*time.Second || confirmed(last) && proposals < 100; {
				last = change()
			}
			wait(confirmInterval)
			if follow(); !confirmed(last) || proposals > confirmBurst+7 {
				t.Errorf("5 s of changes take %d proposals; the last change is confirmed: %v", proposals, confirmed(last))
			}
		}
	})
}

// makeBusy has a driver wait for the next beat, as if a pass under heavy churn had just begun.
func (d *driver) makeBusy() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.routes.churn.namesPerSecond, d.routes.churn.lastPassAt = 2*busyNamesPerSecond, time.Now()
}

func TestABusyDriverSleepsUntilItsTickAndNoLonger(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		l.changeSecond(3, false)
		d.makeBusy()
		l.dispatchChanges(l.changes())
		synctest.Wait()
		if len(l.asked(d.id, setsRoutes)) > 0 {
			t.Fatal("a route is sent before the beat")
		}
		if d.markDirty(timerName.Key(), 0) {
			t.Error("a name wakes a driver that is queued for its beat")
		}
		wait(maxTick)
		l.setRoutes()
		if !d.markDirty(timerName.Key(), 0) {
			t.Error("a name does not wake the driver after its beat")
		}
	})
}

// deferConfirmation has a node set a route whose confirmation must wait for confirmInterval. The
// result reports whether the log has that confirmation.
func (l *lagging) deferConfirmation(d *driver) (confirmed func() bool) {
	l.t.Helper()
	d.mu.Lock()
	d.routes.churn.confirmBurstRefilledAt = time.Now().Add(confirmBurst * confirmInterval)
	d.mu.Unlock()
	l.changeSecond(3, false)
	index := l.store.View().Index()
	confirmed = func() bool {
		node, _ := l.store.View().Node(d.id)
		return node.Acked >= index
	}
	l.catchUp()
	for _, asked := range l.asked(d.id, setsRoutes) {
		asked.answer(southbound.Answer{AllRoutesDone: true})
	}
	if rest(); confirmed() {
		l.t.Fatal("the confirmation has not waited")
	}
	return confirmed
}

// A change of links or paths marks all names, and a drain waits for its confirmation.
func TestAPassOverAllNamesIsConfirmedAtOnceDespiteChurn(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		confirmed := l.deferConfirmation(d)
		d.markAllDirty(0)
		l.enqueue(d.id)
		if rest(); !confirmed() {
			t.Error("the confirmation waits like a routine one")
		}
	})
}

func TestALaterRouteThatWaitsDelaysNoEarlierConfirmation(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		confirmed := l.deferConfirmation(d)
		d.mu.Lock()
		d.routes.batch.BlockConfirmation()
		d.mu.Unlock()
		if wait(confirmInterval); !confirmed() {
			t.Error("the log is not told of the route that the node has set")
		}
	})
}

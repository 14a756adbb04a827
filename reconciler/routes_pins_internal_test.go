package reconciler

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/pins"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

// installPinned adds a pinned route of timerName to the mirror.
func installPinned(d *driver, link *fsm.Link) mirror.Key {
	route := mirror.Key{LinkID: link.ID, Name: timerName.Key()}
	d.mirror.RecordSet(route, false)
	d.mirror.RecordPin(route, true)
	return route
}

// otherInstance returns a route over the same link for another instance of the route's service.
func otherInstance(route mirror.Key) mirror.Key {
	name := route.Name.Name()
	name.ID = fsm.InstanceID{7}
	return mirror.Key{LinkID: route.LinkID, Name: name.Key()}
}

func TestOnlyARouteThatIsSureToStayReplacesATemporaryRoute(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		installed := installPinned(d, link)
		want := func(count int, when string, removed ...mirror.Key) {
			if temporaries := pins.TemporaryRoutes(view, d.mirror, []mirror.Key{otherInstance(installed)}, removed); len(temporaries) != count {
				t.Errorf("if the other route %s, the temporary routes are %v", when, temporaries)
			}
		}
		want(0, "stays")
		want(1, "is deleted", installed)
		d.mirror.RoutesAreGuessed = true
		want(1, "is only guessed")
	})
}

func TestDialSetsNoRouteThatWasPinnedOverTheLastConnection(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		d.mirror.RecordPinnedSets([]mirror.Key{{LinkID: link.ID, Name: timerName.Key()}})
		if routes := d.routes.routesSentWithDial(view, link); len(routes) > 0 {
			t.Errorf("the dial has the routes %v", routes)
		}
	})
}

func TestRenewalCountsAsAnInterruptionAndDeletesItsRouteOnce(t *testing.T) {
	withSidecarSource(t, func(t *testing.T, d *driver, log *lone, link *fsm.Link) {
		installPinned(d, link)
		log.register(time.Now(), d.group, "late")
		log.announce(time.Now(), log.register(time.Now(), link.DestGroup, "member"))
		view := log.store.View()
		var next routeStep
		for range 2 { // The second time, the step has the deletion already, as for a name that the node must give up.
			next.addRenewals(d.routes.pinsAt(view), desired.LookUp(view, timerName.Key()), []*fsm.Link{link})
		}
		if len(next.deletes) != 1 || next.interruptedRouteCount != 1 {
			t.Errorf("the step deletes %v, and counts %d interruptions", next.deletes, next.interruptedRouteCount)
		}
	})
}

// If the answer is lost, a second pin would leave a route behind.
func TestARouteCountsAsPinnedBeforeTheNodeAnswers(t *testing.T) {
	route := mirror.Key{LinkID: "link", Name: timerName.Key()}
	for node, callsOf := range map[string]func(*mirror.Mirror, []mirror.Key, func(pins.Result)) []slot.Call{
		"without peers": pinCalls, "with peers": repinCalls,
	} {
		m := mirror.New()
		m.RecordSet(route, false)
		if calls := callsOf(m, []mirror.Key{route}, func(pins.Result) {}); len(calls) == 0 || !m.Route(route).IsPinned() {
			t.Errorf("a node %s gets %d calls, and its route counts as pinned: %t", node, len(calls), m.Route(route).IsPinned())
		}
	}
}

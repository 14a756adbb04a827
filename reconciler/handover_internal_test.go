package reconciler

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

func TestOnlyTheOldGatewaysWithdrawalEndsItsHandover(t *testing.T) {
	old, sibling := &driver{id: "hub/old", group: "hub"}, &driver{id: "hub/sibling", group: "hub"}
	name := fsm.NameKey{}
	h := newHandovers(func(string) {})
	h.begin(old, "link", []fsm.NameKey{name})
	if h.reported(sibling, name); h.wait(sibling, name) == 0 {
		t.Error("the sibling's withdrawal has ended the handover")
	}
	if h.reported(old, name); h.wait(sibling, name) > 0 {
		t.Error("the sibling still waits")
	}
}

func TestHandoverEndsWhenItsLinkStandsAgainAtTheSameNode(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		link, _ := l.pair()
		l.handovers.begin(d, link.ID, []fsm.NameKey{{}})
		before := *link
		before.Avoided = true
		l.followEnds(fsm.LinkChange{LinkID: link.ID, Before: &before}, l.view())
		if l.handovers.wait(&driver{group: d.group}, fsm.NameKey{}) > 0 {
			t.Error("a sibling still waits")
		}
	})
}

// A list can show that a connection is gone while its link still stands in the state. The routes are
// then set again in vain, and the node may still be telling its peers of those that it had.
func TestRefusedRouteFreesOnlyANameThatTheNodeNeverHad(t *testing.T) {
	for _, had := range []bool{true, false} {
		lag(t, func(l *lagging) {
			l.dialled()
			l.claim(1)
			l.catchUp()
			link, _ := l.pair()
			d, _ := l.driver(link.SourceNode)
			name := timerName.Key()
			if had {
				l.handovers.begin(d, link.ID, []fsm.NameKey{name})
			}
			l.change(2, &slimcppb.NameChange{})
			l.catchUp()
			l.handovers.begin(d, link.ID, []fsm.NameKey{name}) // for the route that is being set
			sets := l.asked(d.id, setsRoutes)
			if len(sets) != 1 {
				t.Fatalf("the route is set %d times", len(sets))
			}
			sets[0].answer(southbound.Answer{Ack: &controllerpb.ConfigurationCommandAck{RoutesStatus: []*controllerpb.RouteAck{
				{Route: &controllerpb.Route{Name: timerName.Wire(), LinkId: &link.ID}, ErrorMsg: "Connection with link_id " + link.ID + " not found"},
			}}})
			rest()
			if waits := l.handovers.wait(&driver{group: d.group}, name) > 0; waits != had {
				t.Errorf("the node had the route: %v; a sibling waits: %v", had, waits)
			}
		})
	}
}

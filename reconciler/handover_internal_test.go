package reconciler

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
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

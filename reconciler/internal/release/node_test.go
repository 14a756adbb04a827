package release

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func wait(d time.Duration) { <-time.After(d) }

type noChannels struct{}

func (noChannels) IsChannel(fsm.Name) bool { return false }

func nodeOfA(id string) Node {
	return Node{ID: id, Group: "a", Mirror: mirror.New(), LinkStates: linkstate.Table{}, Channels: noChannels{}}
}

// withSource plays a test in fake time, on the source of the link of statetest.NewLinked.
func withSource(t *testing.T, play func(t *testing.T, n Node, view *fsm.View, link *fsm.Link)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log, link := statetest.NewLinked(t, nil)
		play(t, nodeOfA(link.SourceNode), log.View(), link)
	})
}

func (n Node) waitToSet(view *fsm.View, link *fsm.Link) Wait {
	waits := n.Waits(view, view.ForwardingLinks(n.ID), Plan{}, Stagger{})
	return waits.BeforeSetting(link.ID, desired.LookUp(view, statetest.Name.Key()))
}

// The report of the first loss never comes. The link heals under its id, and is lost again.
func TestSecondLossOfALinkIsWaitedFor(t *testing.T) {
	withSource(t, func(t *testing.T, n Node, view *fsm.View, link *fsm.Link) {
		n.Mirror.GetOrAddLink("link")
		for loss := 1; loss <= 2; loss++ {
			n.OnLinkEnded(view, "link", maps.Keys(onlyName()))
			if left := n.waitToSet(view, link).Left; left != KeepaliveTimeout {
				t.Errorf("after loss %d the name waits for %v, want %v", loss, left, KeepaliveTimeout)
			}
			wait(time.Hour)
		}
	})
}

func TestAQuickSecondLossKeepsTheWaitForTheNamesOfTheFirst(t *testing.T) {
	withSource(t, func(t *testing.T, n Node, view *fsm.View, link *fsm.Link) {
		n.Mirror.GetOrAddLink(link.ID)
		for _, name := range []fsm.Name{statetest.Name, {C0: "org", C1: "ns", C2: "other"}} {
			n.OnLinkEnded(view, link.ID, slices.Values([]fsm.NameKey{name.Key()}))
			wait(time.Second)
		}
		if n.waitToSet(view, link).Left <= 0 {
			t.Error("the name does not wait")
		}
	})
}

// A link keeps its id when its source moves to a sibling and back.
func TestEachConnectionOfALinkIsKeptForItsFarEnd(t *testing.T) {
	withSource(t, func(t *testing.T, n Node, view *fsm.View, link *fsm.Link) {
		planOf := func(group string) Plan { return Plan{linksToKeep: map[string]bool{link.ID: group == link.DestGroup}} }
		for closing := 1; closing <= 2; closing++ {
			if left := n.RemoteEndWait(view, []string{link.ID}, planOf); left != briefTimeout {
				t.Errorf("connection %d is kept for %v, want %v", closing, left, briefTimeout)
			}
			n.OnLinkClosed(link.ID)
			wait(5 * time.Second)
		}
	})
}

func TestHowLongRoutesOverAnOldLinkAreWaitedFor(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		for name, c := range map[string]struct {
			outgoing, inFlight bool
			want               time.Duration
		}{"dialled": {true, false, KeepaliveTimeout}, "accepted": {false, false, releaseTimeout}, "being set": {true, true, KeepaliveTimeout}} {
			n := nodeOfA("a/x") // It holds no end of the link.
			var setting []mirror.Key
			observed := n.Mirror.GetOrAddLink(link.ID)
			if observed.Outgoing = c.outgoing; c.inFlight {
				setting = []mirror.Key{{LinkID: link.ID, Name: statetest.Name.Key()}}
			} else {
				n.Mirror.RecordRefusedDeletion(mirror.Key{LinkID: link.ID, Name: statetest.Name.Key()})
			}
			if found, _ := n.PendingReleases(view, setting, view.OwnLinkID); len(found) != 1 || time.Until(found[0].deadline) != c.want {
				t.Errorf("%s: the releases are %v, want one of %v", name, found, c.want)
			}
		}
	})
}

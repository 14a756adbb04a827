package siblings

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// listWithPinnedText returns a route list whose one name has the pin's suffix.
func listWithPinnedText(over controllerpb.ConnectionType) []*controllerpb.RouteEntry {
	name := push.Route(fsm.Name{C0: "org", C1: "ns", C2: "agent", ID: fsm.InstanceID{1}}, "link").GetName()
	name.StrName.StrComponent_2 += fsm.PinSuffix
	return []*controllerpb.RouteEntry{{Name: name, Connections: []*controllerpb.ConnectionEntry{{ConnectionType: over}}}}
}

// An upgrade restarts many sidecars at once, and is just when the first list shows such a text.
func TestPinnedTextThatWasListedDuringHighChurnIsPolledAfterTheNextList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newSidecarGroup(t)
		list := listWithPinnedText(controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE)
		for range churnThreshold + 1 {
			g.cutOff()
			g.register("2", false)
		}
		g.watcher.OnRoutesListed("a/1", &slimcppb.PeerSums{}, list)
		if g.isLookedAt() {
			t.Fatal("the group is polled during high churn")
		}
		g.watcher.OnRoutesListed("a/1", &slimcppb.PeerSums{}, list)
		if !g.isLookedAt() {
			t.Error("the group is not polled after the next list")
		}
	})
}

func TestPinnedTextOfARouteToAPeerIsNotTheNodesOwn(t *testing.T) {
	if names := namesWithPinnedText(listWithPinnedText(controllerpb.ConnectionType_CONNECTION_TYPE_PEER)); len(names) > 0 {
		t.Errorf("the node is blamed for %v", names)
	}
}

func TestPinnedTextIsAFaultOnlyAtANodeWithASibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEmptyGroup(t, time.Hour)
		for i, node := range []string{"1", "2"} {
			g.register(node, false)
			poll := &groupPoll{group: "a", view: g.watcher.options.Store.View()}
			faults := poll.pinnedTextFaults("a/1", listWithPinnedText(controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE))
			if hasSibling := i > 0; (faults != nil) != hasSibling {
				t.Errorf("with %d siblings the faults are %v", i, faults)
			}
		}
	})
}

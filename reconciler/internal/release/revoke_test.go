package release

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

// offering is a sibling that has a route of every name.
type offering struct{ listing }

func (offering) Offers(fsm.NameKey) bool { return true }

func TestALinkIsKeptForASiblingWithARevokedNameUntilTheWaitEnds(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		releases := []Pending{{
			Reason: slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, NodeID: link.SourceNode, LinkID: link.ID,
			names: onlyName(), deadline: time.Now().Add(KeepaliveTimeout),
		}}
		sibling := fsm.NodeID(link.SourceGroup, "x")
		plan := planGroup(view, releases, map[string]Member{sibling: offering{}})
		if !plan.mustKeepOpen(link) {
			t.Error("the link may end while a sibling has its name")
		}
		if wait(KeepaliveTimeout); plan.mustGiveUpName(sibling, desired.LookUp(view, statetest.Name.Key())) {
			t.Error("the sibling gives the name up after the end of the wait")
		}
	})
}

func TestAnUnreadNodeNeedNotGiveUpANameThatItsLinkCarries(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		for id, want := range map[string]int{link.SourceNode: 0, fsm.NodeID(link.SourceGroup, "x"): 1} {
			node, _ := view.Node(id)
			if got := len(namesNoLongerServed(view, node, onlyName())); got != want {
				t.Errorf("%s has to give up %d names, want %d", id, got, want)
			}
		}
	})
}

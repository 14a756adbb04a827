package release

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

// twoGateways adds the hub c to statetest.NewLinked. Its link is at a/x, which has yet to confirm a route over it.
func twoGateways(t *testing.T) *statetest.Log {
	log, _ := statetest.NewLinked(t, nil)
	segment := &slimcppb.Segment{Name: "default", Links: []*slimcppb.Adjacency{
		{Group: "a", Neighbors: []string{"b", "c"}}, {Group: "b", Neighbors: []string{"c"}},
	}}
	log.MustApply(&slimcppb.SetFleetConfig{Config: &slimcppb.FleetConfig{Topology: &slimcppb.Topology{Segments: []*slimcppb.Segment{segment}}}})
	for _, id := range []string{"a/n1", "a/y"} {
		log.MustApply(&slimcppb.DrainNode{NodeId: id, Drained: true})
	}
	hub := statetest.Session("c/n")
	log.MustApply(&slimcppb.RegisterNode{Session: hub, Group: "c", Node: "n", Details: []*slimcppb.ConnectionDetail{{ExternalEndpoint: new("c:1")}}})
	link, _ := log.View().LinkBetween("a", "c")
	dialled := &slimcppb.LinkAck{LinkId: link.ID, Revision: link.SourceRevision, Success: true}
	log.MustApply(&slimcppb.NodeReconciled{NodeId: "a/x", Session: statetest.Session("a/x"), Links: []*slimcppb.LinkAck{dialled}})
	log.MustApply(&slimcppb.ClaimLink{Session: hub, Sequence: 1, LinkId: link.ID, MessageId: "m"})
	name := fsm.Name{C0: "org", C1: "ns", C2: "other", ID: fsm.NoInstance}
	log.MustApply(&slimcppb.Announce{Session: hub, Sequence: 2, Changes: []*slimcppb.NameChange{{Name: name.Proto()}}})
	return log
}

func (n Node) waitToMove(view *fsm.View, sets bool) Wait {
	waits := n.Waits(view, view.ForwardingLinks(n.ID), Plan{}, Stagger{})
	return waits.BeforeMoving(desired.LookUp(view, statetest.Name.Key()), sets)
}

func TestOnlyTheGatewayThatGivesANameUpWaitsForTheOther(t *testing.T) {
	view := twoGateways(t).View()
	for sets, want := range map[bool]string{false: "a/x", true: ""} {
		if got := nodeOfA("a/n1").waitToMove(view, sets); got.NodeID != want {
			t.Errorf("the node sets a route: %t; it waits for %q, want %q", sets, got.NodeID, want)
		}
	}
}

func TestAGatewayDoesNotWaitForTheOtherInVain(t *testing.T) {
	other := statetest.Session("a/x")
	forFirst := fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_TURN, NodeID: "a/n1"}
	for name, event := range map[string]proto.Message{
		"its own hub is unreachable":    &slimcppb.SetAside{NodeId: "b/z", Session: statetest.Session("b/z"), State: fsm.Unreachable},
		"the other has lost its stream": &slimcppb.SessionLost{Session: other, Reason: slimcppb.LossReason_LOSS_REASON_ENDED},
		"the other waits for it":        &slimcppb.NodeReconciled{NodeId: "a/x", Session: other, Wait: forFirst.Proto()},
	} {
		log := twoGateways(t)
		log.MustApply(event)
		if got := nodeOfA("a/n1").waitToMove(log.View(), false); got.Left > 0 {
			t.Errorf("the node waits for %s although %s", got.NodeID, name)
		}
	}
}

package fsm

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// A node must not get a name's route while a sibling still has to delete its own route of that name
// (protocol C16). Only the leader knows which names these are. The state records which nodes are
// releasing names, so that a new leader, or the replica that builds a node's first command, does not
// set the routes too early.

// RouteWait is the reason why routes of a node are not set or deleted yet. The zero value means that
// nothing waits.
type RouteWait struct {
	Reason slimcppb.WaitReason
	// NodeID and LinkID are the node and the link that Reason refers to. Either may be empty.
	NodeID, LinkID string
}

// Proto returns the wait in the form that commands and snapshots use, or nil for the zero value.
func (w RouteWait) Proto() *slimcppb.RouteWait {
	if w == (RouteWait{}) {
		return nil
	}
	return &slimcppb.RouteWait{Reason: w.Reason, NodeId: w.NodeID, LinkId: w.LinkID}
}

func routeWaitFromProto(message *slimcppb.RouteWait) RouteWait {
	return RouteWait{Reason: message.GetReason(), NodeID: message.GetNodeId(), LinkID: message.GetLinkId()}
}

// UsedBy reports whether the link is claimed, ends at the node, and is not avoided by paths. That stays
// true while the same node dials the link again.
func (l *Link) UsedBy(nodeID string) bool {
	return l.Live() && !l.blocksPair() && l.DestNode != "" && (l.SourceNode == nodeID || l.DestNode == nodeID)
}

// FormerUsers returns the ids of the nodes that can no longer route over a link when it changes from
// before to after. They may still have routes over it, and those names may move to another link. after
// is nil if the link was removed from the state.
func FormerUsers(before, after *Link) (ids []string) {
	if before == nil || !before.Live() || before.DestNode == "" {
		return nil
	}
	for _, id := range []string{before.SourceNode, before.DestNode} {
		keepsEnd := after != nil && after.Live() && (after.SourceNode == id || after.DestNode == id)
		if !keepsEnd || before.UsedBy(id) && !after.UsedBy(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// markReleasing sets Node.Releasing on the nodes that can no longer route over a changed link, if they
// have a sibling. The sibling then waits until they have deleted their routes.
func (a *applier) markReleasing(before, after *Link) {
	if !a.hasSiblingSchema() {
		return
	}
	for _, id := range FormerUsers(before, after) {
		old, ok := a.Node(id)
		if !ok || old.Releasing == a.index() {
			continue
		}
		if group, _ := a.Group(old.Group); group.Present > 1 {
			node := *old
			node.Releasing = a.index()
			a.nodes.set(&node) // the field is in no index, so setNode is not needed
		}
	}
}

// clearReleasing applies a Released command, the leader's report that a node has deleted its routes
// over lost links. It clears Node.Releasing, unless the node has lost another link since the index that
// the leader checked.
func (a *applier) clearReleasing(command *slimcppb.Released) Result {
	old, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case old.Releasing > command.GetIndex():
		return Result{Err: ErrStale}
	}
	node := *old
	node.Releasing = 0
	a.nodes.set(&node) // the field is in no index, so setNode is not needed
	return Result{NodeID: node.ID}
}

// MayHoldOldRoutes reports whether, according to the state, the node may still have old routes that it
// must delete before a sibling gets routes for the same names.
func (n *Node) MayHoldOldRoutes() bool { return n.Releasing > 0 || len(n.StaleLinks) > 0 }

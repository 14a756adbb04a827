package fsm

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// A name must not be set at one node of a group while another still has to give it up (protocol
// C16). Only the leader knows which names these are. The state knows which nodes to ask, so that a
// new leader, or the replica that builds a node's first command, does not set them too early.

// RouteWait says why routes of a node are not set or deleted yet. The zero value is no wait.
type RouteWait struct {
	Reason slimcppb.WaitReason
	// NodeID and LinkID are what the reason is about. Either may be empty.
	NodeID, LinkID string
}

// Proto returns the wait as it stands in commands and snapshots; nil if it is none.
func (w RouteWait) Proto() *slimcppb.RouteWait {
	if w == (RouteWait{}) {
		return nil
	}
	return &slimcppb.RouteWait{Reason: w.Reason, NodeId: w.NodeID, LinkId: w.LinkID}
}

func routeWaitFromProto(message *slimcppb.RouteWait) RouteWait {
	return RouteWait{Reason: message.GetReason(), NodeID: message.GetNodeId(), LinkID: message.GetLinkId()}
}

// UsedBy reports whether a node holds an end of the link, and names are not led around it. That
// stays true while the same node dials the link again.
func (l *Link) UsedBy(nodeID string) bool {
	return l.Live() && !l.shunned() && l.DestNode != "" && (l.SourceNode == nodeID || l.DestNode == nodeID)
}

// FormerUsers returns the nodes that may have routes over a link as it was before a change, and
// whose names may go elsewhere because of it. after is nil if the link's record is gone.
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

// noteReleasing marks the nodes that lose the use of a link, if they have a sibling.
func (a *applier) noteReleasing(before, after *Link) {
	if !a.witnesses() {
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
			a.nodes.set(&node) // no index knows the field
		}
	}
}

// released takes a node's mark away, unless it has lost another link since the leader looked.
func (a *applier) released(command *slimcppb.Released) Result {
	old, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case old.Releasing > command.GetIndex():
		return Result{Err: ErrStale}
	}
	node := *old
	node.Releasing = 0
	a.nodes.set(&node) // no index knows the field
	return Result{NodeID: node.ID}
}

// MayHoldOldRoutes reports whether the state knows that the node may have names to give up.
func (n *Node) MayHoldOldRoutes() bool { return n.Releasing > 0 || len(n.StaleLinks) > 0 }

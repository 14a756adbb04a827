package fsm

import (
	"cmp"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A drained node is not a gateway while a sibling can be one (protocol D7). Every choice of a link's
// ends avoids drained nodes, and the leader moves the existing links of such a node one at a time.

// Obstacle is the reason why a link cannot move away from a drained node.
type Obstacle int

const (
	// NoObstacle means that the link can move.
	NoObstacle Obstacle = iota
	// NoSibling means that the group has no other node that is connected, not silent and not drained.
	NoSibling
	// NoPeer means that the other group has no node that is connected and not silent.
	NoPeer
	// NoEndpoint means that neither a sibling nor the other group can be dialled.
	NoEndpoint
	// SharedAddress means that the siblings' external address also leads to the drained node.
	SharedAddress
	// SiblingFailed means that the link has returned to the drained node because no sibling could establish it.
	SiblingFailed
)

// Undrained returns the nodes that are not drained. The caller must not change the result.
func Undrained(nodes []*Node) []*Node {
	if !slices.ContainsFunc(nodes, (*Node).Drained) {
		return nodes
	}
	return slices.DeleteFunc(slices.Clone(nodes), (*Node).Drained)
}

func preferUndrained(nodes []*Node) []*Node {
	if others := Undrained(nodes); len(others) > 0 {
		return others
	}
	return nodes
}

// withoutDrainedAddresses returns the nodes whose external endpoint differs from that of every drained
// node among them.
func withoutDrainedAddresses(nodes []*Node) []*Node {
	for _, node := range nodes {
		if detail, ok := node.ExternalDetail(); ok && node.Drained() {
			nodes = withoutAddress(nodes, detail.ExternalEndpoint)
		}
	}
	return nodes
}

func withoutAddress(nodes []*Node, address string) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(node *Node) bool {
		detail, _ := node.ExternalDetail()
		return detail.ExternalEndpoint == address
	})
}

// GatewayLinks returns the live links that end at a node, and the unclaimed links that dial its
// endpoint. They are sorted by the group at the other end.
func (t *tables) GatewayLinks(node *Node) (links []*Link) {
	for peer := range t.LinkedGroups(node.Group) {
		if link, ok := t.LinkBetween(node.Group, peer); ok && link.endsAt(node.ID) {
			links = append(links, link)
		}
	}
	return links
}

func (l *Link) endsAt(nodeID string) bool {
	return l.SourceNode == nodeID || l.DestNode == nodeID || l.DestNode == "" && l.EndpointNode == nodeID
}

// Obstacle returns what keeps a link from moving away from the drained node at one of its ends.
func (t *tables) Obstacle(link *Link, node *Node) Obstacle {
	_, obstacle := t.drainPlan(link, node)
	return obstacle
}

// drainPlan returns which nodes can dial and accept a replacement for a link of a drained node, using
// no drained node of its group. If there are none, it returns the reason. The link keeps its direction
// if it can, since that is known to work.
func (t *tables) drainPlan(link *Link, node *Node) (dialPlan, Obstacle) {
	ours, theirs := t.LinkCandidates(node.Group), t.LinkCandidates(link.PeerGroup(node.Group))
	siblings := Undrained(ours)
	// The move must not put the far end on a drained node, or the link would move back and forth.
	if far, ok := t.Node(cmp.Or(link.PeerOf(node.ID), link.EndpointNode)); ok && !far.Drained() {
		theirs = preferUndrained(theirs)
	}
	switch {
	case len(siblings) == 0:
		return dialPlan{}, NoSibling
	case len(theirs) == 0:
		return dialPlan{}, NoPeer
	case link.LastResort && link.DestNode == node.ID && link.EndpointNode != node.ID:
		return dialPlan{}, SharedAddress
	case link.LastResort:
		return dialPlan{}, SiblingFailed
	}
	dialling := t.planIfGuardAllows(newDialPlan(siblings, theirs))
	accepting := t.planIfGuardAllows(dialPlan{sources: preferUndrained(theirs), dialled: withoutDrainedAddresses(Dialable(ours))})
	if link.DestGroup == node.Group {
		accepting.dialled = withoutAddress(accepting.dialled, link.Endpoint)
	}
	switch {
	case accepting.isPossible() && (link.DestGroup == node.Group || !dialling.isPossible()):
		return accepting, NoObstacle
	case dialling.isPossible():
		return dialling, NoObstacle
	case len(Dialable(siblings)) > 0:
		return dialPlan{}, SharedAddress
	}
	return dialPlan{}, NoEndpoint
}

// Closing takes a link that was moved away from a drained node, and returns the old link that it
// replaces. The result is true as long as the old link's source has not closed that link and still
// answers commands.
func (t *tables) Closing(link *Link) (*Link, bool) {
	if link.MovedFrom == "" {
		return nil, false
	}
	former, ok := t.deletedLinkBetween(link.SourceGroup, link.DestGroup)
	return former, ok && !former.Gone && t.isResponsive(former.SourceNode)
}

// isResponsive reports whether a node has a session and is not silent.
func (t *tables) isResponsive(nodeID string) bool {
	node, ok := t.Node(nodeID)
	return ok && node.Connected() && !node.Silent
}

// Moving reports whether the drain of a node is still moving a link to a sibling, and returns the link
// that was moved last. The move lasts until that link is up and has its routes. It counts as over once
// all dials of the link have failed, and while its source or the whole other group is disconnected or
// silent.
func (v *View) Moving(node *Node) (*Link, bool) {
	var last *Link
	for peer := range v.LinkedGroups(node.Group) {
		link, ok := v.LinkBetween(node.Group, peer)
		if ok && link.MovedFrom == node.ID && !link.CreatedAt.Before(node.DrainedAt) && (last == nil || link.CreatedAt.After(last.CreatedAt)) {
			last = link
		}
	}
	if last == nil || last.Exhausted || !v.isResponsive(last.SourceNode) || len(v.LinkCandidates(last.PeerGroup(node.Group))) == 0 {
		return nil, false
	}
	_, closing := v.Closing(last)
	return last, closing || last.Status != LinkApplied || v.hasUnconfirmedRoutes(last, last.SourceNode) || v.hasUnconfirmedRoutes(last, last.DestNode)
}

// hasUnconfirmedRoutes reports whether a responsive node has yet to confirm its routes over a link. A node with
// no route over the link has nothing to confirm.
func (v *View) hasUnconfirmedRoutes(link *Link, nodeID string) bool {
	node, ok := v.Node(nodeID)
	if !ok || !node.Connected() || node.Silent || node.Acked >= link.RevisionAt(nodeID) {
		return false
	}
	for over := range v.NodeRoutes(nodeID) {
		if over.ID == link.ID {
			return true
		}
	}
	return false
}

// drainNode drains or undrains a node. Draining it again retries the move of links that came back to it
// because no sibling could take them.
func (a *applier) drainNode(command *slimcppb.DrainNode) Result {
	node, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case !command.GetDrained():
		if undrained := a.setDrained(node, time.Time{}); undrained.IsHeldDown() {
			a.setAsideState(undrained, Returning, time.Time{})
		}
	case !node.Drained():
		a.setDrained(node, a.now())
	}
	for _, link := range a.GatewayLinks(node) {
		if link.LastResort {
			a.changeLink(link, func(l *Link) { l.LastResort = false })
		}
	}
	a.addNodeToFeed(node.ID)
	return Result{NodeID: node.ID}
}

func (a *applier) setDrained(old *Node, at time.Time) *Node {
	node := *old
	node.DrainedAt, node.DrainedIndex = at, 0
	if node.Drained() && a.hasBypassSchema() {
		node.DrainedIndex = a.index()
	}
	a.setNode(&node)
	return &node
}

// keepAsDeparted ends the sessions of a drained node that has left. It keeps the record as departed, so
// that the node is still drained if it returns.
func (a *applier) keepAsDeparted(old *Node) {
	for _, session := range old.Sessions {
		a.endSession(session.Name, slimcppb.LossReason_LOSS_REASON_ENDED)
	}
	ended, _ := a.Node(old.ID)
	node := *ended
	node.State = NodeDeparted
	a.setNode(&node)
	a.addNodeToFeed(node.ID)
}

// moveLink replaces a link of a drained node by a link of a sibling. The far end stays at the same node
// if it can.
func (a *applier) moveLink(command *slimcppb.MoveLink) Result {
	node, known := a.Node(command.GetNodeId())
	link, linked := a.Link(command.GetLinkId())
	switch {
	case !known:
		return Result{Err: ErrUnknownNode}
	case !linked:
		return Result{Err: ErrUnknownLink}
	case !node.Drained(), !link.Live(), !link.endsAt(node.ID), link.SourceRevision != command.GetRevision():
		return Result{Err: ErrStale}
	}
	plan, obstacle := a.drainPlan(link, node)
	if obstacle != NoObstacle {
		return Result{Err: ErrStale}
	}
	far := link.SourceNode
	if far == node.ID {
		far = link.EndpointNode
	}
	a.deleteLink(link, "node "+node.ID+" is drained")
	moved := *a.inheritReachability(a.inheritLinkState(a.newLink(a.chooseNode(plan.sources, far), a.chooseNode(plan.dialled, far)), link), link)
	moved.MovedFrom, moved.StatusMessage = node.ID, "moved from "+node.ID
	a.setLink(&moved)
	return Result{LinkID: moved.ID}
}

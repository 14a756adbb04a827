package fsm

import (
	"cmp"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A drained node is no gateway while a sibling can be one (protocol D7). The mark steers every
// choice of a link's ends, and the leader moves the links that the node has, one at a time.

// Obstacle is why a link stays at a drained node.
type Obstacle int

const (
	// NoObstacle means that the link can move.
	NoObstacle Obstacle = iota
	// NoSibling means that no other node of the group is connected, answers and is not drained.
	NoSibling
	// NoPeer means that no node of the other group is connected and answers.
	NoPeer
	// NoEndpoint means that neither a sibling nor the other group can be dialled.
	NoEndpoint
	// SharedAddress means that the siblings' address leads to the drained node, too.
	SharedAddress
	// SiblingFailed means that the link has come back because no sibling could make it.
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

// apartFromDrained returns the nodes whose external endpoint is not that of a drained one.
func apartFromDrained(nodes []*Node) []*Node {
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

// GatewayLinks returns the live links of which a node holds an end, or is dialled for one, by
// the other group.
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

// Obstacle says what keeps a link from moving away from the drained node at one of its ends.
func (t *tables) Obstacle(link *Link, node *Node) Obstacle {
	_, obstacle := t.wayOff(link, node)
	return obstacle
}

// wayOff returns how a pair can be linked without a drained node of the node's group. The link
// keeps its direction if it can, since that is known to work.
func (t *tables) wayOff(link *Link, node *Node) (way, Obstacle) {
	ours, theirs := t.LinkCandidates(node.Group), t.LinkCandidates(link.PeerGroup(node.Group))
	siblings := Undrained(ours)
	// A move must not put the far end on a drained node, or the link would go to and fro.
	if far, ok := t.Node(cmp.Or(link.PeerOf(node.ID), link.EndpointNode)); ok && !far.Drained() {
		theirs = preferUndrained(theirs)
	}
	switch {
	case len(siblings) == 0:
		return way{}, NoSibling
	case len(theirs) == 0:
		return way{}, NoPeer
	case link.LastResort && link.DestNode == node.ID && link.EndpointNode != node.ID:
		return way{}, SharedAddress
	case link.LastResort:
		return way{}, SiblingFailed
	}
	dialling := t.permitted(newWay(siblings, theirs))
	accepting := t.permitted(way{sources: preferUndrained(theirs), dialled: apartFromDrained(Dialable(ours))})
	if link.DestGroup == node.Group {
		accepting.dialled = withoutAddress(accepting.dialled, link.Endpoint)
	}
	switch {
	case accepting.exists() && (link.DestGroup == node.Group || !dialling.exists()):
		return accepting, NoObstacle
	case dialling.exists():
		return dialling, NoObstacle
	case len(Dialable(siblings)) > 0:
		return way{}, SharedAddress
	}
	return way{}, NoEndpoint
}

// Closing returns the link that a drain has replaced by this one, while its source still holds it
// and can be told to end it.
func (t *tables) Closing(link *Link) (*Link, bool) {
	if link.MovedFrom == "" {
		return nil, false
	}
	former, ok := t.formerLinkBetween(link.SourceGroup, link.DestGroup)
	return former, ok && !former.Gone && t.answers(former.SourceNode)
}

// answers reports whether a node has a session and is not silent.
func (t *tables) answers(nodeID string) bool {
	node, ok := t.Node(nodeID)
	return ok && node.Connected() && !node.Silent
}

// Moving returns the link that was last moved away from a node, until it carries its names again.
// It is not waited for once every way to make it has failed, nor while a node that it needs is unwell.
func (v *View) Moving(node *Node) (*Link, bool) {
	var last *Link
	for peer := range v.LinkedGroups(node.Group) {
		link, ok := v.LinkBetween(node.Group, peer)
		if ok && link.MovedFrom == node.ID && !link.CreatedAt.Before(node.DrainedAt) && (last == nil || link.CreatedAt.After(last.CreatedAt)) {
			last = link
		}
	}
	if last == nil || last.Exhausted || !v.answers(last.SourceNode) || len(v.LinkCandidates(last.PeerGroup(node.Group))) == 0 {
		return nil, false
	}
	_, closing := v.Closing(last)
	return last, closing || last.Status != LinkApplied || v.awaitsRoutes(last, last.SourceNode) || v.awaitsRoutes(last, last.DestNode)
}

// awaitsRoutes reports whether a node that answers has yet to confirm routes over a link. A node
// without any has nothing to confirm.
func (v *View) awaitsRoutes(link *Link, nodeID string) bool {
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

// drainNode sets or clears a node's mark. Draining a node again gives the links that came back
// to it another try.
func (a *applier) drainNode(command *slimcppb.DrainNode) Result {
	node, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case !command.GetDrained():
		if undrained := a.setDrained(node, time.Time{}); undrained.IsHeldDown() {
			a.changeAside(undrained, Returning, time.Time{})
		}
	case !node.Drained():
		a.setDrained(node, a.now())
	}
	for _, link := range a.GatewayLinks(node) {
		if link.LastResort {
			a.changeLink(link, func(l *Link) { l.LastResort = false })
		}
	}
	a.nodeChanged(node.ID)
	return Result{NodeID: node.ID}
}

func (a *applier) setDrained(old *Node, at time.Time) *Node {
	node := *old
	node.DrainedAt, node.DrainedIndex = at, 0
	if node.Drained() && a.bypasses() {
		node.DrainedIndex = a.index()
	}
	a.setNode(&node)
	return &node
}

// keepDeparted ends the sessions of a drained node that has left, and keeps its record for the mark.
func (a *applier) keepDeparted(old *Node) {
	for _, session := range old.Sessions {
		a.endSession(session.Name, slimcppb.LossReason_LOSS_REASON_ENDED)
	}
	ended, _ := a.Node(old.ID)
	node := *ended
	node.State = NodeDeparted
	a.setNode(&node)
	a.nodeChanged(node.ID)
}

// moveLink replaces a link of a drained node by one of a sibling. The far end stays if it can.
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
	way, obstacle := a.wayOff(link, node)
	if obstacle != NoObstacle {
		return Result{Err: ErrStale}
	}
	far := link.SourceNode
	if far == node.ID {
		far = link.EndpointNode
	}
	a.deleteLink(link, "node "+node.ID+" is drained")
	moved := *a.keepProof(a.inherit(a.newLink(a.choose(way.sources, far), a.choose(way.dialled, far)), link), link)
	moved.MovedFrom, moved.StatusMessage = node.ID, "moved from "+node.ID
	a.setLink(&moved)
	return Result{LinkID: moved.ID}
}

package liveness

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Check carries out what is due for a node, and has itself called again for what is not.
func (t *Tracker) Check(nodeID string) {
	view := t.View()
	node, ok := view.Node(nodeID)
	if !ok || !isTracked(node) {
		return // Only Follow ends an absence. It may just have begun one, by a newer view.
	}
	away, known := t.absenceOf(nodeID)
	if !known {
		return
	}
	evidence := t.gather(view, node, away)
	decision := decide(node, gracesOf(view), evidence)
	if decision.askSiblings {
		t.askSibling(view, node, away, len(evidence.links.down) > 0)
	}
	departs := t.dueAt(away, decision.grace)
	if decision.witnessed {
		departs = away.since.Add(decision.grace)
	}
	switch due, leaving := t.isDue(nodeID, departs), node.State == fsm.NodeLeaving; {
	case due && leaving:
		t.Propose(nodeID, &slimcppb.Command{Payload: &slimcppb.Command_NodeLeft{NodeLeft: &slimcppb.NodeLeft{NodeId: nodeID}}})
	case due:
		t.Logger.Info("node departs", "node", nodeID, "session", node.LastSession.Name, "reason", node.LastSession.Reason)
		depart := &slimcppb.DepartNode{NodeId: nodeID, LastSession: node.LastSession.Name.Proto()}
		t.Propose(nodeID, &slimcppb.Command{Payload: &slimcppb.Command_DepartNode{DepartNode: depart}})
	case !leaving:
		t.avoid(view, node, away, evidence)
		t.markAway(view, node, away)
		t.moveLinks(view, node, away, decision.moves)
	}
}

// avoid leads the names of other groups around a node that has been away for the failover grace
// (protocol N4). If only its replica was lost, its links may still work, so only those that are down
// are avoided.
func (t *Tracker) avoid(view *fsm.View, node *fsm.Node, away absence, e evidence) {
	down := e.links.down
	// A node without a sidecar drops its links when it loses its replica, and dials them again when it returns.
	witnessed := len(down) > 0 && (node.HasSidecar() || e.ownEnd)
	if view.ActiveSchema() < fsm.FlowSchema || !t.awayForFailover(view, node, away, witnessed) {
		return
	}
	links := view.LinksOf(node.ID)
	if away.replicaLost {
		links = slices.Values(down)
	}
	avoid := &slimcppb.AvoidLinks{NodeId: node.ID, LastSession: node.LastSession.Name.Proto()}
	for link := range links {
		if link.Live() && !link.Avoided && view.Avoidable(link.SourceGroup, link.DestGroup) {
			avoid.LinkIds = append(avoid.LinkIds, link.ID)
		}
	}
	if len(avoid.LinkIds) == 0 || !view.Transit(node.Group) && !anchorsName(view, node) {
		return
	}
	t.Logger.Info("routes avoid a node that is not connected where they can", "node", node.ID, "links", len(avoid.LinkIds))
	t.Propose(node.ID, &slimcppb.Command{Schema: fsm.FlowSchema, Payload: &slimcppb.Command_AvoidLinks{AvoidLinks: avoid}})
}

// anchorsName reports whether messages that could go elsewhere come to a node's group because of
// one of the node's names (protocol N3, N10).
func anchorsName(view *fsm.View, node *fsm.Node) bool {
	for name := range view.NamesOf(node.ID) {
		if record, ok := view.NameRecord(name); ok && view.Anchors(node.Group, record) {
			return true
		}
	}
	return false
}

// markAway ends the time in which the instances of an absent node count as the nearest (protocol
// N11). The node may be dead or only cut off, so it keeps its names and its links.
func (t *Tracker) markAway(view *fsm.View, node *fsm.Node, away absence) {
	if view.ActiveSchema() < fsm.WitnessSchema || node.LastSession.Away {
		return
	}
	if t.isDue(node.ID, t.dueAt(away, gracesOf(view).departure)) {
		mark := &slimcppb.MarkAway{NodeId: node.ID, LastSession: node.LastSession.Name.Proto()}
		t.Propose(node.ID, &slimcppb.Command{Schema: fsm.WitnessSchema, Payload: &slimcppb.Command_MarkAway{MarkAway: mark}})
	}
}

// moveLinks gives siblings the links of a node that stays, since it can be given no routes.
func (t *Tracker) moveLinks(view *fsm.View, node *fsm.Node, away absence, links []*fsm.Link) {
	if len(links) == 0 || !t.awayForFailover(view, node, away, false) {
		return
	}
	for _, link := range links {
		t.ReplaceLink(node.ID, link, "node "+node.ID+" is not connected")
	}
}

// awayForFailover reports whether a node has been away for the failover grace. If not, it has the
// node checked then.
func (t *Tracker) awayForFailover(view *fsm.View, node *fsm.Node, away absence, witnessed bool) bool {
	grace := gracesOf(view).failover
	due := away.since.Add(grace)
	// A detour takes nothing from a node that returns. So the late start of protocol D3 is only for
	// nodes that may all be away for the same reason.
	if (away.replicaLost || away.inherited) && !witnessed {
		due = t.dueAt(away, grace)
	}
	return t.isDue(node.ID, due)
}

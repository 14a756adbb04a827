package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A node without a session says nothing about itself. The other ends of its links do: they tell
// a node that is dead from one that has only lost its replica.

// avoidAbsent leads the names of other groups around a node that has been away for the
// failover grace (protocol N4). If only its replica was lost, its links may still work, so
// only those are avoided that are known to be down.
func (l *leadership) avoidAbsent(node *fsm.Node, absence absence) {
	view := l.view()
	if view.ActiveSchema() < fsm.FlowSchema {
		return
	}
	key := timerKey(timerNode, node.ID)
	grace := milliseconds(view.Fleet().GetGraces().GetFailoverMs())
	due := absence.since.Add(grace)
	// A detour takes nothing from a node that returns. So the hold of protocol D3 is only for
	// nodes that may all be away for the same reason.
	if absence.replicaLost || absence.inherited {
		l.mu.Lock()
		due = l.dueAt(absence, grace)
		l.mu.Unlock()
	}
	if wait := time.Until(due); wait > 0 {
		l.timers.AddAfter(key, wait)
		return
	}
	avoid := &slimcppb.AvoidLinks{NodeId: node.ID, LastSession: node.LastSession.Name.Proto()}
	for link := range view.LinksOf(node.ID) {
		if !link.Live() || link.Avoided || !view.Avoidable(link.SourceGroup, link.DestGroup) {
			continue
		}
		if down, _ := l.seenByPeer(link, node.ID); down || !absence.replicaLost {
			avoid.LinkIds = append(avoid.LinkIds, link.ID)
		}
	}
	if len(avoid.LinkIds) == 0 || !view.Transit(node.Group) && !anchorsName(view, node) {
		return
	}
	l.Logger.Info("routes avoid a node that is not connected where they can", "node", node.ID, "links", len(avoid.LinkIds))
	l.proposeWithRetry(&slimcppb.Command{Schema: fsm.FlowSchema, Payload: &slimcppb.Command_AvoidLinks{AvoidLinks: avoid}}, key)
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

// vouchedFor reports whether a node without a session is known to be at work (protocol D2): none
// of its links is down, and the source of one of them would report it within seconds if it were.
func (l *leadership) vouchedFor(node *fsm.Node) (vouched bool) {
	view := l.view()
	for link := range view.LinksOf(node.ID) {
		if !link.Live() {
			continue
		}
		down, routed := l.seenByPeer(link, node.ID)
		if down {
			return false
		}
		// A node reports a lost link only if it has routes over it.
		vouched = vouched || routed && link.DestNode == node.ID && push.Enforced(view, link).GetKeepalive() != nil
	}
	return vouched
}

// onlyWitnessOfLoss reports whether the node has refused a route for lack of a link's connection,
// and lists none, while the link's source has no session to say so (protocol L5). As long as such a
// link counts as applied, its routes keep the node from confirming any others. d.mu is held.
func (d *driver) onlyWitnessOfLoss(view *fsm.View, link *fsm.Link) bool {
	_, refused := d.held[link.ID]
	_, listed := d.mirror.links[link.ID]
	return refused && !listed && view.SpeaksForSource(link, d.id)
}

// seenByPeer reports whether a link of a node is known to be down, and whether the node at its
// other end has routes over it.
func (l *leadership) seenByPeer(link *fsm.Link, nodeID string) (down, routed bool) {
	if link.Status != fsm.LinkApplied {
		return true, false
	}
	d, ok := l.driver(link.PeerOf(nodeID))
	if !ok {
		return false, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	held, holds := d.mirror.links[link.ID]
	return !holds && d.mirror.listed, holds && len(held.routes) > 0
}

package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A node without a session says nothing about itself. The other ends of its links do: they tell
// a node that is dead from one that has only lost its replica.

// absentPause is how long changes of names gather before an absent gateway is looked at.
const absentPause = time.Second

// markAway ends the time in which the instances of an absent node count as the nearest (protocol
// N11). The node may be dead or only cut off, so it keeps its names and its links.
func (l *leadership) markAway(node *fsm.Node, absence absence) {
	view := l.view()
	grace := milliseconds(view.Fleet().GetGraces().GetDepartureMs())
	if view.ActiveSchema() < fsm.WitnessSchema || node.LastSession.Away || !l.isDue(node.ID, l.dueAt(absence, grace)) {
		return
	}
	away := &slimcppb.MarkAway{NodeId: node.ID, LastSession: node.LastSession.Name.Proto()}
	l.proposeWithRetry(&slimcppb.Command{Schema: fsm.WitnessSchema, Payload: &slimcppb.Command_MarkAway{MarkAway: away}}, timerKey(timerNode, node.ID))
}

// avoidAbsent leads the names of other groups around a node that has been away for the
// failover grace (protocol N4). If only its replica was lost, its links may still work, so
// only those are avoided that are known to be down.
func (l *leadership) avoidAbsent(node *fsm.Node, absence absence) {
	view := l.view()
	if view.ActiveSchema() < fsm.FlowSchema || !l.awayForFailover(node, absence) {
		return
	}
	avoid := &slimcppb.AvoidLinks{NodeId: node.ID, LastSession: node.LastSession.Name.Proto()}
	for link := range view.LinksOf(node.ID) {
		if !link.Live() || link.Avoided || !view.Avoidable(link.SourceGroup, link.DestGroup) {
			continue
		}
		if l.seenByPeer(link, node.ID).down || !absence.replicaLost {
			avoid.LinkIds = append(avoid.LinkIds, link.ID)
		}
	}
	if len(avoid.LinkIds) == 0 || !view.Transit(node.Group) && !anchorsName(view, node) {
		return
	}
	l.Logger.Info("routes avoid a node that is not connected where they can", "node", node.ID, "links", len(avoid.LinkIds))
	l.proposeWithRetry(&slimcppb.Command{Schema: fsm.FlowSchema, Payload: &slimcppb.Command_AvoidLinks{AvoidLinks: avoid}}, timerKey(timerNode, node.ID))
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

// fateOf returns how long a node may be absent (protocol D2), and the links that move to a sibling
// although it stays. Both follow from the state as it is now: a sibling may come or go meanwhile.
func (l *leadership) fateOf(node *fsm.Node, absence absence) (grace time.Duration, moves []*fsm.Link) {
	if node.State == fsm.NodeLeaving {
		if !node.Connected() {
			return 0, nil
		}
		return leavingTimeout, nil
	}
	view := l.view()
	graces, reason, links := view.Fleet().GetGraces(), node.LastSession.Reason, l.reportLinks(view, node)
	if node.Held() {
		return l.fateOfHeld(node, absence, links)
	}
	hasSibling, well := links.count > 0 && len(view.LinkCandidates(node.Group)) > 0, links.watched && len(links.lost) == 0
	switch unreachable := reason == slimcppb.LossReason_LOSS_REASON_UNREACHABLE; {
	case unreachable && well && !lacksRoutes(view, node):
		return milliseconds(graces.GetDetachedMs()), nil // All is well, and a move would cost messages.
	case links.irreplaceable, unreachable && (well || !hasSibling):
		return milliseconds(graces.GetDetachedMs()), links.movable
	case unreachable:
		return 0, nil
	case hasSibling && reason == slimcppb.LossReason_LOSS_REASON_ENDED:
		return milliseconds(graces.GetFailoverMs()), nil
	}
	return milliseconds(graces.GetDepartureMs()), nil
}

// linkReport is what the other ends say of the links of a node without a session.
type linkReport struct {
	count         int
	standing      bool        // The other end of some link is known to have its connection.
	watched       bool        // Some link is known to work.
	irreplaceable bool        // Some link is known to work, and no sibling can take it.
	movable       []*fsm.Link // A connected sibling could take these.
	lost          []*fsm.Link // These are known to be down.
}

func (l *leadership) reportLinks(view *fsm.View, node *fsm.Node) (report linkReport) {
	for link := range view.LinksOf(node.ID) {
		if !link.Live() {
			continue
		}
		seen := l.seenByPeer(link, node.ID)
		report.count++
		if seen.down {
			report.lost = append(report.lost, link)
		}
		report.watched = report.watched || seen.works
		report.standing = report.standing || seen.stands
		if view.CanReplace(link) {
			report.movable = append(report.movable, link)
		} else if seen.works {
			report.irreplaceable = true
		}
	}
	return report
}

// onlyWitnessOfLoss reports whether the node has refused a route for lack of a link's connection and
// lists none, or lists only another node's, while the link's source cannot say so (protocol L5).
// As long as such a link counts as applied, its routes keep the node from confirming any others. d.mu is held.
func (d *driver) onlyWitnessOfLoss(view *fsm.View, link *fsm.Link) bool {
	_, refused := d.held[link.ID]
	held, listed := d.mirror.links[link.ID]
	foreign := listed && held.peer != "" && held.peer != d.knowledge(view).peer(link.ID) // A former source's dial has ended late.
	return (refused && !listed || foreign) && view.SpeaksForSource(link, d.id)
}

// lacksRoutes reports whether the state wants a route at a node that the node has not confirmed.
func lacksRoutes(view *fsm.View, node *fsm.Node) bool {
	for link, record := range view.NodeRoutes(node.ID) {
		if view.RouteRevision(link, node.ID, record) > node.Acked && !isPing(record.Name) {
			return true
		}
	}
	return false
}

// moveFromAbsent gives siblings the links of a node that stays, since it can be given no routes.
func (l *leadership) moveFromAbsent(node *fsm.Node, absence absence, links []*fsm.Link) {
	if len(links) == 0 || !l.awayForFailover(node, absence) {
		return
	}
	for _, link := range links {
		l.replaceLink(link, "node "+node.ID+" is not connected", timerKey(timerNode, node.ID))
	}
}

// awayForFailover reports whether a node has been away for the failover grace. If not, it has the
// node looked at then.
func (l *leadership) awayForFailover(node *fsm.Node, absence absence) bool {
	grace := milliseconds(l.view().Fleet().GetGraces().GetFailoverMs())
	due := absence.since.Add(grace)
	// A detour takes nothing from a node that returns. So the hold of protocol D3 is only for
	// nodes that may all be away for the same reason.
	if absence.replicaLost || absence.inherited {
		due = l.dueAt(absence, grace)
	}
	return l.isDue(node.ID, due)
}

// sighting is what one end knows of a link. Nothing is set if that end cannot be asked.
type sighting struct{ down, stands, works bool }

// seenByPeer returns what the other end knows of a node's link. It stands if that end has its connection.
// It works if its source would report its end within seconds. That takes a keepalive, and a route
// over the link, since a node reports the loss of no other.
func (l *leadership) seenByPeer(link *fsm.Link, nodeID string) sighting {
	if link.Status != fsm.LinkApplied {
		return sighting{down: true}
	}
	d, ok := l.driver(link.PeerOf(nodeID))
	if !ok {
		return sighting{}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	held, holds := d.mirror.links[link.ID]
	return sighting{down: !holds && d.mirror.listed, stands: holds, works: holds && held.keepalive && len(held.routes) > 0}
}

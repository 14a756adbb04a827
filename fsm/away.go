package fsm

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// markAway marks a node as away, that is, as long without a session. A node can be disconnected for
// minutes before it departs, and it is unknown whether its applications still run. Once it is away,
// callers that are routed to the nearest instances prefer any other instance (protocol N11). The flag
// is part of LastSession, so the next session clears it.

func (a *applier) markAway(command *slimcppb.MarkAway) Result {
	old, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case old.Connected(), old.State != NodePresent, old.LastSession.Name != sessionNameFromProto(command.GetLastSession()):
		return Result{Err: ErrStale}
	}
	node := *old
	node.LastSession.Away = true
	a.setNode(&node)
	return Result{NodeID: node.ID}
}

// updateAwayNames recomputes, for each name of a node, whether all its announcers are away (long
// disconnected), and updates the name's service. It is called after the node's Away flag has changed.
func (a *applier) updateAwayNames(nodeID string) {
	for name := range a.NamesOf(nodeID) {
		record, _ := a.NameRecord(name)
		changed := *record
		changed.away = a.allAnnouncersAway(record.Announcers)
		a.updateInstanceLocation(name, record.location(), changed.location())
		a.names.set(&changed)
	}
}

// allAnnouncersAway reports whether there are announcers, and all their nodes are marked as away (long
// disconnected).
func (t *tables) allAnnouncersAway(announcers []Announcer) bool {
	return len(announcers) > 0 && !slices.ContainsFunc(announcers, func(announcer Announcer) bool {
		node, ok := t.Node(announcer.NodeID)
		return !ok || !node.LastSession.Away
	})
}

// SpeaksForSource reports whether the node may report an applied link as down in place of the link's
// source. It may if it is at the accepting end, and the source has no session or is silent (protocol
// L5).
func (t *tables) SpeaksForSource(link *Link, nodeID string) bool {
	source, ok := t.Node(link.SourceNode)
	return t.hasSiblingSchema() && link.Status == LinkApplied && link.DestNode == nodeID && ok && (!source.Connected() || source.Silent)
}

package fsm

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A node can stay present for minutes without a session, and nobody knows whether its applications
// live. Once it is marked as away, callers that use the nearest instances prefer any other
// (protocol N11). The mark is part of the lost session, so the next session clears it.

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

// recountAway tells the services of a node's names that its mark has changed.
func (a *applier) recountAway(nodeID string) {
	for name := range a.NamesOf(nodeID) {
		record, _ := a.NameRecord(name)
		changed := *record
		changed.away = a.allAway(record.Announcers)
		a.moveInstance(name, record.place(), changed.place())
		a.names.set(&changed)
	}
}

// allAway reports whether there are announcers, and the nodes of all of them are away.
func (t *tables) allAway(announcers []Announcer) bool {
	return len(announcers) > 0 && !slices.ContainsFunc(announcers, func(announcer Announcer) bool {
		node, ok := t.Node(announcer.NodeID)
		return !ok || !node.LastSession.Away
	})
}

// SpeaksForSource reports whether a node's word counts that an applied link is down: it holds the
// accepting end, and the source has no session or is silent (protocol L5).
func (t *tables) SpeaksForSource(link *Link, nodeID string) bool {
	source, ok := t.Node(link.SourceNode)
	return t.witnesses() && link.Status == LinkApplied && link.DestNode == nodeID && ok && (!source.Connected() || source.Silent)
}

package routequery

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// advanceClosed waits until a closed channel has no member, and no node that relays messages has its routes. At
// any other node they lead only back to where a request came from.
func (t *Tracker) advanceClosed(p *pass, q *query) outcome {
	record, hasMembers := p.view.NameRecord(q.names[1])
	if hasMembers && q.names[0] == q.names[1] {
		return confirmed // A withdrawn instance is back (protocol H15).
	}
	if q.relays == nil {
		// Otherwise a tenant could delay the calls to any service, or find out which names exist.
		if hasMembers && (!mayAnnounce(p.view, q.names[0], record.Name) || !mayLearnOf(p.view, q.NodeID, record)) {
			return confirmed
		}
		q.relays, q.deadline = []string{q.NodeID}, p.now.Add(routesLimit)
		if hasMembers {
			q.relays = append(q.relays, p.relaysOf(record)...)
		}
	}
	if !hasMembers {
		key := q.names[1].Key()
		q.relays = slices.DeleteFunc(q.relays, func(nodeID string) bool {
			return !t.watch(nodeID) || !t.options.CanDelete(nodeID, key)
		})
	}
	switch {
	case len(q.relays) == 0:
		return confirmed
	case p.now.Before(q.deadline):
		return waits
	}
	return givenUp
}

func (p *pass) relaysOf(record *fsm.NameRecord) (nodeIDs []string) {
	for _, h := range p.hopsOf(record) {
		if node, ok := p.view.Node(h.nodeID); ok && mayAnswer(node) && p.view.Relays(node.Group) {
			nodeIDs = append(nodeIDs, node.ID)
		}
	}
	return slices.Compact(nodeIDs)
}

// mayAnnounce reports whether the rules let the group of an application announce a channel.
func mayAnnounce(view *fsm.View, application, channel fsm.Name) bool {
	record, ok := view.NameRecord(application)
	return ok && slices.ContainsFunc(record.Announcers, func(announcer fsm.Announcer) bool {
		refusal, isRefused := view.RefusalOf(channel, announcer)
		return !isRefused || !refusal.Enforced
	})
}

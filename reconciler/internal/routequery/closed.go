package routequery

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// checkClosedChannelQuery checks a sidecar's query whether a closed channel's routes are gone. The
// answer is yes once the channel has no member, and no node that relays messages has its routes. Other
// nodes do not matter: their routes lead only back to where a request came from.
func (t *Tracker) checkClosedChannelQuery(p *pass, q *query) queryOutcome {
	record, hasMembers := p.view.NameRecord(q.names[1])
	if hasMembers && q.names[0] == q.names[1] {
		return confirmed // The query is about a withdrawn instance, which has been announced again (protocol H15).
	}
	if q.relayingNodes == nil {
		// Answer yes at once if the sender has no right to the channel. Otherwise a tenant could delay
		// the calls to any service, or find out which names exist.
		if hasMembers && (!mayAnnounce(p.view, q.names[0], record.Name) || !mayLearnOfName(p.view, q.NodeID, record)) {
			return confirmed
		}
		q.relayingNodes, q.deadline = []string{q.NodeID}, p.now.Add(routesTimeout)
		if hasMembers {
			q.relayingNodes = append(q.relayingNodes, p.relayingNodes(record)...)
		}
	}
	if !hasMembers {
		key := q.names[1].Key()
		q.relayingNodes = slices.DeleteFunc(q.relayingNodes, func(nodeID string) bool {
			return !t.watchNode(nodeID) || !t.options.HasDeletableRoute(nodeID, key)
		})
	}
	switch {
	case len(q.relayingNodes) == 0:
		return confirmed
	case p.now.Before(q.deadline):
		return pending
	}
	return givenUp
}

func (p *pass) relayingNodes(record *fsm.NameRecord) (nodeIDs []string) {
	for _, h := range p.hopsOf(record) {
		if node, ok := p.view.Node(h.nodeID); ok && isExpectedToSetRoutes(node) && p.view.Relays(node.Group) {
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

package reconciler

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// hasLinks reports whether the node is an end of a link.
func (d *driverState) hasLinks(view *fsm.View) bool {
	for link := range view.LinksOf(d.id) {
		if link.Live() {
			return true
		}
	}
	return false
}

// stateLookups returns the functions by which the mirror looks up links and names in a view while it
// parses the node's lists of connections and routes.
func (d *driverState) stateLookups(view *fsm.View) mirror.StateLookups {
	known := mirror.StateLookups{RoutePredatesStream: func(linkID string, name fsm.Name) bool { return d.presumedUndeletable(view, linkID, name) }}
	known.NameKey = view.NameKey
	known.LinkRevision = func(linkID string) uint64 {
		if link, ok := view.Link(linkID); ok {
			return link.RevisionAt(d.id)
		}
		return 0
	}
	known.HasKeepalive = func(linkID string) bool {
		link, ok := view.Link(linkID)
		return ok && push.Enforced(view, link).GetKeepalive() != nil
	}
	known.ExpectedPeer = func(linkID string) string {
		if link, ok := view.Link(linkID); ok {
			if peer, ok := view.Node(link.PeerOf(d.id)); ok {
				return peer.LocalID
			}
		}
		return ""
	}
	return known
}

// presumedUndeletable reports whether a route over an incoming connection, found in the node's first
// route list, seems older than the node's stream. The node can no longer delete such a route (protocol
// N6). If the session is older than this leadership, the route may have been set in it, and
// routePredatesSession decides. If the guess is wrong, the node's answer to a deletion shows that.
func (d *driverState) presumedUndeletable(view *fsm.View, linkID string, name fsm.Name) bool {
	if d.streamPredatesSession() {
		return false
	}
	// Use sessionsAtStart to find out whether the session is older than this leadership. The state's
	// timestamps may come from a clock that runs ahead of this leader's (protocol D6).
	if _, found := d.l.sessionsAtStart[d.session.Name]; !found {
		return true
	}
	link, linked := view.Link(linkID)
	record, announced := view.NameRecord(name)
	return linked && announced && d.routePredatesSession(view, link, record)
}

// routePredatesSession reports whether the node had the route of a name over a link before its present
// session: the route was wanted then, and an earlier session has confirmed it. Say that a node confirms
// index 10, loses its stream, and registers again at index 20. A name announced at index 15 is older
// than the session, but its route is not.
func (d *driverState) routePredatesSession(view *fsm.View, link *fsm.Link, record *fsm.NameRecord) bool {
	wantedSince := max(link.RevisionAt(d.id), record.Revision)
	if node, ok := view.Node(d.id); ok && node.AckedEarlier != 0 && wantedSince > node.AckedEarlier {
		return false
	}
	return wantedSince < d.session.Epoch
}

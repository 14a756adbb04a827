package pins

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// A node with peers renews a pinned route whose application has left it: it deletes the route, and sets it
// again as a plain one (protocol N14).

// ToRenew returns the routes of a name that a step deletes for a renewal, so that the next step sets them.
// wanted are the links over which the node should route the name, and deletes the step's deletions so far.
func (n *Node) ToRenew(record *fsm.NameRecord, wanted []*fsm.Link, deletes []mirror.Key) (routes []mirror.Key) {
	for _, link := range wanted {
		key := mirror.Key{LinkID: link.ID, Name: record.Key}
		if n.needsRenewal(link.ID, record) && !slices.Contains(deletes, key) {
			routes = append(routes, key)
		}
	}
	return routes
}

// HasPinToRenew reports whether one of the routes that are known to be pinned needs a renewal.
func (n *Node) HasPinToRenew() bool {
	if n.siblingEpoch() == 0 {
		return false
	}
	for route := range n.Mirror.PinnedRoutes() {
		if record := desired.LookUp(n.View, route.Name).Record; record != nil && n.needsRenewal(route.LinkID, record) {
			return true
		}
	}
	return false
}

// needsRenewal reports whether a route that is still pinned after its application has left must be deleted,
// and set again as a plain one, for a sibling's sake. That interrupts the route, so it takes one of two
// reasons (protocol E20):
//
//   - The name has only one announcer left, so it may be an agent that has moved. When the link ends, the
//     node withdraws no pinned route, and the siblings' stale routes would take that agent's messages. A
//     channel loses nothing by a stale route.
//   - A sibling has come before the name's last change, but after the pin or the name's oldest announcement.
//     It was told only one subscription of the name. If that was the application's, the sibling has just
//     dropped its route to this node, and only a new route restores it.
func (n *Node) needsRenewal(linkID string, record *fsm.NameRecord) bool {
	epoch := n.siblingEpoch()
	if epoch == 0 || !mayHaveHadSeveralAnnouncers(record) || n.announces(record) {
		return false
	}
	key := mirror.Key{LinkID: linkID, Name: record.Key}
	isOlder := record.Announcers[0].First.Index < epoch || n.Session.olderThanSibling[key]
	siblingCameMeanwhile := isOlder && epoch < record.Revision
	if len(record.Announcers) > 1 && !siblingCameMeanwhile {
		return false
	}
	route, installed := n.Mirror.RoutesOver(linkID)[record.Key]
	return installed && (route.IsPinned() || IsTextUnknown(n.View, key.Name, route) && n.IsLikelyPinned(key))
}

// siblingEpoch returns the log index at which the newest session of the node's siblings began, or 0. It
// visits the siblings only once, since a scan asks for each route.
func (n *Node) siblingEpoch() uint64 {
	if n.cachedSiblingEpoch == nil {
		var newest uint64
		for id := range n.View.ConnectedMembers(n.Group) {
			sibling, _ := n.View.Node(id)
			if session, _ := sibling.CommandSession(); id != n.ID {
				newest = max(newest, session.Epoch)
			}
		}
		n.cachedSiblingEpoch = &newest
	}
	return *n.cachedSiblingEpoch
}

// RecordPinsOlderThanSibling notes in the node's Session which routes are pinned, if a sibling's session has
// begun since the last call. The state does not show their age once all of a channel's members from that
// time have left.
func (n *Node) RecordPinsOlderThanSibling() {
	s, epoch := n.Session, n.siblingEpoch()
	if epoch <= s.siblingEpoch {
		return
	}
	s.siblingEpoch, s.olderThanSibling = epoch, map[mirror.Key]bool{}
	for route := range n.Mirror.PinnedRoutes() {
		s.olderThanSibling[route] = true
	}
}

// OnRouteSet records that the node has set a route, which is then newer than every sibling.
func (s *Session) OnRouteSet(route mirror.Key) { delete(s.olderThanSibling, route) }

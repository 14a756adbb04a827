package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// This file renews routes at a node with peers: it deletes a pinned route whose application has left the
// node, and sets it again as a plain one (protocol N14).

// newestSiblingEpoch returns the log index at which the newest session of the node's siblings began, or 0.
func (d *routeDriver) newestSiblingEpoch(view *fsm.View) (epoch uint64) {
	for id := range view.ConnectedMembers(d.group) {
		sibling, _ := view.Node(id)
		if session, _ := sibling.CommandSession(); id != d.id {
			epoch = max(epoch, session.Epoch)
		}
	}
	return epoch
}

// recordPinsOlderThanSibling notes which routes are pinned when a sibling's session has begun. The state
// does not show their age once all of a channel's members from that time have left.
func (d *routeDriver) recordPinsOlderThanSibling(view *fsm.View) {
	epoch := d.newestSiblingEpoch(view)
	if epoch <= d.recordedSiblingEpoch {
		return
	}
	d.recordedSiblingEpoch, d.pinsOlderThanSibling = epoch, map[mirror.Key]bool{}
	for route := range d.mirror.PinnedRoutes() {
		d.pinsOlderThanSibling[route] = true
	}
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
func (d *routeDriver) needsRenewal(view *fsm.View, linkID string, record *fsm.NameRecord, siblingEpoch uint64) bool {
	if siblingEpoch == 0 || !mayHaveHadSeveralAnnouncers(record) || d.announces(record) {
		return false
	}
	key := mirror.Key{LinkID: linkID, Name: record.Key}
	isOlder := record.Announcers[0].First.Index < siblingEpoch || d.pinsOlderThanSibling[key]
	siblingCameMeanwhile := isOlder && siblingEpoch < record.Revision
	if len(record.Announcers) > 1 && !siblingCameMeanwhile {
		return false
	}
	route, installed := d.mirror.RoutesOver(linkID)[record.Key]
	return installed && (route.IsPinned() || isPinStateUnknown(view, key.Name, route) && d.isLikelyPinned(view, key))
}

// hasPinToRenew reports whether one of the routes that are known to be pinned needs a renewal.
func (d *routeDriver) hasPinToRenew(view *fsm.View, siblingEpoch uint64) bool {
	if siblingEpoch == 0 {
		return false
	}
	for route := range d.mirror.PinnedRoutes() {
		if record := desired.LookUp(view, route.Name).Record; record != nil && d.needsRenewal(view, route.LinkID, record, siblingEpoch) {
			return true
		}
	}
	return false
}

// addRenewals adds to a step the deletion of a name's routes that need a renewal. The next step sets them.
func (d *routeDriver) addRenewals(with *compareContext, name desired.Name, wanted []*fsm.Link, next *routeStep) {
	firstDelete := len(next.deletes)
	for _, link := range wanted {
		key := mirror.Key{LinkID: link.ID, Name: name.Key}
		if d.needsRenewal(with.view, link.ID, name.Record, with.siblingEpoch) && !slices.Contains(next.deletes, key) {
			next.deletes = append(next.deletes, key)
		}
	}
	if count := len(next.deletes) - firstDelete; count > 0 {
		next.interruptedRouteCount += count
		next.namesToRetry = append(next.namesToRetry, name)
	}
}

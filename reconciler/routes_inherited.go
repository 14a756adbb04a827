package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// An earlier leader may have set a route twice. The node then acknowledges its deletion, and keeps it (E5).
// Only the node's route list shows that, and until then the deletion is unproven (protocol C2).

const (
	// inheritedListDelay is the time from the deletion of a route that an earlier leader has set to the
	// route list that verifies it. The delay lets one list verify many deletions.
	inheritedListDelay = 15 * time.Second
	// maxUnprovenDeletions bounds how many deleted routes a driver remembers that no route list has
	// shown to be gone. At that bound the list is read.
	maxUnprovenDeletions = 1000
)

// verifyInheritedDeletion plans the route list that shows whether a deleted route is really gone, since
// an earlier leader may have set it twice. A short list is always read. So is a long one if the name
// has moved, since a remaining route then loses messages at once. If the name has ended, a long list is
// put off until a remaining route would do harm, because a node takes no command while it makes the
// list.
func (d *routeDriver) verifyInheritedDeletion(view *fsm.View, route mirror.Key) {
	isShort, hasMoved := view.NameCount() < d.l.LongList, desired.LookUp(view, route.Name).Record != nil
	service, isAtBound := fsm.ServiceOf(route.Name.Name()), len(d.mirror.UnprovenDeletions) >= maxUnprovenDeletions
	// Remember the deletion even if a list follows soon, since that list proves nothing if the route is
	// set again before it. Moves in a large fleet are left out: a failover has thousands, and each
	// route that returned would make its next move wait for a list.
	if !isAtBound && (isShort || !hasMoved) {
		d.mirror.AddUnprovenDeletion(route, service)
	}
	switch {
	case isShort && hasMoved:
		d.requestReadAfter(resync.InheritedRoute, unverifiedCheckInterval)
	case isShort || hasMoved:
		d.requestReadAfter(resync.InheritedRoute, inheritedListDelay)
	case isAtBound:
		d.requestReadAfter(resync.InheritedRoute, verifyAssumed.delay(view, d.id)) // Spread these reads over time, since all sites reach the bound together.
	default:
		d.l.unprovenDeletionWatch.remove(d.id, service) // End the watch of the service, or the next check would skip this new route.
		d.setTimer(timerUnproven, 0)
	}
}

// checkUnprovenDeletions checks the deleted routes that the node may still have, and plans a read of its route
// list if one of them would mislead messages. Otherwise it watches the route's service, and skips that
// route until the service changes. d.mu is held.
//
// Say that an agent at site a restarts. Site b has routed the old instance to the hub, and routes the new one
// there too, so a remaining route harms nobody. If an instance starts at b itself, that route would take its sessions.
func (d *routeDriver) checkUnprovenDeletions(view *fsm.View) {
	node, known := view.Node(d.id)
	if !known || len(d.mirror.UnprovenDeletions) == 0 {
		return
	}
	with := compareContext{view: view, node: node, forwarding: view.ForwardingLinks(d.id)}
	var harmless []fsm.NameKey
	for route, service := range d.mirror.UnprovenDeletions {
		if _, connected := d.mirror.Link(route.LinkID); !connected || d.l.unprovenDeletionWatch.has(d.id, service) {
			continue
		}
		hasReturned := desired.ShouldRouteOver(with.forwarding, route.LinkID, desired.LookUp(view, route.Name))
		if !hasReturned && misleadsMessages(&with, route) {
			d.requestReadAfter(resync.InheritedRoute, inheritedListDelay)
			return
		}
		harmless = append(harmless, route.Name)
	}
	d.watchServices(d.l.unprovenDeletionWatch, view, harmless)
}

// onUnprovenDeletionTimer checks, with the newest view, whether a deleted route that the node may still
// have would now mislead messages.
func (d *routeDriver) onUnprovenDeletionTimer() {
	view := d.l.view()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkUnprovenDeletions(view)
}

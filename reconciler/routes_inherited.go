package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
)

// inheritedListDelay is the time from the deletion of a route that an earlier leader has set to the
// route list that verifies it. The delay lets one list verify many deletions.
const inheritedListDelay = 15 * time.Second

// verifyInheritedDeletion plans the route list that shows whether a deleted route is really gone, since
// an earlier leader may have set it twice (protocol C2).
func (d *routeDriver) verifyInheritedDeletion(view *fsm.View, route mirror.Key) {
	service := fsm.ServiceOf(route.Name.Name())
	urgency, remember := undeletable.PlanProof(view, d.mirror, route, d.l.LongList)
	if remember {
		d.mirror.AddUnprovenDeletion(route, service)
	}
	switch urgency {
	case undeletable.Soon:
		d.requestReadAfter(resync.InheritedRoute, unverifiedCheckInterval)
	case undeletable.Later:
		d.requestReadAfter(resync.InheritedRoute, inheritedListDelay)
	case undeletable.Spread:
		d.requestReadAfter(resync.InheritedRoute, verifyAssumed.delay(view, d.id))
	case undeletable.IfHarmful:
		d.l.unprovenDeletionWatch.remove(d.id, service) // End the watch of the service, or the next check would skip this new route.
		d.setTimer(timerUnproven, 0)
	}
}

// checkUnprovenDeletions plans a read of the node's route list if a deleted route that it may still have
// would mislead messages. Otherwise it watches the services of these routes, and skips each route until
// its service changes. d.mu is held.
func (d *routeDriver) checkUnprovenDeletions(view *fsm.View) {
	if _, known := view.Node(d.id); !known || len(d.mirror.UnprovenDeletions) == 0 {
		return
	}
	watch := d.l.unprovenDeletionWatch
	harms, harmless := undeletable.CheckUnproven(view, d.id, d.mirror, func(service string) bool { return watch.has(d.id, service) })
	if harms {
		d.requestReadAfter(resync.InheritedRoute, inheritedListDelay)
		return
	}
	d.l.watchServices(watch, d.id, view, harmless)
}

// onUnprovenDeletionTimer checks, with the newest view, whether a deleted route that the node may still
// have would now mislead messages.
func (d *routeDriver) onUnprovenDeletionTimer() {
	view := d.l.view()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkUnprovenDeletions(view)
}

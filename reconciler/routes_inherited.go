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
	// inheritedListDelay lets one list prove many deletions.
	inheritedListDelay = 15 * time.Second
	// maxUnproven bounds the unproven deletions that a driver remembers. With any more, the list is read.
	maxUnproven = 1000
)

// checkInherited follows the deletion of a route that an earlier leader may have set twice. A short list is
// always read. So is a long one if the name has moved, since a remaining route then loses messages at once. But a node
// takes no command while it makes a long list, so after a name's end that waits until a remaining route would do harm.
func (d *routeDriver) checkInherited(view *fsm.View, route mirror.Key) {
	isShort, hasMoved := view.NameCount() < d.l.LongList, desired.LookUp(view, route.Name).Record != nil
	switch {
	case isShort && hasMoved:
		d.readAfter(resync.InheritedRoute, doubtInterval)
	case isShort || hasMoved:
		d.readAfter(resync.InheritedRoute, inheritedListDelay)
	case len(d.mirror.Unproven) >= maxUnproven:
		d.readAfter(resync.InheritedRoute, assumedCheck.delay(view, d.id)) // All sites reach the bound together.
	default:
		service := fsm.ServiceOf(route.Name.Name())
		d.mirror.AddUnproven(route, service)
		d.l.unproven.remove(d.id, service) // The watch does not cover this route yet.
		d.after(timerUnproven, 0)
	}
}

// reviewUnproven plans a list if a route whose deletion is unproven would mislead messages. Otherwise it watches
// the route's service, and passes over that route until the service changes. d.mu is held.
//
// Say that an agent at site a restarts. Site b has routed the old instance to the hub, and routes the new one
// there too, so a remaining route harms nobody. If an instance starts at b itself, that route would take its sessions.
func (d *routeDriver) reviewUnproven(view *fsm.View) {
	node, known := view.Node(d.id)
	if !known || len(d.mirror.Unproven) == 0 {
		return
	}
	with := comparison{view: view, node: node, forwarding: view.ForwardingLinks(d.id)}
	var harmless []fsm.NameKey
	for route, service := range d.mirror.Unproven {
		if _, connected := d.mirror.Link(route.LinkID); !connected || d.l.unproven.has(d.id, service) {
			continue
		}
		hasReturned := desired.Over(with.forwarding, route.LinkID, desired.LookUp(view, route.Name))
		if !hasReturned && misleads(&with, route) {
			d.readAfter(resync.InheritedRoute, inheritedListDelay)
			return
		}
		harmless = append(harmless, route.Name)
	}
	d.watchServices(d.l.unproven, view, harmless)
}

// onUnprovenTimer runs reviewUnproven with the newest view.
func (d *routeDriver) onUnprovenTimer() {
	view := d.l.view()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reviewUnproven(view)
}

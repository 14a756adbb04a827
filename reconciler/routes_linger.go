package reconciler

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linger"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file connects package linger to the drivers (protocol H15). A route lingers when its name is
// withdrawn but its deletion is delayed, in case the client returns. Unlike other delayed routes, it
// does not block its batch. That would keep the node's other routes from being confirmed, and would
// cost a scan of all names.

// lingeringRoute is a route of a withdrawn name that the node is not to delete yet.
type lingeringRoute struct {
	// withdrawalIndex is the log index of the withdrawal.
	withdrawalIndex uint64
	// retryDeletionAt is when a deletion that the node's sidecar has refused is repeated. It is zero if
	// the route waits for the hubs to delete theirs.
	retryDeletionAt time.Time
	// isWaitOver is true if the wait is over, and the next batch compares the name.
	isWaitOver bool
}

func (l *leadership) newLingerTracker() *linger.Tracker {
	return linger.New(func(nodeID string) { l.timers.Add(timerKey(timerLinger, nodeID)) })
}

// followWithdrawals passes a batch of state changes to the tracker that delays the deletion of
// withdrawn names' routes. former has the nodes that forwarded each name in the previous view.
func (l *leadership) followWithdrawals(changes fsm.Changes, view *fsm.View, former *forwarderCache) {
	before := l.view()
	l.lingering.Follow(changes, view, linger.Options{
		IsChannel: l.channels.IsChannel,
		Forwarders: func(name fsm.Name) []string {
			if record, ok := before.NameRecord(name); ok {
				return former.forwarders(before, before.ClassOf(record))
			}
			return nil
		},
	})
}

// keepsLingeringRoute reports whether the route of a withdrawn name stays for now, and records that in the step. A
// hub's route stays only if its sidecar has refused the deletion. Another node's route stays unless it
// could take sessions from another instance.
func (d *routeDriver) keepsLingeringRoute(with *compareContext, name fsm.NameKey, next *routeStep) bool {
	withdrawal, ok := d.l.lingering.Lookup(name)
	if !ok {
		return false
	}
	route, link := d.workingRoute(with, name)
	switch {
	case link == nil:
		return false
	case d.session.HasSidecar && link.DestNode == d.id:
		if time.Now().Before(d.lingeringRoutes[name].retryDeletionAt) {
			return true
		}
		next.letSidecarRefuseDeletion(route, withdrawal.Revision)
		return false
	case undeletable.Misleads(with.view, with.forwarding, route):
		return false
	}
	next.lingeringNames = append(next.lingeringNames, lingeringName{name, withdrawal.Revision})
	return true
}

// workingRoute returns a name's route with its link, if the node has exactly one such route and it
// carries messages. Otherwise link is nil.
func (d *routeDriver) workingRoute(with *compareContext, name fsm.NameKey) (key mirror.Key, link *fsm.Link) {
	for id, installed := range d.mirror.Links() {
		route, hasRoute := installed.Routes[name]
		if !hasRoute {
			continue
		}
		over, known := with.link(id)
		isSecondRoute := link != nil
		linkWorks := known && over.End(d.group) == d.id && carriesMessages(over, installed)
		if isSecondRoute || route.IsUndeletable() || !linkWorks {
			return mirror.Key{}, nil
		}
		key, link = mirror.Key{LinkID: id, Name: name}, over
	}
	return key, link
}

// lingeringName is a withdrawn name whose route is not deleted yet, with the log index of its withdrawal.
type lingeringName struct {
	name            fsm.NameKey
	withdrawalIndex uint64
}

// letSidecarRefuseDeletion lets the node's sidecar refuse the deletion of a route.
func (c *routeChanges) letSidecarRefuseDeletion(route mirror.Key, revision uint64) {
	if c.refusableDeletes == nil {
		c.refusableDeletes = map[mirror.Key]uint64{}
	}
	c.refusableDeletes[route] = revision
}

// appendRefusableDeletion adds the deletion of a route to an encoded command, with a note that lets the
// sidecar refuse it. A node ignores that note.
func appendRefusableDeletion(command []byte, route mirror.Key) []byte {
	deletion := note.Attach(push.Route(route.Name.Name(), route.LinkID), &slimcppb.SidecarNote{MayKeepRoute: true})
	part := &controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{deletion}}
	command, _ = proto.MarshalOptions{}.MarshalAppend(command, part) // Marshal fails only on a string that is not UTF-8, and the state has no such string.
	return command
}

func (d *routeDriver) recordLingering(names []lingeringName) {
	for _, n := range names {
		d.lingeringRoutes[n.name] = lingeringRoute{withdrawalIndex: n.withdrawalIndex}
	}
	if len(names) > 0 {
		d.setTimer(timerLinger, 0) // Fire at once: checkLingeringRoutes computes how long the routes stay.
	}
}

// withoutRefusedDeletions returns the deletions of a command without those that the sidecar has refused, and
// records the refused routes as lingering.
func (d *routeDriver) withoutRefusedDeletions(c routeChanges, answer southbound.Answer) []mirror.Key {
	if len(c.refusableDeletes) == 0 || answer.AllRoutesDone {
		return c.deletes
	}
	acks := routeAcks(answer.Ack)
	return slices.DeleteFunc(slices.Clone(c.deletes), func(route mirror.Key) bool {
		revision, mayRefuse := c.refusableDeletes[route]
		if !mayRefuse || acks[route].GetErrorMsg() != note.RouteKept {
			return false
		}
		d.lingeringRoutes[route.Name] = lingeringRoute{withdrawalIndex: revision, retryDeletionAt: time.Now().Add(linger.ReturnTime)}
		d.setTimer(timerLinger, 0)
		return true
	})
}

// checkLingeringRoutes marks dirty the withdrawn names whose routes may be deleted now, and sets a
// timer for the routes that must stay longer.
func (d *routeDriver) checkLingeringRoutes() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.lingeringRoutes) == 0 {
		return
	}
	d.l.lingering.WakeOnEarlyEnd(d.id)
	var wait requeueDelay
	for name, route := range d.lingeringRoutes {
		withdrawal, lingers := d.l.lingering.Lookup(name)
		if !route.retryDeletionAt.IsZero() {
			withdrawal.Left = min(withdrawal.Left, time.Until(route.retryDeletionAt))
		}
		if route.isWaitOver || lingers && wait.requeueWithin(withdrawal.Left) {
			continue
		}
		route.isWaitOver = true
		d.lingeringRoutes[name] = route
		d.batch.MarkDirty(name)
		d.idleSinceSweep = false
		d.l.routeQueue.Add(d.id)
	}
	if wait.requeueAfter > 0 {
		d.setTimer(timerLinger, wait.requeueAfter)
	}
}

// forgetExpiredLingering stops tracking the routes of withdrawn names whose deletion is no longer
// delayed. It runs at the start of the batch that compares their names.
func (d *routeDriver) forgetExpiredLingering() {
	if len(d.lingeringRoutes) == 0 {
		return
	}
	maps.DeleteFunc(d.lingeringRoutes, func(_ fsm.NameKey, route lingeringRoute) bool { return route.isWaitOver })
	if len(d.lingeringRoutes) == 0 {
		d.lingeringRoutes = map[fsm.NameKey]lingeringRoute{} // Replace the empty map to free its memory.
	}
}

// indexBeforeLingering lowers the log index that the node is to confirm to just before the oldest
// withdrawal whose route the node still keeps. A new leader assumes that the route of a confirmed
// withdrawal is gone (protocol C15).
func (d *routeDriver) indexBeforeLingering(index uint64) uint64 {
	for name, route := range d.lingeringRoutes {
		if route.withdrawalIndex <= index && d.mirror.HasDeletableRoute(name) { // A scan of all names may have deleted the route.
			index = route.withdrawalIndex - 1
		}
	}
	return index
}

// mayHaveRouteOverAcceptedLink reports whether the node may have a deletable route of a name over a link that it has accepted.
func (d *routeDriver) mayHaveRouteOverAcceptedLink(name fsm.NameKey) bool {
	if _, isUnknown := d.mirror.UncertainNames[name]; isUnknown {
		return true
	}
	for _, installed := range d.mirror.Links() {
		if route, hasRoute := installed.Routes[name]; hasRoute && !installed.Outgoing && !route.IsUndeletable() {
			return true
		}
	}
	return false
}

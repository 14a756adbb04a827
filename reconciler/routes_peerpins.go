package reconciler

import (
	"iter"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file pins routes at a node with peers. A node notifies its peers only of the first and the last
// route of a name, and they delete by the subscription's id (protocol E20). If it had the plain and the
// pinned route at once, they would keep theirs for good. So a node with peers sets a new route with the
// pinned text at once, and an installed route takes two commands:
//
//	delete  shop/rooms/r1                        over link 7
//	set     shop/rooms/r1 (pinned by slim-cp)    over link 7
//
// Each name gets its own pair of commands, with no wait between the two. So the name lacks its route
// only for as long as when it alone moves to another link (protocol C4).
//
// The first route of a service must be plain, which routes_spares.go sees to.
//
// Only the names of the node's own applications are pinned there. When a link ends, the node withdraws
// no pinned route from its peers. For its own names that costs nothing, since it would not withdraw a
// plain route of these either. For any other name it would.

// swapsPerRepin is how much pinning the installed routes of one name counts against maxInterruptedRoutes, so that
// one step pins six names. Each takes two commands, and a sidecar shortens the answers to only 16
// commands at a time (protocol H7).
const swapsPerRepin = maxInterruptedRoutes / 6

// postponedPinsInterval is how often a node's routes are compared while its pins are postponed. No
// event tells its driver that the dead peer is back, or that its connection has timed out.
const postponedPinsInterval = 15 * time.Second

// mayHavePeers reports whether the node has a sibling, or may still be connected to a former one.
func (d *routeDriver) mayHavePeers(view *fsm.View) bool {
	group, known := view.Group(d.group)
	return !known || group.Present > 1 || push.SiblingMayBeDead(view, d.id, d.noDeadPeerAtIndex)
}

// mustPostponePins reports whether the node gets plain routes for now, in place of pinned ones.
//
// When a link is lost, a node reports its routes only under their listed names, which lack the pin's
// suffix. So it believes its pinned routes to be set over the link's next connection, and skips them in
// every full state, as its route list then shows. Only a delta sets such a route, and beside a dead peer
// that takes 5 s or more for each. One full state sets all of them as plain routes.
func (d *routeDriver) mustPostponePins(view *fsm.View) bool {
	return !d.routesFoundMissingAt.IsZero() && push.SiblingMayBeDead(view, d.id, d.noDeadPeerAtIndex)
}

// addPinsAtNodeWithPeers adds the pinning of a name's routes to the step. It pins the installed routes
// or, if there are none, the name's new routes, which are s.sets[firstSet:].
func (s *routeStep) addPinsAtNodeWithPeers(name desired.Name, installed []mirror.Key, firstSet int) {
	if len(installed) == 0 {
		s.pinnedSets = append(s.pinnedSets, s.sets[firstSet:]...)
		return
	}
	s.routesToRepin = append(s.routesToRepin, installed...)
	s.interruptedRouteCount += swapsPerRepin
	if len(s.sets) > firstSet { // Delay the new sets: the name must have no other route when its plain routes are deleted.
		s.sets, s.namesToRetry = s.sets[:firstSet], append(s.namesToRetry, name)
	}
}

// groupByName yields the runs of adjacent routes that have the same name.
func groupByName(routes []mirror.Key) iter.Seq[[]mirror.Key] {
	return func(yield func([]mirror.Key) bool) {
		for rest := routes; len(rest) > 0; {
			end := 1
			for end < len(rest) && rest[end].Name == rest[0].Name {
				end++
			}
			if !yield(rest[:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// repinCalls returns the calls that pin installed routes at a node with peers. Each name gets two: one
// deletes its routes, and one sets them with the pin's suffix. The mirror counts the routes as pinned
// from now on.
func (d *routeDriver) repinCalls(routes []mirror.Key, answers *routeAnswers) (calls []slot.Call) {
	for ofName := range groupByName(routes) {
		var deletes, sets []byte
		for _, route := range ofName {
			if d.mirror.Route(route).IsPreexisting() { // A route that an earlier driver has set may be pinned already, so delete that form too.
				deletes = appendRoute(deletes, push.RoutesToDelete, route, pinnedText)
			}
			deletes = appendRoute(deletes, push.RoutesToDelete, route, plainText)
			sets = appendRoute(sets, push.RoutesToSet, route, pinnedText)
			d.mirror.RecordPin(route, false)
		}
		repin := &repinAnswers{routes: ofName}
		answers.repins = append(answers.repins, repin)
		calls = append(calls,
			slot.Call{Call: southbound.Call{Encoded: deletes, Brief: true}, Handle: slot.StoreIn(&repin.deletions)},
			slot.Call{Call: southbound.Call{Encoded: sets, Brief: true}, Handle: slot.StoreIn(&repin.sets)})
	}
	return calls
}

// handlePeerPinAnswers handles the answers of a node with peers about pinned routes: new ones, and
// installed ones that were deleted and set again as pinned. After a full state the latter have no
// answers of their own, but the route list is read anyway.
func (d *routeDriver) handlePeerPinAnswers(c routeChanges, ofSets ackLookup, answers *routeAnswers) {
	for _, route := range c.pinnedSets {
		d.planPinCheck(route, true, ofSets(route).GetSuccess(), isRefusedSet(ofSets(route)))
	}
	for _, repin := range answers.repins {
		ofDeletes, ofPins := acksOf(repin.deletions), acksOf(repin.sets)
		for _, route := range repin.routes {
			allDone := ofDeletes(route).GetSuccess() && ofPins(route).GetSuccess()
			d.mirror.RecordPin(route, allDone)
			d.planPinCheck(route, true, allDone, isRefusedSet(ofPins(route)))
		}
	}
}

// repinAnswers are a node's answers to the two calls that pin the installed routes of one name.
type repinAnswers struct {
	routes          []mirror.Key
	deletions, sets southbound.Answer
}

package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A node stores one text for all instances of a service: that of the first to come. It keeps the text
// until the last has gone, and computes from it the hashes that it sends to a sibling that connects
// (protocol E19). So a pinned route must never be the first of its service.
//
// A node with peers gets pins only for names of its own applications, which came first. But such an
// application may leave while the command is under way. A spare route therefore holds the plain text:
//
//	set     shop/rooms/r1                        spare id    over link 7
//	set     shop/rooms/r1 (pinned by slim-cp)    id 1        over link 7
//	delete  shop/rooms/r1                        spare id    over link 7
//
// The three are commands of one request, with no wait between them. The mirror has no spare routes. One
// that stays is found by a route list, and is then an unwanted route like any other.

// spareRoutes returns the spare routes for pins, the routes that a request sets with the pin's suffix.
// A service gets one, unless it has another route over the same link that is there all the while.
// removed are the routes that may be gone when a pin is set.
func (d *routeDriver) spareRoutes(view *fsm.View, pins, removed []mirror.Key) (spares []mirror.Key) {
	if len(pins) == 0 {
		return nil
	}
	isRemoved := make(map[mirror.Key]bool, len(removed))
	for _, route := range removed {
		isRemoved[route] = true
	}
	hasSpare := map[fsm.Name]bool{} // Over two links, a spare route would stay at the peers (E15).
	for _, route := range pins {
		spare := route.Name.Name()
		spare.ID = fsm.SpareID
		if !hasSpare[spare] && !d.keepsOtherInstance(view, route, isRemoved) {
			hasSpare[spare] = true
			spares = append(spares, mirror.Key{LinkID: route.LinkID, Name: spare.Key()})
		}
	}
	return spares
}

// keepsOtherInstance reports whether the node is known to route another instance of a route's service
// over the same link, and keeps that route.
func (d *routeDriver) keepsOtherInstance(view *fsm.View, route mirror.Key, isRemoved map[mirror.Key]bool) bool {
	if d.mirror.RoutesAreGuessed {
		return false
	}
	for record := range view.Instances(route.Name.Name()) {
		other := mirror.Key{LinkID: route.LinkID, Name: record.Key}
		if other != route && !isRemoved[other] && d.mirror.HasRoute(other.LinkID, other.Name) {
			return true
		}
	}
	return false
}

// withSpareDeltas returns a request that sets the spare routes ahead of the given request's calls, and
// deletes them afterwards.
func (d *routeDriver) withSpareDeltas(request slot.Request, spares []mirror.Key) slot.Request {
	if len(spares) == 0 {
		return request
	}
	request = surround(request, d.routeCall(push.RoutesToSet, spares, nil), d.routeCall(push.RoutesToDelete, spares, nil))
	handle := request.Handle
	request.Handle = func(answers []southbound.Answer) slot.Next {
		ofDeletes := acksOf(answers[len(answers)-1])
		if slices.ContainsFunc(spares, func(spare mirror.Key) bool { return !ofDeletes(spare).GetSuccess() }) {
			d.requestRead(resync.DeletionUnproven)
		}
		return handle(answers)
	}
	return request
}

// stepStates are the full states of one step. A node sets the routes of a full state in any order, so
// spare routes take two more: one ahead of the change that only adds them, and one that only deletes them.
// The route list that follows shows what has become of these two.
type stepStates struct {
	addSpares, change, deleteSpares fullState
	spareCount                      int
}

// canBeSent reports whether the states are encoded, and each has all its routes.
func (s stepStates) canBeSent() bool {
	return s.change.encoded != nil && s.addSpares.omittedRouteCount+s.change.omittedRouteCount == 0
}

// withSpares returns a request that sends the states of the spare routes around the given request's calls.
func (s stepStates) withSpares(request slot.Request) slot.Request {
	if s.spareCount == 0 {
		return request
	}
	return surround(request, s.addSpares.call(0), s.deleteSpares.call(s.spareCount))
}

// spareStatesBytes estimates the memory of the two full states that spare routes add to a step.
func (d *routeDriver) spareStatesBytes(c routeChanges, spares []mirror.Key) int {
	if len(spares) == 0 {
		return 0
	}
	return 2 * (d.mirror.RouteCount() + len(c.sets)) * resync.EncodedRouteBytes
}

// surround adds a first and a last call to a request, whose handler gets the answers to neither.
func surround(request slot.Request, first, last southbound.Call) slot.Request {
	handle := request.Handle
	request.Calls = slices.Concat([]southbound.Call{first}, request.Calls, []southbound.Call{last})
	request.Handle = func(answers []southbound.Answer) slot.Next { return handle(answers[1 : len(answers)-1]) }
	return request
}

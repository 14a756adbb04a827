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

// withSpareDeltas adds to calls one that sets the spare routes ahead of them, and one that deletes those
// routes afterwards.
func (d *routeDriver) withSpareDeltas(calls []slot.Call, spares []mirror.Key) []slot.Call {
	if len(spares) == 0 {
		return calls
	}
	onDeleted := func(answer southbound.Answer) {
		ofDeletes := acksOf(answer)
		if slices.ContainsFunc(spares, func(spare mirror.Key) bool { return !ofDeletes(spare).GetSuccess() }) {
			d.requestRead(resync.DeletionUnproven)
		}
	}
	set := slot.Call{Call: d.routeCall(push.RoutesToSet, spares, nil)}
	remove := slot.Call{Call: d.routeCall(push.RoutesToDelete, spares, nil), Handle: onDeleted}
	return slices.Concat([]slot.Call{set}, calls, []slot.Call{remove})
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

// calls returns the calls that send the states. handle gets the answer to the change, which deletes so many routes.
func (s stepStates) calls(deletionCount int, handle func(southbound.Answer)) []slot.Call {
	change := slot.Call{Call: s.change.call(deletionCount), Handle: handle}
	if s.spareCount == 0 {
		return []slot.Call{change}
	}
	return []slot.Call{{Call: s.addSpares.call(0)}, change, {Call: s.deleteSpares.call(s.spareCount)}}
}

// spareStatesBytes estimates the memory of the two full states that spare routes add to a step.
func (d *routeDriver) spareStatesBytes(c routeChanges, spares []mirror.Key) int {
	if len(spares) == 0 {
		return 0
	}
	return 2 * (d.mirror.RouteCount() + len(c.sets)) * resync.EncodedRouteBytes
}

package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file sends the routes of pins.Spares around a step, as deltas or as full states.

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

package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file sends the routes of pins.TemporaryRoutes around a step, as deltas or as full states.

// withTemporaryDeltas adds to calls one that sets the temporary routes ahead of them, and one that deletes those
// routes afterwards.
func (d *routeDriver) withTemporaryDeltas(calls []slot.Call, temporaries []mirror.Key) []slot.Call {
	if len(temporaries) == 0 {
		return calls
	}
	onDeleted := func(answer southbound.Answer) {
		ofDeletes := acksOf(answer)
		if slices.ContainsFunc(temporaries, func(temporary mirror.Key) bool { return !ofDeletes(temporary).GetSuccess() }) {
			d.requestRead(resync.DeletionUnproven)
		}
	}
	set := slot.Call{Call: d.routeCall(push.RoutesToSet, temporaries, nil)}
	remove := slot.Call{Call: d.routeCall(push.RoutesToDelete, temporaries, nil), Handle: onDeleted}
	return slices.Concat([]slot.Call{set}, calls, []slot.Call{remove})
}

// stepStates are the full states of one step. A node sets the routes of a full state in any order, so
// temporary routes take two more: one ahead of the change that only adds them, and one that only deletes them.
// The route list that follows shows what has become of these two.
type stepStates struct {
	addTemporaries, change, deleteTemporaries fullState
	temporaryCount                            int
}

// canBeSent reports whether the states are encoded, and each has all its routes.
func (s stepStates) canBeSent() bool {
	return s.change.encoded != nil && s.addTemporaries.omittedRouteCount+s.change.omittedRouteCount == 0
}

// calls returns the calls that send the states. handle gets the answer to the change, which deletes so many routes.
func (s stepStates) calls(deletionCount int, handle func(southbound.Answer)) []slot.Call {
	change := slot.Call{Call: s.change.call(deletionCount), Handle: handle}
	if s.temporaryCount == 0 {
		return []slot.Call{change}
	}
	return []slot.Call{{Call: s.addTemporaries.call(0)}, change, {Call: s.deleteTemporaries.call(s.temporaryCount)}}
}

// temporaryStatesBytes estimates the memory of the two full states that temporary routes add to a step.
func (d *routeDriver) temporaryStatesBytes(c routeChanges, temporaries []mirror.Key) int {
	if len(temporaries) == 0 {
		return 0
	}
	return 2 * (d.mirror.RouteCount() + len(c.sets)) * resync.EncodedRouteBytes
}

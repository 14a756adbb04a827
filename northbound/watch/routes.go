package watch

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ReportMoves adds an event for each move of the routes between hubs. hubsOnPaths returns the sorted
// names of the hubs that the paths between sites pass. Call it before Run.
func (h *History) ReportMoves(hubsOnPaths func(*fsm.View) []string) { h.hubs.hubsOnPaths = hubsOnPaths }

// hubTracker turns changes of the paths between sites into events that say from which hub to which the
// routes have moved.
type hubTracker struct {
	// hubsOnPaths is the function of ReportMoves. While it is nil, there are no such events.
	hubsOnPaths func(*fsm.View) []string
	// last has the hubs that paths passed most recently. It stays while they pass none, as when all hubs are down.
	last []string
	// left has the hubs that the routes have moved away from, until all routes are back.
	left []string
}

// moves returns the event for a move of the routes between two views, or nothing. It computes paths
// only if their revision has changed, which a fleet that merely grows does not cause.
func (t *hubTracker) moves(before, after *fsm.View) []*slimcppb.Event {
	if t.hubsOnPaths == nil || before.TreesRevision() == after.TreesRevision() {
		return nil
	}
	if hubs := t.hubsOnPaths(before); len(hubs) > 0 {
		t.last = hubs
	}
	from, to := t.last, t.hubsOnPaths(after)
	if len(to) == 0 {
		return nil
	}
	if t.last = to; len(from) == 0 || slices.Equal(from, to) {
		return nil
	}
	source, target, direction := without(from, to), without(to, from), " to "
	detail, isPartial := "from ", len(source) == 0
	if isPartial {
		source, detail = from, "partly from "
	}
	if len(target) == 0 {
		target = to
	}
	switch isReturn := len(without(target, t.left)) == 0 && !isOutOfService(after, source[0], target[0]); {
	case !isReturn:
		t.left = source
	case isPartial: // The other routes have yet to return.
		direction = " back to "
	default:
		t.left, direction = nil, " back to "
	}
	event := clusterEvent("routes", "MOVED", detail+strings.Join(source, ", ")+direction+strings.Join(target, ", "))
	event.Groups = slices.Sorted(slices.Values(slices.Concat(source, target)))
	return []*slimcppb.Event{event}
}

// isOutOfService reports whether routes leave a hub because it serves fewer groups than another. Such a
// move is no return, even if the other hub has had the routes before, as at a fleet's start.
func isOutOfService(view *fsm.View, hub, other string) bool {
	workingLinks := func(group string) (count int) {
		for peer := range view.LinkedGroups(group) {
			if link, ok := view.LinkBetween(group, peer); ok && link.Status == fsm.LinkApplied && !view.Blocked(group, peer) {
				count++
			}
		}
		return count
	}
	return view.Bypassed(hub) || workingLinks(hub) < workingLinks(other)
}

// without returns the names that are not among others.
func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

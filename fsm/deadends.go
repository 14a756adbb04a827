package fsm

import (
	"slices"
	"weak"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// From schema 6 (siblingSchema) on, no application session is routed to an instance whose return path
// is blocked, a dead end (protocol N10). That makes the routes of an instance depend on the service's
// other instances, and on which groups may call it. This file finds the cases in which that can happen,
// so that all other changes of the state stay cheap.

// mayHaveDeadEnd reports whether a service has instances in different groups, and a caller may reach an
// instance that has no path back to it.
func (t *tables) mayHaveDeadEnd(s *service) bool {
	if !t.hasSiblingSchema() || len(s.locations) < 2 || t.blocked.Len() == 0 {
		return false
	}
	// The result is cached for each graph: it is needed for every route, and computing it visits all
	// groups that have an instance.
	known := s.deadEndCache.Load()
	if known == nil || known.graph.Value() != t.graph {
		known = &deadEndResult{graph: weak.Make(t.graph), deadEndPossible: s.anyGroup(func(group string) bool { return !t.graph.Alone(group) })}
		s.deadEndCache.Store(known)
	}
	return known.deadEndPossible
}

// deadEndResult is the cached result of mayHaveDeadEnd for one graph.
type deadEndResult struct {
	graph           weak.Pointer[topology.Graph]
	deadEndPossible bool
}

// anyGroup reports whether test is true for some group that has an instance of the service.
func (s *service) anyGroup(test func(group string) bool) bool {
	return slices.ContainsFunc(s.locations, func(s locationCount) bool { return slices.ContainsFunc(s.groups.list(), test) })
}

// callerMayCauseDeadEnd reports whether this group, as a caller, may reach an instance that has no path
// back to it. Adding or removing the group may then change the routes of that instance's service.
func (t *tables) callerMayCauseDeadEnd(graph *topology.Graph, group string) bool {
	// Only graphs with several segments or a guard are checked here. With a single segment, KeepsPaths
	// already reports that such a group changes paths.
	servicesMayDetour := t.hasSiblingSchema() && t.services.len() > 0 && t.blocked.Len() > 0
	return servicesMayDetour && graph.HasBorders() && graph.ReachesFar(group)
}

// Reaches reports whether messages from the group from can reach the names of the group to, without
// passing a pair of groups whose link does not work. It ignores the rules for names.
func (v *View) Reaches(from, to string) bool { return v.graph.Reaches(from, to) }

// HasSeveralSegments reports whether a message can leave the segment in which it began.
func (v *View) HasSeveralSegments() bool { return v.graph.SegmentCount() > 1 }

// CallerWithoutReturnPath explains missing routes to the names of a class. If routes to them were removed because
// their instances have no path back to some calling group, it returns that group. Otherwise it returns
// "".
func (v *View) CallerWithoutReturnPath(class Class) string {
	if layout := class.layout(v.graph); layout != nil {
		return layout.UnanswerableCaller[class.groups.Value()]
	}
	return ""
}

package fsm

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/config/namerules"
)

// This file finds the groups that only segments keep apart. Segments limit routes and filter nothing, so
// without a guard either of two such groups can take the other's names and messages.

// laterGroups stand for the groups that have yet to join, which "*" and "$group" cover too. No real
// group has a control character in its name.
var laterGroups = []string{"\x00a", "\x00b"}

// Tenancy describes a change that makes segments keep groups apart while there is no guard.
type Tenancy struct {
	// Apart are two of those groups. It is empty if they have yet to join, or a template decides.
	Apart []string
}

// UnguardedIn returns the tenants that the state after a change would add without a guard, or nil. A new
// template counts as one that keeps groups apart, since its output for later groups is not known.
func (t *tables) UnguardedIn(changed *View) *Tenancy {
	after := &changed.tables
	if after.fleet.GetGuard() != nil {
		return nil
	}
	if template := after.fleet.GetTopology().GetSegmentsTemplate(); template != "" {
		if template == t.fleet.GetTopology().GetSegmentsTemplate() {
			return nil
		}
		return &Tenancy{}
	}
	groups := t.groupsToCompare(after)
	next := newSeparation(after, groups)
	if !next.hasSeveralSegments {
		return nil
	}
	before := newSeparation(t, groups)
	pair := firstPair(groups, func(a, b string) bool { return next.keepsApart(a, b) && !before.keepsApart(a, b) })
	if pair == nil {
		return nil
	}
	if slices.ContainsFunc(pair, isLaterGroup) {
		pair = nil
	}
	return &Tenancy{Apart: pair}
}

// groupsJoinedIn returns two known groups that segments keep apart now, and that share one in after, or nil.
func (t *tables) groupsJoinedIn(after *tables) []string {
	groups := slices.DeleteFunc(t.groupsToCompare(after), isLaterGroup)
	before, next := newSeparation(t, groups), newSeparation(after, groups)
	return firstPair(groups, func(a, b string) bool { return before.keepsApart(a, b) && next.shareSegment(a, b) })
}

func isLaterGroup(group string) bool { return slices.Contains(laterGroups, group) }

// firstPair returns the first two groups that match, or nil. It prefers those that exist, which sort last.
func firstPair(groups []string, matches func(a, b string) bool) []string {
	for j := len(groups) - 1; j > 0; j-- {
		for i := j - 1; i >= 0; i-- {
			if matches(groups[i], groups[j]) {
				return []string{groups[i], groups[j]}
			}
		}
	}
	return nil
}

// groupsToCompare returns, sorted, laterGroups and every group that has a node or a secret, or that either
// topology names.
func (t *tables) groupsToCompare(after *tables) []string {
	groups := slices.Concat(laterGroups, t.knownOrConfiguredGroups(), after.knownOrConfiguredGroups(), t.SecretGroups())
	for _, segment := range slices.Concat(t.fleet.GetTopology().GetSegments(), after.fleet.GetTopology().GetSegments()) {
		for _, link := range segment.GetLinks() {
			groups = append(append(groups, link.GetGroup()), link.GetNeighbors()...)
		}
	}
	slices.Sort(groups)
	return slices.DeleteFunc(slices.Compact(groups), func(group string) bool {
		return group == "" || group == topology.Wildcard || strings.Contains(group, namerules.OwnerPlaceholder)
	})
}

// separation says which groups a topology keeps apart.
type separation struct {
	hasSeveralSegments bool
	// segmentsOf has the ascending numbers of each group's segments.
	segmentsOf map[string][]int
	// islandOf has the same name for all groups that links connect, over whichever segments.
	islandOf map[string]string
}

func newSeparation(t *tables, groups []string) separation {
	graph := t.buildGraph(groups)
	s := separation{hasSeveralSegments: graph.SegmentCount() > 1, segmentsOf: map[string][]int{}, islandOf: map[string]string{}}
	for number, segment := range graph.Segments() {
		for _, group := range segment.Graph.Vertices() {
			if segment.Graph.HasEdges(group) {
				s.segmentsOf[group] = append(s.segmentsOf[group], number)
			}
		}
	}
	for _, first := range groups {
		for queue := []string{first}; len(queue) > 0; queue = queue[1:] {
			if group := queue[0]; s.islandOf[group] == "" {
				s.islandOf[group], queue = first, append(queue, graph.Neighbors(group)...)
			}
		}
	}
	return s
}

// keepsApart reports whether links connect two groups, and no segment has both.
func (s separation) keepsApart(a, b string) bool {
	return s.hasSeveralSegments && s.islandOf[a] == s.islandOf[b] && !s.shareSegment(a, b)
}

func (s separation) shareSegment(a, b string) bool {
	return slices.ContainsFunc(s.segmentsOf[a], func(number int) bool {
		_, shared := slices.BinarySearch(s.segmentsOf[b], number)
		return shared
	})
}

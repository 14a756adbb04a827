package diagnose

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
)

// This file names a hub that is down as the cause of what a trace finds. The hub comes before the links
// and routes that fail with it, since the first finding gives the reason.

// failHub records the outage of a group if it is a hub that is down.
func (t *tracer) failHub(group string) {
	if record, ok := t.view.Group(group); ok && group != "" && t.isDownHub(group) {
		t.fail(t.withRole(t.outage(record)))
	}
}

// failHubsOf is failHub for the groups and links whose trouble has led to a finding.
func (t *tracer) failHubsOf(f *Finding) {
	for _, subject := range f.Related {
		t.failHub(subject.Name)
		t.failHub(subject.Peer)
	}
}

// passHubs checks the groups between the ends of a path. One that is cut off may still pass messages on.
func (t *tracer) passHubs(path []string) {
	for i := 1; i < len(path)-1; i++ {
		if t.isDown(path[i]) && (t.isBroken(path[i-1], path[i]) || t.isBroken(path[i], path[i+1])) {
			t.failHub(path[i])
		}
	}
}

// isBroken reports whether the link of two groups is known not to work.
func (t *tracer) isBroken(a, b string) bool {
	link, linked := t.view.LinkBetween(a, b)
	return !linked || link.Status != fsm.LinkApplied || t.endGone(link) != nil
}

// missingBetween returns the groups without a present node that lie on the shortest paths between two
// others. The view has no such paths, since it leaves those groups out.
func (t *tracer) missingBetween(from, to string) (missing []string) {
	for _, segment := range t.namedTopology().Segments() {
		if !segment.Graph.HasEdges(from) || !segment.Graph.HasEdges(to) {
			continue
		}
		there, _ := segment.Graph.Tree(from)
		back, _ := segment.Graph.Tree(to)
		length, joined := there.Depth(to)
		if !joined {
			continue
		}
		for group := range there.Reach() {
			before, _ := there.Depth(group)
			after, _ := back.Depth(group)
			if before == 0 || after == 0 || before+after > length {
				continue
			}
			if record, known := t.view.Group(group); !known || record.Present == 0 {
				missing = append(missing, group)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// namedTopology returns the topology of all groups that have a record, or whose names it gives.
func (c *checker) namedTopology() *topology.Graph {
	if c.named != nil {
		return c.named
	}
	groups := c.groupNames()
	for a, b := range c.view.WantedPairs() {
		groups = append(groups, a, b)
	}
	for _, name := range namesIn(slices.Concat(c.view.Fleet().GetTopology().GetSegments(), c.view.Rendered().GetSegments())) {
		if name != "" && name != topology.Wildcard && !strings.Contains(name, topology.GroupPlaceholder) {
			groups = append(groups, name)
		}
	}
	slices.Sort(groups)
	c.named = c.view.GraphOver(slices.Compact(groups))
	return c.named
}

// blameMissing gives the finding that no path joins two groups another remedy, if groups between them are missing.
func (t *tracer) blameMissing(f *Finding, from, to string) {
	missing := t.missingBetween(from, to)
	if len(missing) == 0 {
		return
	}
	f.withRemedy("start a node of %s, and check that it reaches a replica", groupsText(missing))
	f.section = helpHub
	for _, group := range atMost(missing, maxNamed) {
		f.dueTo(ofGroup(group))
	}
}

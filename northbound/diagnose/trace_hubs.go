package diagnose

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
)

// This file adds a hub that is down to a trace, as the cause of its other findings. The hub is added
// before the links and routes that fail with it, since the first finding gives the trace its reason.

// reportDownHub adds the outage of a group to the trace, if the group is a hub that is down.
func (t *tracer) reportDownHub(group string) {
	if record, ok := t.view.Group(group); ok && group != "" && t.isDownHub(group) {
		t.addLossFinding(t.addHubLossText(t.checkOutage(record)))
	}
}

// reportRelatedHubs adds to the trace the outage of each down hub that f names as a cause, directly or
// as the end of a link.
func (t *tracer) reportRelatedHubs(f *Finding) {
	for _, subject := range f.Related {
		t.reportDownHub(subject.Name)
		t.reportDownHub(subject.Peer)
	}
}

// traceHubs adds to the trace the hubs inside a path that are down and have a broken link. A hub that
// is only cut off may still forward messages.
func (t *tracer) traceHubs(path []string) {
	for i := 1; i < len(path)-1; i++ {
		if t.isDown(path[i]) && (t.isLinkBroken(path[i-1], path[i]) || t.isLinkBroken(path[i], path[i+1])) {
			t.reportDownHub(path[i])
		}
	}
}

// isLinkBroken reports whether the link of two groups is known not to work.
func (t *tracer) isLinkBroken(a, b string) bool {
	link, linked := t.view.LinkBetween(a, b)
	return !linked || link.Status != fsm.LinkApplied || t.checkLinkEndGone(link) != nil
}

// emptyGroupsBetween returns the groups that the topology puts on the shortest paths between two other
// groups, but that have no node, or only nodes that have departed or are leaving. The state's own paths
// leave such groups out, so it computes these paths itself.
func (t *tracer) emptyGroupsBetween(from, to string) (missing []string) {
	for _, segment := range t.topologyOfAllGroups().Segments() {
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

// topologyOfAllGroups returns the topology over all groups in the state, and also those that only the
// configured topology names.
func (c *checker) topologyOfAllGroups() *topology.Graph {
	if c.allGroupsTopologyCache != nil {
		return c.allGroupsTopologyCache
	}
	groups := c.groupNames()
	for a, b := range c.view.WantedPairs() {
		groups = append(groups, a, b)
	}
	for _, name := range groupsInSegments(slices.Concat(c.view.Fleet().GetTopology().GetSegments(), c.view.Rendered().GetSegments())) {
		if name != "" && name != topology.Wildcard && !strings.Contains(name, topology.GroupPlaceholder) {
			groups = append(groups, name)
		}
	}
	slices.Sort(groups)
	c.allGroupsTopologyCache = c.view.GraphOver(slices.Compact(groups))
	return c.allGroupsTopologyCache
}

// adviseOnEmptyGroups changes the remedy of a finding that no path joins two groups. If groups between
// them lack a node, the remedy is to start one.
func (t *tracer) adviseOnEmptyGroups(f *Finding, from, to string) {
	missing := t.emptyGroupsBetween(from, to)
	if len(missing) == 0 {
		return
	}
	f.withRemedy("start a node of %s, and check that it reaches a replica", groupsText(missing))
	f.helpSection = helpHub
	for _, group := range atMost(missing, maxListed) {
		f.withRelated(groupSubject(group))
	}
}

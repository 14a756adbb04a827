package topology

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/btree"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/spt"
)

// A hub with a segment for each tenant has as many segments as there are groups. So a graph has an
// index of each group's segments, and adding or removing a group rebuilds only those.

// segmentSource is a segment before it is expanded over the present groups.
type segmentSource struct {
	name          string
	order         int    // position in the topology; distinguishes segments with the same name
	instanceGroup string // for an instance of a template, the group that replaces "$group"
	isOnlySegment bool   // true if the topology has no other segment; the index then needs no row for each group

	config *slimcppb.Segment // nil if only the expanded graph is known
	// namedGroupsGraph is the graph over all groups that the segment names, present or not. It is nil
	// if the segment has a wildcard.
	namedGroupsGraph     *spt.Graph
	namedGroupsGraphOnce sync.Once // builds namedGroupsGraph
}

// indexRow is a row of the index of segments. A row whose group is empty stores a segment and its
// graph. Any other row records that the segment names that group, which may be the wildcard.
type indexRow struct {
	group string
	*segmentSource
	graph *spt.Graph
}

func compareSources(a, b *segmentSource) int {
	if a.name != b.name {
		return strings.Compare(a.name, b.name)
	}
	return cmp.Or(cmp.Compare(a.order, b.order), strings.Compare(a.instanceGroup, b.instanceGroup))
}

// segmentIndex finds the segments that name a group, and the graph of each segment. A copy costs O(1).
type segmentIndex struct {
	rows         *btree.BTreeG[indexRow]
	segmentCount int
}

func newIndex() segmentIndex {
	less := func(a, b indexRow) bool {
		if a.group != b.group {
			return a.group < b.group
		}
		return a.segmentSource != b.segmentSource && compareSources(a.segmentSource, b.segmentSource) < 0
	}
	return segmentIndex{rows: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// rowsOf yields the rows of a group, in order of their segments.
func (x *segmentIndex) rowsOf(group string) iter.Seq[indexRow] {
	return func(yield func(indexRow) bool) {
		x.rows.Ascend(indexRow{group: group, segmentSource: &segmentSource{order: -1}}, func(r indexRow) bool { return r.group == group && yield(r) })
	}
}

// indexKeys returns the groups under which the index lists a segment.
func (s *segmentSource) indexKeys(graph *spt.Graph) []string {
	switch {
	case s.config == nil:
		return graph.Vertices()
	case s.isOnlySegment, namesGroup(s.config, Wildcard):
		return []string{Wildcard}
	}
	return slices.DeleteFunc(slices.Collect(segmentGroups(s.config)), func(group string) bool { return group == "" })
}

func (x *segmentIndex) add(s *segmentSource, graph *spt.Graph) {
	x.segmentCount++
	x.rows.Set(indexRow{segmentSource: s, graph: graph})
	for _, group := range s.indexKeys(graph) {
		x.rows.Set(indexRow{group: group, segmentSource: s})
	}
}

func (x *segmentIndex) remove(s *segmentSource) *spt.Graph {
	x.segmentCount--
	removed, _ := x.rows.Delete(indexRow{segmentSource: s})
	for _, group := range s.indexKeys(removed.graph) {
		x.rows.Delete(indexRow{group: group, segmentSource: s})
	}
	return removed.graph
}

// sourcesNaming returns the segments in which one of the groups may have an edge, in order.
func (x *segmentIndex) sourcesNaming(groups ...string) (found []*segmentSource) {
	for _, group := range append(slices.Clip(groups), Wildcard) {
		if group == "" {
			continue // the rows under "" are the segments themselves
		}
		for r := range x.rowsOf(group) {
			found = append(found, r.segmentSource)
		}
	}
	slices.SortFunc(found, compareSources)
	return slices.Compact(found)
}

func (x *segmentIndex) graphOf(s *segmentSource) *spt.Graph {
	r, _ := x.rows.Get(indexRow{segmentSource: s})
	return r.graph
}

// Options control how Build expands segments and computes paths.
type Options struct {
	// Templates gives a segment with "$group" an instance for each group.
	Templates bool
	// KeepsRoots concerns a name whose announcing group has several broken links (blocked pairs) and no
	// detour around them. The name then keeps its routes over all these links. Otherwise they would
	// move to just one of the links, which may be the one that stays dead.
	KeepsRoots bool
	// KeepsSegments keeps the detour around a broken link (a blocked pair) within the segment that has
	// most of a name's announcing groups.
	KeepsSegments bool
	// IgnoresTransit merges a name's trees in several segments as schemas before 11 do, without regard
	// to which groups a path passes. One bypassed (drained or aside) group may then send through
	// another, although it has a better path.
	IgnoresTransit bool
}

// Build expands segments over groups, which must be sorted. The graph takes ownership of groups.
func Build(segments []*slimcppb.Segment, groups []string, blocked Pairs, options Options) *Graph {
	e := expansion{
		segmentIndex: newIndex(), groups: groups,
		keepsRoots: options.KeepsRoots, keepsSegments: options.KeepsSegments, ignoresTransit: options.IgnoresTransit,
	}
	exists := spt.NewVertices(groups)
	add := func(s *segmentSource) { e.add(s, fileGraph(s.config, groups, exists)) }
	for order, segment := range segments {
		s := &segmentSource{name: segment.GetName(), order: order, config: segment, isOnlySegment: len(segments) == 1}
		if !options.Templates || !isTemplate(segment) {
			add(s)
			continue
		}
		e.templates = append(e.templates, s)
		for _, group := range groups {
			if !namesGroup(segment, group) {
				add(s.instanceFor(group))
			}
		}
	}
	return newGraph(e, blocked)
}

func (s *segmentSource) instanceFor(group string) *segmentSource {
	given := instantiate(s.config, group)
	return &segmentSource{name: given.GetName(), order: s.order, instanceGroup: group, config: given}
}

// Regroup returns the graph that Build would return after a group has been added (came is true) or
// removed. othersChanged is true if that also adds or removes edges between other groups, as an
// instance of a template may. g must come from Build.
func (g *Graph) Regroup(group string, came bool) (after *Graph, othersChanged bool) {
	e := g.expansion
	e.rows, e.groups, e.hasRingCache = copyOfFrozen(e.rows), slices.Clone(e.groups), nil
	if at, _ := slices.BinarySearch(e.groups, group); came {
		e.groups = slices.Insert(e.groups, at, group)
	} else {
		e.groups = slices.Delete(e.groups, at, at+1)
	}
	exists := sync.OnceValue(func() *spt.Vertices { return spt.NewVertices(e.groups) })
	expand := func(s *segmentSource) *spt.Graph {
		if whole := s.graphOfNamedGroups(); whole != nil {
			return whole.Induced(e.groups)
		}
		return fileGraph(s.config, e.groups, exists())
	}
	var instances []*spt.Graph
	for _, template := range e.templates {
		if !came && !namesGroup(template.config, group) {
			instances = append(instances, e.remove(template.instanceFor(group)))
		}
	}
	for _, s := range e.sourcesNaming(group) {
		e.rows.Set(indexRow{segmentSource: s, graph: expand(s)})
	}
	for _, template := range e.templates {
		if came && !namesGroup(template.config, group) {
			s := template.instanceFor(group)
			instances = append(instances, expand(s))
			e.add(s, instances[len(instances)-1])
		}
	}
	after = newGraph(e, g.blocked)
	othersChanged = slices.ContainsFunc(instances, func(graph *spt.Graph) bool { return graph.EdgeCount() > graph.Degree(group) })
	if !othersChanged && !g.Branches(group) && !after.Branches(group) { // a group with one edge is in no cycle, so the cached result of HasRing stays valid
		after.hasRingCache = g.hasRingCache
	}
	return after, othersChanged
}

// WithEdge returns the graph after the edge between a and b has been added to a segment. segment
// includes that edge; it replaces the segment of the same name, or is new. Only that segment is
// rebuilt. g must come from Build, with segments that have different names and no templates.
func (g *Graph) WithEdge(segment *slimcppb.Segment, a, b string) *Graph {
	e, s := g.expansion, &segmentSource{name: segment.GetName(), config: segment}
	e.rows, e.hasRingCache = copyOfFrozen(e.rows), nil
	var graph *spt.Graph
	g.rows.Ascend(indexRow{segmentSource: s}, func(old indexRow) bool {
		if old.group == "" && old.name == s.name {
			graph = e.remove(old.segmentSource)
		}
		return false
	})
	_, hasA := slices.BinarySearch(e.groups, a)
	if _, hasB := slices.BinarySearch(e.groups, b); graph == nil || hasA && hasB {
		graph = s.graphOfNamedGroups().Induced(e.groups)
	}
	s.isOnlySegment = e.segmentCount == 0
	e.add(s, graph)
	return newGraph(e, g.blocked)
}

func (s *segmentSource) graphOfNamedGroups() *spt.Graph {
	s.namedGroupsGraphOnce.Do(func() {
		if namesGroup(s.config, Wildcard) {
			return
		}
		builder := spt.NewBuilder()
		for _, adjacency := range s.config.GetLinks() {
			for _, neighbor := range adjacency.GetNeighbors() {
				builder.AddEdge(adjacency.GetGroup(), neighbor)
			}
		}
		s.namedGroupsGraph = builder.Build()
	})
	return s.namedGroupsGraph
}

// maxComparedEdges is the most edges of a graph that NewLeaves compares.
const maxComparedEdges = 1 << 16

// NewLeaves returns the groups that had no edge in an earlier graph and have exactly one now. ok is
// true if these edges are the only difference, so that no path between other groups has changed. It is
// conservative: false is always a safe answer.
func (g *Graph) NewLeaves(before *Graph) (leaves []string, ok bool) {
	old, few := before.listEdges()
	now, stillFew := g.listEdges()
	if !few || !stillFew {
		return nil, false
	}
	for _, edge := range now {
		if len(old) > 0 && old[0] == edge {
			old = old[1:]
			continue
		}
		ends := g.NewEnds(before, edge[1], edge[2])
		if len(ends) == 0 {
			return nil, false
		}
		leaves = append(leaves, ends...)
	}
	return leaves, len(old) == 0
}

// NewEnds returns those of the groups that had no edge in an earlier graph, and have exactly one now.
func (g *Graph) NewEnds(before *Graph, groups ...string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return before.degreeUpTo(group, 1) > 0 || g.degreeUpTo(group, 2) != 1 })
}

// listEdges returns each edge as its segment's name and its two groups. It returns false if there are
// too many edges, or if two segments have the same name.
func (g *Graph) listEdges() (edges [][3]string, ok bool) {
	for i, segment := range g.Segments() {
		if len(edges)+segment.Graph.EdgeCount() > maxComparedEdges || i > 0 && g.Segments()[i-1].Name == segment.Name {
			return nil, false
		}
		for a, b := range segment.Graph.Edges() {
			edges = append(edges, [3]string{segment.Name, a, b})
		}
	}
	return edges, true
}

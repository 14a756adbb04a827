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

// A hub with a segment for each tenant has as many segments as groups. So a graph finds a group's
// segments by an index, and a group that comes or goes rebuilds only these.

// source is a segment before it is expanded over the present groups.
type source struct {
	name  string
	order int    // in the topology; it tells segments of one name apart
	owner string // the group that an instance of a template is for
	alone bool   // there is no other segment, so it needs no row for each group

	given *slimcppb.Segment // nil if only the graph is known
	// whole is the graph of all groups that the segment names; nil if it has a wildcard.
	whole *spt.Graph
	once  sync.Once // makes whole
}

// row is a segment with its graph if group is empty. Otherwise it says that the segment names the
// group, which may be the wildcard.
type row struct {
	group string
	*source
	graph *spt.Graph
}

func compareSources(a, b *source) int {
	if a.name != b.name {
		return strings.Compare(a.name, b.name)
	}
	return cmp.Or(cmp.Compare(a.order, b.order), strings.Compare(a.owner, b.owner))
}

// index holds the rows. A copy costs O(1).
type index struct {
	rows     *btree.BTreeG[row]
	segments int
}

func newIndex() index {
	less := func(a, b row) bool {
		if a.group != b.group {
			return a.group < b.group
		}
		return a.source != b.source && compareSources(a.source, b.source) < 0
	}
	return index{rows: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// of yields the rows of a group, in order of their segments.
func (x *index) of(group string) iter.Seq[row] {
	return func(yield func(row) bool) {
		x.rows.Ascend(row{group: group, source: &source{order: -1}}, func(r row) bool { return r.group == group && yield(r) })
	}
}

// named returns the groups under which a segment is found.
func (s *source) named(graph *spt.Graph) []string {
	switch {
	case s.given == nil:
		return graph.Vertices()
	case s.alone, namesGroup(s.given, Wildcard):
		return []string{Wildcard}
	}
	return slices.DeleteFunc(slices.Collect(segmentGroups(s.given)), func(group string) bool { return group == "" })
}

func (x *index) add(s *source, graph *spt.Graph) {
	x.segments++
	x.rows.Set(row{source: s, graph: graph})
	for _, group := range s.named(graph) {
		x.rows.Set(row{group: group, source: s})
	}
}

func (x *index) remove(s *source) *spt.Graph {
	x.segments--
	removed, _ := x.rows.Delete(row{source: s})
	for _, group := range s.named(removed.graph) {
		x.rows.Delete(row{group: group, source: s})
	}
	return removed.graph
}

// naming returns the segments in which one of some groups may have an edge, in order.
func (x *index) naming(groups ...string) (found []*source) {
	for _, group := range append(slices.Clip(groups), Wildcard) {
		if group == "" {
			continue // its rows are the segments themselves
		}
		for r := range x.of(group) {
			found = append(found, r.source)
		}
	}
	slices.SortFunc(found, compareSources)
	return slices.Compact(found)
}

func (x *index) graphOf(s *source) *spt.Graph {
	r, _ := x.rows.Get(row{source: s})
	return r.graph
}

// Options say how the segments of a topology are read.
type Options struct {
	// Templates gives a segment with "$group" an instance for each group.
	Templates bool
	// KeepsRoots lets a name that only blocked pairs of its own group lead to keep all of these
	// pairs. It does not move to one of them, which may be the one that is dead.
	KeepsRoots bool
	// KeepsSegments keeps the way around a blocked pair in the segment that has most of a name's groups.
	KeepsSegments bool
	// IgnoresTransit joins the segments' trees as schemas before 11 do. One bypassed group may then send through
	// another, although it has a better path.
	IgnoresTransit bool
}

// Build expands segments over groups, which must be in order and become the graph's own.
func Build(segments []*slimcppb.Segment, groups []string, blocked Pairs, options Options) *Graph {
	e := expansion{
		index: newIndex(), groups: groups,
		keepsRoots: options.KeepsRoots, keepsSegments: options.KeepsSegments, ignoresTransit: options.IgnoresTransit,
	}
	exists := spt.NewVertices(groups)
	add := func(s *source) { e.add(s, fileGraph(s.given, groups, exists)) }
	for order, segment := range segments {
		s := &source{name: segment.GetName(), order: order, given: segment, alone: len(segments) == 1}
		if !options.Templates || !isTemplate(segment) {
			add(s)
			continue
		}
		e.templates = append(e.templates, s)
		for _, group := range groups {
			if !namesGroup(segment, group) {
				add(s.instance(group))
			}
		}
	}
	return newGraph(e, blocked)
}

func (s *source) instance(group string) *source {
	given := instantiate(s.given, group)
	return &source{name: given.GetName(), order: s.order, owner: group, given: given}
}

// Regroup returns what Build would after a group has come or gone. It reports whether that links or
// parts other groups, as an instance of a template may. The graph must be one that Build made.
func (g *Graph) Regroup(group string, came bool) (after *Graph, othersChanged bool) {
	e := g.expansion
	e.rows, e.groups, e.ring = e.rows.IsoCopy(), slices.Clone(e.groups), nil
	if at, _ := slices.BinarySearch(e.groups, group); came {
		e.groups = slices.Insert(e.groups, at, group)
	} else {
		e.groups = slices.Delete(e.groups, at, at+1)
	}
	exists := sync.OnceValue(func() *spt.Vertices { return spt.NewVertices(e.groups) })
	expand := func(s *source) *spt.Graph {
		if whole := s.wholeGraph(); whole != nil {
			return whole.Induced(e.groups)
		}
		return fileGraph(s.given, e.groups, exists())
	}
	var instances []*spt.Graph
	for _, template := range e.templates {
		if !came && !namesGroup(template.given, group) {
			instances = append(instances, e.remove(template.instance(group)))
		}
	}
	for _, s := range e.naming(group) {
		e.rows.Set(row{source: s, graph: expand(s)})
	}
	for _, template := range e.templates {
		if came && !namesGroup(template.given, group) {
			s := template.instance(group)
			instances = append(instances, expand(s))
			e.add(s, instances[len(instances)-1])
		}
	}
	after = newGraph(e, g.blocked)
	othersChanged = slices.ContainsFunc(instances, func(graph *spt.Graph) bool { return graph.EdgeCount() > graph.Degree(group) })
	if !othersChanged && !g.Branches(group) && !after.Branches(group) { // a leaf is part of no ring
		after.ring = g.ring
	}
	return after, othersChanged
}

// WithEdge returns the graph with a segment that has one more edge than that of the same name, or is
// new. It costs that segment. Build must have made the graph of segments that have different names
// and no templates.
func (g *Graph) WithEdge(segment *slimcppb.Segment, a, b string) *Graph {
	e, s := g.expansion, &source{name: segment.GetName(), given: segment}
	e.rows, e.ring = e.rows.IsoCopy(), nil
	var graph *spt.Graph
	g.rows.Ascend(row{source: s}, func(old row) bool {
		if old.group == "" && old.name == s.name {
			graph = e.remove(old.source)
		}
		return false
	})
	_, hasA := slices.BinarySearch(e.groups, a)
	if _, hasB := slices.BinarySearch(e.groups, b); graph == nil || hasA && hasB {
		graph = s.wholeGraph().Induced(e.groups)
	}
	s.alone = e.segments == 0
	e.add(s, graph)
	return newGraph(e, g.blocked)
}

func (s *source) wholeGraph() *spt.Graph {
	s.once.Do(func() {
		if namesGroup(s.given, Wildcard) {
			return
		}
		builder := spt.NewBuilder()
		for _, adjacency := range s.given.GetLinks() {
			for _, neighbor := range adjacency.GetNeighbors() {
				builder.AddEdge(adjacency.GetGroup(), neighbor)
			}
		}
		s.whole = builder.Build()
	})
	return s.whole
}

// maxComparedEdges bounds what NewLeaves costs.
const maxComparedEdges = 1 << 16

// NewLeaves returns the groups that had no edge in an earlier graph and have one now, if these
// edges are the only difference. Then no path between other groups has changed. It is cautious:
// false is always right.
func (g *Graph) NewLeaves(before *Graph) (leaves []string, ok bool) {
	old, few := before.edges()
	now, stillFew := g.edges()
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

// NewEnds returns those of some groups that had no edge in an earlier graph, and have one now.
func (g *Graph) NewEnds(before *Graph, groups ...string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return before.degree(group, 1) > 0 || g.degree(group, 2) != 1 })
}

// edges lists segment and ends of each edge; false if they are too many, or two segments have one name.
func (g *Graph) edges() (edges [][3]string, ok bool) {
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

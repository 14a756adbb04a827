package topology

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/spt"
)

// Graph is the topology, expanded for the groups that are present. It is
// immutable, apart from its cache, and replaced when either changes.
type Graph struct {
	expansion
	blocked    Pairs            // avoided by forests
	segments   func() []Segment // what Segments returns
	configured func() *Graph    // what Configured returns
	usable     sync.Map         // a segment's graph without the blocked pairs, by that with them

	mu      sync.Mutex
	forests map[string]*Forest // by announcing groups; bounded by maxForests

	// layoutMu is taken before mu.
	layoutMu   sync.Mutex
	layouts    map[any]*Layout
	layoutHops int // bounded by maxLayoutHops
}

// expansion is what graphs share that differ only in their blocked pairs.
type expansion struct {
	index
	groups         []string  // that are present, in order
	templates      []*source // segments that have an instance for each group
	keepsRoots     bool      // see Options
	keepsSegments  bool      // see Options
	ignoresTransit bool      // see Options
	bypassed       Bypassed
	trusted        []string // in order; see Trusting
	// ring is what HasRing returns, once that is known.
	ring *atomic.Pointer[bool]
}

// Segment is a part of the topology with paths of its own.
type Segment struct {
	Name  string
	Graph *spt.Graph
	of    *Graph
}

// Usable returns the segment's graph without the blocked pairs.
func (s Segment) Usable() *spt.Graph {
	if s.of.blocked.Len() == 0 {
		return s.Graph
	}
	usable, known := s.of.usable.Load(s.Graph)
	if !known {
		usable, _ = s.of.usable.LoadOrStore(s.Graph, usableGraph(s.Graph, s.of.blocked))
	}
	graph, _ := usable.(*spt.Graph)
	return graph
}

// New returns the graph of segments, which become its own. What blocked pairs ask for
// is made when it is first needed, mostly by a reader.
func New(segments []Segment, blocked Pairs) *Graph {
	e := expansion{index: newIndex()}
	for order, segment := range segments {
		e.add(&source{name: segment.Name, order: order}, segment.Graph)
	}
	return newGraph(e, blocked)
}

func newGraph(e expansion, blocked Pairs) *Graph {
	g := &Graph{expansion: e, blocked: blocked, forests: map[string]*Forest{}}
	g.segments = sync.OnceValue(func() []Segment {
		segments := make([]Segment, 0, e.segments)
		for r := range e.of("") {
			segments = append(segments, Segment{Name: r.name, Graph: r.graph, of: g})
		}
		return segments
	})
	if g.ring == nil {
		g.ring = new(atomic.Pointer[bool])
	}
	g.configured = sync.OnceValue(func() *Graph { return g.Avoiding(NewPairs()) })
	return g
}

// Avoiding returns the same topology with other blocked pairs.
func (g *Graph) Avoiding(blocked Pairs) *Graph { return newGraph(g.expansion, blocked) }

// Configured returns the same topology with no blocked pairs.
func (g *Graph) Configured() *Graph { return g.configured() }

// Blocked returns the pairs that paths avoid. They belong to the graph.
func (g *Graph) Blocked() Pairs { return g.blocked }

// Segments returns the segments by name. They belong to the graph.
func (g *Graph) Segments() []Segment { return g.segments() }

// SegmentCount returns the number of segments, or of those in which one of some groups has an edge.
func (g *Graph) SegmentCount(groups ...string) int {
	if len(groups) == 0 {
		return g.index.segments
	}
	return len(g.segmentsOf(groups...))
}

// segmentsOf returns the segments in which one of some groups has an edge, by name.
func (g *Graph) segmentsOf(groups ...string) (found []Segment) {
	for _, s := range g.naming(groups...) {
		if graph := g.graphOf(s); slices.ContainsFunc(groups, graph.HasEdges) {
			found = append(found, Segment{Name: s.name, Graph: graph, of: g})
		}
	}
	return found
}

// degree counts the edges of a group in all segments, and stops when there are enough.
func (g *Graph) degree(group string, enough int) (edges int) {
	for _, key := range []string{Wildcard, group} {
		for r := range g.of(key) {
			if edges += g.graphOf(r.source).Degree(group); edges >= enough {
				return edges
			}
		}
	}
	return edges
}

// Allowed reports whether some segment links the two groups.
func (g *Graph) Allowed(a, b string) bool {
	if g.index.segments == 1 {
		return g.Segments()[0].Graph.Adjacent(a, b)
	}
	const many = 4
	if g.degree(a, many) >= many { // a hub has many segments to look at
		a, b = b, a
	}
	return slices.ContainsFunc(g.segmentsOf(a), func(s Segment) bool { return s.Graph.Adjacent(a, b) })
}

// HasRing reports whether the edges of all segments together form a ring. Without one, no message
// can circle.
func (g *Graph) HasRing() bool {
	if g.ring.Load() == nil {
		g.ring.Store(new(hasRing(g.Segments())))
	}
	return *g.ring.Load()
}

func hasRing(segments []Segment) bool {
	joined := newUnion()
	for _, segment := range segments {
		for a, b := range segment.Graph.Edges() {
			if !joined.add(a, b) {
				return true
			}
		}
	}
	return false
}

// Neighbors returns the groups that some segment links with the group, in order.
func (g *Graph) Neighbors(group string) []string {
	var all []string
	for _, segment := range g.segmentsOf(group) {
		all = slices.AppendSeq(all, segment.Graph.Neighbors(group))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Branches reports whether more than one edge ends at a group. No path can lead around
// the edge of a group that has only one.
func (g *Graph) Branches(group string) bool { return g.degree(group, 2) > 1 }

// ReachesFar reports whether a segment of a group has an edge that does not end at the group.
func (g *Graph) ReachesFar(group string) bool {
	return slices.ContainsFunc(g.segmentsOf(group), func(s Segment) bool { return s.Graph.EdgeCount() > s.Graph.Degree(group) })
}

// EdgesWithout counts the edges of all segments that do not touch a group.
func (g *Graph) EdgesWithout(group string) int {
	count := 0
	for _, segment := range g.Segments() {
		count += segment.Graph.EdgeCount() - segment.Graph.Degree(group)
	}
	return count
}

// KeepsPaths reports whether a group can come or go without a change of the
// paths between the others. It is cautious: false is always right.
func (g *Graph) KeepsPaths(group string) bool {
	found := false
	for _, segment := range g.segmentsOf(group) {
		if segment.Graph.Degree(group) > 1 && (found || !segment.Graph.Simplicial(group) || !segment.keepsUsablePaths(group)) {
			return false
		}
		if len(g.bypassed) > 0 && segment.Graph.Len() > maxPathLinks+1 && !segment.hasCentre(group) {
			return false // Even a leaf may be the group for which the way around a bypassed one is too long.
		}
		if found && len(g.Neighbors(group)) > 1 {
			return false
		}
		found = true
	}
	return true
}

// keepsUsablePaths reports whether a group can come or go without a change of the
// paths between others that blocked pairs are avoided by. Where a blocked pair
// has to be used after all, the group may be the one behind it.
func (s Segment) keepsUsablePaths(group string) bool {
	usable := s.Usable()
	if usable == s.Graph {
		return true
	}
	if len(s.of.trusted) > 0 && !s.of.IsTenant(group) {
		return false // The usable graph may be joined only by tenants.
	}
	return usable.Simplicial(group) && reach(usable, group) == reach(s.Graph, group)
}

// reach counts the groups that are joined with a group, itself included.
func reach(graph *spt.Graph, group string) int {
	tree, ok := graph.Tree(group)
	if !ok {
		return 0
	}
	return len(slices.Collect(tree.Reach()))
}

// WayAround reports whether, in every segment that links two groups, a path of
// other pairs joins them of which none is blocked.
func (g *Graph) WayAround(a, b string) bool {
	found := false
	for _, segment := range g.segmentsOf(a) {
		if !segment.Graph.Adjacent(a, b) {
			continue
		}
		if found = g.joinedOtherwise(segment.Usable(), a, b); !found {
			return false
		}
	}
	return found
}

// joinedOtherwise reports whether a path joins two groups beside their own edge.
func (g *Graph) joinedOtherwise(graph *spt.Graph, a, b string) bool {
	seen := map[string]bool{a: true}
	for queue := []string{a}; len(queue) > 0; queue = queue[1:] {
		for peer := range graph.Neighbors(queue[0]) {
			if seen[peer] || queue[0] == a && peer == b {
				continue
			}
			if peer == b {
				return true
			}
			seen[peer] = true
			if !g.IsTenant(peer) {
				queue = append(queue, peer)
			}
		}
	}
	return false
}

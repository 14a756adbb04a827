package topology

import (
	"slices"
	"strings"
	"sync"

	"github.com/slim-cp/slim-cp/spt"
)

// Graph is the topology, expanded for the groups that are present. It is
// immutable, apart from its cache, and replaced when either changes.
type Graph struct {
	segments   []Segment     // by name
	blocked    Pairs         // avoided by forests
	configured func() *Graph // what Configured returns
	hasRing    func() bool   // what HasRing returns
	keepsRoots bool          // see NewKeepingRoots

	mu      sync.Mutex
	forests map[string]*Forest // by announcing groups; bounded by maxForests

	// layoutMu is taken before mu.
	layoutMu   sync.Mutex
	layouts    map[any]*Layout
	layoutHops int // bounded by maxLayoutHops
}

// Segment is a part of the topology with paths of its own.
type Segment struct {
	Name  string
	Graph *spt.Graph
	// usable returns the graph without the blocked pairs; set by New.
	usable func() *spt.Graph
}

// Usable returns the segment's graph without the blocked pairs.
func (s Segment) Usable() *spt.Graph { return s.usable() }

// New returns the graph of segments, which become its own. What blocked pairs ask for
// is made when it is first needed, mostly by a reader.
func New(segments []Segment, blocked Pairs) *Graph {
	slices.SortStableFunc(segments, func(a, b Segment) int { return strings.Compare(a.Name, b.Name) })
	g := &Graph{segments: segments, blocked: blocked, forests: map[string]*Forest{}}
	for i := range segments {
		graph := segments[i].Graph
		segments[i].usable = sync.OnceValue(func() *spt.Graph { return usableGraph(graph, blocked) })
	}
	g.hasRing = sync.OnceValue(func() bool { return hasRing(segments) })
	g.configured = sync.OnceValue(func() *Graph { return g.Avoiding(NewPairs()) })
	return g
}

// NewKeepingRoots is New, but a name that only blocked pairs of its own group lead to keeps
// all of these pairs. It does not move to one of them, which may be the one that is dead.
func NewKeepingRoots(segments []Segment, blocked Pairs) *Graph {
	g := New(segments, blocked)
	g.keepsRoots = true
	return g
}

// Avoiding returns the same topology with other blocked pairs.
func (g *Graph) Avoiding(blocked Pairs) *Graph {
	avoiding := New(slices.Clone(g.segments), blocked)
	avoiding.keepsRoots, avoiding.hasRing = g.keepsRoots, g.hasRing
	return avoiding
}

// Configured returns the same topology with no blocked pairs.
func (g *Graph) Configured() *Graph { return g.configured() }

// Blocked returns the pairs that paths avoid. They belong to the graph.
func (g *Graph) Blocked() Pairs { return g.blocked }

// Segments returns the segments by name. They belong to the graph.
func (g *Graph) Segments() []Segment { return g.segments }

// Allowed reports whether some segment links the two groups.
func (g *Graph) Allowed(a, b string) bool { return adjacent(g.segments, a, b) }

func adjacent(segments []Segment, a, b string) bool {
	return slices.ContainsFunc(segments, func(segment Segment) bool { return segment.Graph.Adjacent(a, b) })
}

// segmentsOf returns the segments in which one of some groups has an edge, by name.
func (g *Graph) segmentsOf(groups []string) (found []Segment) {
	for _, segment := range g.segments {
		if slices.ContainsFunc(groups, segment.Graph.HasEdges) {
			found = append(found, segment)
		}
	}
	return found
}

// HasRing reports whether the edges of all segments together form a ring. Without one, no message
// can circle.
func (g *Graph) HasRing() bool { return g.hasRing() }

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
	if len(g.segments) == 1 {
		return slices.Collect(g.segments[0].Graph.Neighbors(group))
	}
	var all []string
	for _, segment := range g.segments {
		all = slices.AppendSeq(all, segment.Graph.Neighbors(group))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Branches reports whether more than one edge ends at a group. No path can lead around
// the edge of a group that has only one.
func (g *Graph) Branches(group string) bool {
	edges := 0
	for _, segment := range g.segments {
		if edges += segment.Graph.Degree(group); edges > 1 {
			return true
		}
	}
	return false
}

// EdgesWithout counts the edges of all segments that do not touch a group.
func (g *Graph) EdgesWithout(group string) int {
	count := 0
	for _, segment := range g.segments {
		count += segment.Graph.EdgeCount() - segment.Graph.Degree(group)
	}
	return count
}

// KeepsPaths reports whether a group can come or go without a change of the
// paths between the others. It is cautious: false is always right.
func (g *Graph) KeepsPaths(group string) bool {
	found := false
	for _, segment := range g.segments {
		switch segment.Graph.Degree(group) {
		case 0:
			continue
		case 1:
		default:
			if found || !segment.Graph.Simplicial(group) || !segment.keepsUsablePaths(group) {
				return false
			}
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
	return usable.Simplicial(group) && reach(usable, group) == reach(s.Graph, group)
}

// reach counts the groups that are joined with a group, itself included.
func reach(graph *spt.Graph, group string) int {
	tree, ok := graph.Tree(group)
	if !ok {
		return 0
	}
	count := 0
	for range tree.Reach() {
		count++
	}
	return count
}

// WayAround reports whether, in every segment that links two groups, a path of
// other pairs joins them of which none is blocked.
func (g *Graph) WayAround(a, b string) bool {
	found := false
	for _, segment := range g.segments {
		if !segment.Graph.Adjacent(a, b) {
			continue
		}
		if found = joinedOtherwise(segment.Usable(), a, b); !found {
			return false
		}
	}
	return found
}

// joinedOtherwise reports whether a path joins two groups beside their own edge.
func joinedOtherwise(graph *spt.Graph, a, b string) bool {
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
			queue = append(queue, peer)
		}
	}
	return false
}

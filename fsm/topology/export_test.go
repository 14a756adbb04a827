package topology

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/spt"
)

// These build a graph in the plain way, which the tests compare with the incremental one.

// New returns the graph of the given segments, and takes ownership of them. Whatever depends on the
// blocked pairs is computed lazily, mostly by a reader.
func New(segments []Segment, blocked Pairs) *Graph {
	e := expansion{segmentIndex: newIndex()}
	for order, segment := range segments {
		e.add(&segmentSource{name: segment.Name, order: order}, segment.Graph)
	}
	return newGraph(e, blocked)
}

// FromFile expands the segments of a file over groups, which must be sorted. Templates must already
// have been replaced by their instances, see Expand.
func FromFile(segments []*slimcppb.Segment, groups []string) []Segment {
	exists := spt.NewVertices(groups) // shared by all segments, since there may be one segment for each group
	built := make([]Segment, 0, len(segments))
	for _, segment := range segments {
		built = append(built, Segment{Name: segment.GetName(), Graph: fileGraph(segment, groups, exists)})
	}
	return built
}

// FromEdges builds a segment of the API-managed topology over groups, which must be sorted. The names
// in edges are literal: neither "*" nor "$group" is special.
func FromEdges(name string, edges [][2]string, groups []string) Segment {
	builder := spt.NewBuilder()
	for _, edge := range edges {
		_, first := slices.BinarySearch(groups, edge[0])
		_, second := slices.BinarySearch(groups, edge[1])
		if first && second {
			builder.AddEdge(edge[0], edge[1])
		}
	}
	return Segment{Name: name, Graph: builder.Build()}
}

// EdgesWithout counts the edges of all segments that do not touch a group.
func (g *Graph) EdgesWithout(group string) int {
	count := 0
	for _, segment := range g.Segments() {
		count += segment.Graph.EdgeCount() - segment.Graph.Degree(group)
	}
	return count
}

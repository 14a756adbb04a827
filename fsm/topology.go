package fsm

import (
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// DefaultSegment is the segment of a topology that is written as links.
const DefaultSegment = "default"

// ConfigManaged reports whether a file gives the topology. Otherwise it is managed
// through the API, whose segments stay dormant meanwhile (protocol T2).
func (t *tables) ConfigManaged() bool { return FileTopology(t.fleet) }

// FileTopology reports whether a fleet configuration gives the topology.
func FileTopology(config *slimcppb.FleetConfig) bool {
	return len(config.GetTopology().GetSegments()) > 0 || UsesTemplate(config)
}

// expand builds the graph of the active topology over groups, which must be in
// order.
func (t *tables) expand(groups []string) *topology.Graph {
	options := topology.Options{KeepsRoots: t.flows(), KeepsSegments: t.guards(), IgnoresTransit: !t.comparesTransit()}
	var segments []*slimcppb.Segment
	switch {
	case UsesTemplate(t.fleet):
		segments = t.rendered.GetSegments()
	case t.ConfigManaged():
		segments, options.Templates = t.fleet.GetTopology().GetSegments(), true
	default:
		for segment := range scan(t.segments) {
			if len(segment.Edges) > 0 { // others link nobody
				segments = append(segments, segment.asInFile())
			}
		}
	}
	return topology.Build(segments, groups, t.blocked, options).Bypassing(t.graph.Bypassed()).Trusting(t.enforcers())
}

// GraphOver returns the topology as it would be if just these groups, which must be in order, were
// present. It costs as much as a change of the topology.
func (v *View) GraphOver(groups []string) *topology.Graph { return v.expand(groups) }

// asInFile returns a segment of the API-managed topology as a file would give it. Its names are
// groups whatever they look like, and no group has the wildcard's name.
func (s *Segment) asInFile() *slimcppb.Segment {
	given := &slimcppb.Segment{Name: s.Name}
	var last *slimcppb.Adjacency
	for _, edge := range s.Edges {
		if slices.Contains(edge[:], topology.Wildcard) {
			continue
		}
		if last == nil || last.GetGroup() != edge[0] {
			last = &slimcppb.Adjacency{Group: edge[0]}
			given.Links = append(given.Links, last)
		}
		last.Neighbors = append(last.Neighbors, edge[1])
	}
	return given
}

// SegmentInfo is a segment as listings show it.
type SegmentInfo struct {
	Name   string
	Groups []string    // with at least one edge, in order
	Edges  [][2]string // each ordered, in order
}

// Segments returns the topology's segments by name. Those of a file are expanded
// for every group that has a node record; those of the API are shown as they
// were made.
func (t *tables) Segments() []SegmentInfo {
	if !t.ConfigManaged() {
		return t.managedSegments()
	}
	var infos []SegmentInfo
	for _, segment := range t.expand(t.groupNames()).Segments() {
		info := SegmentInfo{Name: segment.Name}
		for _, group := range segment.Graph.Vertices() {
			if segment.Graph.HasEdges(group) {
				info.Groups = append(info.Groups, group)
			}
		}
		for a, b := range segment.Graph.Edges() {
			info.Edges = append(info.Edges, [2]string{a, b})
		}
		infos = append(infos, info)
	}
	return infos
}

// segmentCount returns how many segments a list shows: before the first node nothing
// of a file has an edge.
func (t *tables) segmentCount() int {
	switch {
	case !t.ConfigManaged():
		return len(t.managedSegments())
	case t.NodeCount() == 0:
		return 0
	case UsesTemplate(t.fleet):
		return len(t.rendered.GetSegments())
	}
	return len(topology.Expand(t.fleet.GetTopology(), t.groupNames()))
}

// groupNames returns the groups that have a record, in order.
func (t *tables) groupNames() []string {
	return t.groupsWhere(func(group *Group) bool { return group.Name != "" })
}

func (t *tables) groupsWhere(wanted func(*Group) bool) (names []string) {
	for group := range t.Groups() {
		if wanted(group) {
			names = append(names, group.Name)
		}
	}
	return names
}

// AllowedPairs yields the pairs of present groups that the topology links, each
// ordered and once, in order.
func (t *tables) AllowedPairs() iter.Seq2[string, string] { return pairsOf(t.graph, t.groupNames()) }

// WantedPairs yields the pairs of groups that the topology links, each ordered and
// once, in order: also those of which a group has no present node, as long as it has
// a record, or an operator has linked it by name.
func (t *tables) WantedPairs() iter.Seq2[string, string] {
	groups := t.wantedGroups()
	return pairsOf(t.expand(groups), groups)
}

// wantedGroups returns the groups that have a record or an end of a link of the
// API-managed topology, in order.
func (t *tables) wantedGroups() []string {
	groups := t.groupNames()
	if !t.ConfigManaged() {
		for segment := range scan(t.segments) {
			for _, edge := range segment.Edges {
				groups = append(groups, edge[0], edge[1])
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// pairsOf yields each edge of a graph at these groups once, in order.
func pairsOf(graph *topology.Graph, groups []string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, group := range groups {
			for _, peer := range graph.Neighbors(group) {
				if group < peer && !yield(group, peer) {
					return
				}
			}
		}
	}
}

// Allowed reports whether the topology links two groups that are present.
func (t *tables) Allowed(a, b string) bool { return t.graph.Allowed(a, b) }

// managedSegments lists the API-managed topology. The default segment is always
// there.
func (t *tables) managedSegments() []SegmentInfo {
	var infos []SegmentInfo
	add := func(segment *Segment) {
		info := SegmentInfo{Name: segment.Name, Edges: segment.Edges}
		for _, edge := range segment.Edges {
			info.Groups = append(info.Groups, edge[0], edge[1])
		}
		slices.Sort(info.Groups)
		info.Groups = slices.Compact(info.Groups)
		infos = append(infos, info)
	}
	fallback, _ := t.managedSegment(DefaultSegment)
	add(fallback)
	for segment := range scan(t.segments) {
		if segment.Name != DefaultSegment {
			add(segment)
		}
	}
	return infos
}

func (t *tables) managedSegment(name string) (*Segment, bool) {
	if segment, ok := t.segments.get(&Segment{Name: name}); ok {
		return segment, true
	}
	if name == DefaultSegment {
		return &Segment{Name: DefaultSegment}, true
	}
	return nil, false
}

// HasSegment reports whether the API-managed topology has a segment.
func (t *tables) HasSegment(name string) bool {
	_, ok := t.managedSegment(name)
	return ok
}

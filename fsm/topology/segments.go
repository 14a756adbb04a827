package topology

import (
	"iter"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/spt"
)

const (
	// Wildcard stands for every group in an adjacency list.
	Wildcard = "*"
	// GroupPlaceholder makes a segment a template: one instance for each group.
	GroupPlaceholder = "$group"
)

// Expand replaces each template by its instances: one for every group
// that the template does not name itself.
func Expand(topology *slimcppb.Topology, groups []string) []*slimcppb.Segment {
	var expanded []*slimcppb.Segment
	for _, segment := range topology.GetSegments() {
		if !isTemplate(segment) {
			expanded = append(expanded, segment)
			continue
		}
		for _, group := range groups {
			if !namesGroup(segment, group) {
				expanded = append(expanded, instantiate(segment, group))
			}
		}
	}
	return expanded
}

func isTemplate(segment *slimcppb.Segment) bool {
	if strings.Contains(segment.GetName(), GroupPlaceholder) {
		return true
	}
	for name := range segmentGroups(segment) {
		if strings.Contains(name, GroupPlaceholder) {
			return true
		}
	}
	return false
}

func namesGroup(segment *slimcppb.Segment, group string) bool {
	return slices.ContainsFunc(segment.GetLinks(), func(adjacency *slimcppb.Adjacency) bool {
		return adjacency.GetGroup() == group || slices.Contains(adjacency.GetNeighbors(), group)
	})
}

// segmentGroups yields every group string of a segment as it is written.
func segmentGroups(segment *slimcppb.Segment) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, adjacency := range segment.GetLinks() {
			if !yield(adjacency.GetGroup()) {
				return
			}
			for _, neighbor := range adjacency.GetNeighbors() {
				if !yield(neighbor) {
					return
				}
			}
		}
	}
}

func instantiate(segment *slimcppb.Segment, group string) *slimcppb.Segment {
	replace := func(text string) string { return strings.ReplaceAll(text, GroupPlaceholder, group) }
	instance := &slimcppb.Segment{Name: replace(segment.GetName())}
	for _, adjacency := range segment.GetLinks() {
		copied := &slimcppb.Adjacency{Group: replace(adjacency.GetGroup())}
		for _, neighbor := range adjacency.GetNeighbors() {
			copied.Neighbors = append(copied.Neighbors, replace(neighbor))
		}
		instance.Links = append(instance.Links, copied)
	}
	return instance
}

// fileGraph builds the graph of a segment over the groups that exist. It skips the whole adjacency list
// of a group that does not exist.
func fileGraph(segment *slimcppb.Segment, groups []string, exists *spt.Vertices) *spt.Graph {
	builder := spt.NewBuilder()
	if namesGroup(segment, Wildcard) { // With a wildcard the graph has all groups, even those without an edge.
		builder = spt.NewBuilderWith(exists)
	}
	addUniversal := func(name string) {
		switch {
		case name == Wildcard:
			for _, group := range groups {
				builder.AddUniversal(group)
			}
		case exists.Has(name):
			builder.AddUniversal(name)
		}
	}
	for _, adjacency := range segment.GetLinks() {
		group := adjacency.GetGroup()
		if group != Wildcard && !exists.Has(group) {
			continue
		}
		for _, neighbor := range adjacency.GetNeighbors() {
			switch {
			case group == Wildcard:
				addUniversal(neighbor)
			case neighbor == Wildcard:
				addUniversal(group)
			case exists.Has(neighbor):
				builder.AddEdge(group, neighbor)
			}
		}
	}
	return builder.Build()
}

package topology

import (
	"fmt"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxPairs bounds the pairs of groups that the segments of a file or of a template
	// link, each counted in every segment, and maxPlaces the groups of all segments, each
	// counted in every one. All replicas expand them whenever a group comes or goes: a
	// place costs 0.4 microseconds.
	maxPairs  = 16 << 20
	maxPlaces = 256 << 10
)

// CheckCost bounds what the expansion of segments costs: "*" stands for all groups, and
// a segment with "$group" has an instance for each.
func CheckCost(segments []*slimcppb.Segment, groups int) error {
	number := func(group string) int {
		if group == Wildcard {
			return groups
		}
		return 1
	}
	places, pairs := 0, 0
	for _, segment := range segments {
		instances := 1
		if isTemplate(segment) {
			instances = groups
		}
		for range segmentGroups(segment) {
			places += instances
		}
		if namesGroup(segment, Wildcard) {
			places += instances * groups
		}
		for _, adjacency := range segment.GetLinks() {
			for _, neighbor := range adjacency.GetNeighbors() {
				if pairs += instances * number(adjacency.GetGroup()) * number(neighbor); pairs > maxPairs {
					return fmt.Errorf("segments that link more than %d pairs of groups, with %d groups", maxPairs, groups)
				}
			}
		}
		if places > maxPlaces {
			return fmt.Errorf("segments in which groups have more than %d places together, with %d groups", maxPlaces, groups)
		}
	}
	return nil
}

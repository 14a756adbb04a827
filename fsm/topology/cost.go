package topology

import (
	"fmt"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxPairs is the most pairs of groups that the segments of a file or template may link, and
	// maxMemberships the most groups that they may contain. Both are summed over all segments. Every
	// replica expands the segments whenever a group comes or goes, which takes 0.4 microseconds for
	// each membership.
	maxPairs       = 16 << 20
	maxMemberships = 256 << 10
)

// CheckCost returns an error if expanding the segments over that many groups would be too costly. "*"
// stands for all groups, and a segment with "$group" has an instance for each group.
func CheckCost(segments []*slimcppb.Segment, groups int) error {
	number := func(group string) int {
		if group == Wildcard {
			return groups
		}
		return 1
	}
	memberships, pairs := 0, 0
	for _, segment := range segments {
		instances := 1
		if isTemplate(segment) {
			instances = groups
		}
		for range segmentGroups(segment) {
			memberships += instances
		}
		if namesGroup(segment, Wildcard) {
			memberships += instances * groups
		}
		for _, adjacency := range segment.GetLinks() {
			for _, neighbor := range adjacency.GetNeighbors() {
				if pairs += instances * number(adjacency.GetGroup()) * number(neighbor); pairs > maxPairs {
					return fmt.Errorf("segments that link more than %d pairs of groups, with %d groups", maxPairs, groups)
				}
			}
		}
		if memberships > maxMemberships {
			return fmt.Errorf("segments in which groups have more than %d places together, with %d groups", maxMemberships, groups)
		}
	}
	return nil
}

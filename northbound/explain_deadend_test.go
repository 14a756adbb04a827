package northbound

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// spokes is a segment in which a hub is linked with some groups.
func spokes(name, hub string, groups ...string) *slimcppb.Segment {
	return &slimcppb.Segment{Name: name, Links: []*slimcppb.Adjacency{{Group: hub, Neighbors: groups}}}
}

func TestExplainWhyAnInstanceBehindADeadEndHasNoRoutes(t *testing.T) {
	f := newFleet(t, spokes("one", "h", "a"), spokes("two", "h", "b")).withService("abh", "ah")
	f.wantSaid(t, "svc", "b", "sessions from group b are served by group h\n")
	f.wantVerdict(t, "svc", "b", slimcppb.Reason_REASON_UNSPECIFIED)
	f.wantSaid(t, "svc", "h", "in group a: every group uses the nearest instances, or sessions from group b would come to group a, which has no way back")
	f.wantVerdict(t, "svc", "h", slimcppb.Reason_REASON_UNSPECIFIED)
}

// The hub lies on b's way to c, and its own callers have an instance in a that is as near.
func TestExplainADeadEndThatRemains(t *testing.T) {
	f := newFleet(t, spokes("one", "h", "a"), spokes("two", "h", "b", "c")).withService("abch", "ac")
	f.wantSaid(t, "svc", "b", "replies from group a have no way back to group b")
	f.wantVerdict(t, "svc", "b", slimcppb.Reason_REASON_NO_PATH)
}

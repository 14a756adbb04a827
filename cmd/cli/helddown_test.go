package cli

import (
	"slices"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestAnExpectedHubMustNotBeHeldDown(t *testing.T) {
	cause := func(reason slimcppb.Reason, group string) *slimcppb.Cause {
		return &slimcppb.Cause{Reason: reason, Findings: []*slimcppb.Finding{{Groups: []string{group}}}}
	}
	answer := &slimcppb.ConvergenceResponse{Causes: []*slimcppb.Cause{
		cause(slimcppb.Reason_REASON_HUB_HELD_DOWN, "hub-a"), cause(slimcppb.Reason_REASON_NODE_DRAINED, "hub-b"),
	}}
	if got := (&statusCriteria{expectedGroups: []string{"hub-a", "hub-b"}}).heldDownGroups(answer); !slices.Equal(got, []string{"group hub-a is held down"}) {
		t.Errorf("missing are %q", got)
	}
}

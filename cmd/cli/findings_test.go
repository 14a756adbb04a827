package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// churning has names that keep coming, so a wait ends only by the index of the first answer.
type churning struct{ stub }

func (c *churning) Convergence(ctx context.Context, request *slimcppb.ConvergenceRequest) (*slimcppb.ConvergenceResponse, error) {
	const index uint64 = 7
	if c.calls() > 0 && request.GetWaitIndex() != index {
		return nil, status.Errorf(codes.InvalidArgument, "the wait goes on with index %d", request.GetWaitIndex())
	}
	return &slimcppb.ConvergenceResponse{Converged: request.GetWaitIndex() == index, WaitIndex: new(index)}, c.note(ctx, "Convergence", request)
}

func TestWaitEndsInABusyFleet(t *testing.T) {
	isolate(t)
	clitest.WantParts(t, runLine(t, serve(t, &churning{}), "status --wait", exit.Done).Stdout, "names come and go")
}

func TestWorstCauseComesFirst(t *testing.T) {
	got := causeLines([]*slimcppb.Cause{
		withFindings(&slimcppb.Cause{Count: 1, Messages: []string{"harmless"}}),
		withFindings(&slimcppb.Cause{Count: 1, Messages: []string{"unverified"}, Impact: slimcppb.Impact_IMPACT_UNKNOWN.Enum()}),
		withFindings(&slimcppb.Cause{Count: 1, Messages: []string{"lost"}, Impact: slimcppb.Impact_IMPACT_LOSS.Enum()}),
	}, false)
	if !slices.Equal(got, []string{"lost", "unverified", "harmless"}) {
		t.Errorf("the order is %q", got)
	}
}

// troubled has more findings than a brief answer shows.
type troubled struct{ stub }

func (*troubled) ExplainLink(context.Context, *slimcppb.ExplainLinkRequest) (*slimcppb.Explanation, error) {
	answer := &slimcppb.Explanation{}
	for i := range briefFindings + 2 {
		answer.Findings = append(answer.Findings, &slimcppb.Finding{Cause: fmt.Sprint("fault-", i)})
	}
	return answer, nil
}

func TestVerboseListsAllFindings(t *testing.T) {
	isolate(t)
	server := serve(t, &troubled{})
	for flag, want := range map[string]int{"--verbose=false": briefFindings, "--verbose": briefFindings + 2} {
		if got := run(t, Options{}, "explain", "link", "a", "b", flag, "--server", server); strings.Count(got.Stdout, "fault-") != want {
			t.Errorf("%s: want %d findings:\n%s%s", flag, want, got.Stdout, got.Stderr)
		}
	}
}

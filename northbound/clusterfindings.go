package northbound

import (
	"context"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// clusterFinding returns a finding about the whole cluster in the form of all others.
func clusterFinding(found cluster.Finding) *diagnose.Finding {
	return &diagnose.Finding{Reason: found.Reason, Cause: found.Cause, Remedy: found.Remedy}
}

// checkStaleRead returns a blocking finding if the caller reads this replica's own copy of the state while
// that hears no leader, and nil otherwise. Such a copy shows the fleet as it was, and cannot vouch for it.
func (s *Service) checkStaleRead(ctx context.Context) *diagnose.Finding {
	if wanted, _ := requestedConsistency(ctx); wanted != Stale || s.hearsLeader == nil || s.hearsLeader() {
		return nil
	}
	found := &diagnose.Finding{Reason: slimcppb.Reason_REASON_NO_LEADER, Cause: "this replica has no leader"}
	if s.cluster != nil {
		if advice := s.cluster.Status(ctx).Advice; advice != nil {
			found = clusterFinding(*advice)
		}
	}
	found.Cause, found.Blocking = "the state may be out of date; "+found.Cause, true
	return found
}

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

// replicaFindings returns the warnings of one replica in the form of all other findings. Each cause begins with
// the replica's id, since an operator has to find the machine.
func replicaFindings(id string, found []cluster.Finding) (all diagnose.Findings) {
	for _, each := range found {
		finding := clusterFinding(each)
		finding.Subject = diagnose.Subject{Kind: slimcppb.SubjectKind_SUBJECT_KIND_REPLICA, Name: id}
		finding.Cause = id + ": " + finding.Cause
		all = append(all, finding)
	}
	return all
}

// ownFindings returns this replica's warnings about itself.
func (s *Service) ownFindings() diagnose.Findings {
	if s.cluster == nil || s.replicaWarnings == nil {
		return nil
	}
	return replicaFindings(s.cluster.ReplicaID(), s.replicaWarnings())
}

// addClusterFindings adds the advice and the warnings of all members to the status of the cluster, and their texts as
// its notes.
func (s *Service) addClusterFindings(response *slimcppb.ClusterStatusResponse, seen cluster.Status) {
	if seen.Advice != nil {
		response.Advice, response.Notes = clusterFinding(*seen.Advice).Proto(), []string{seen.Advice.Text()}
	}
	findings := s.ownFindings()
	for _, member := range seen.Members {
		if member.ReplicaID != seen.ReplicaID {
			findings = append(findings, replicaFindings(member.ReplicaID, member.Findings)...)
		}
	}
	for _, found := range cluster.FindingsOf(slimcppb.Reason_REASON_ROLES_DIFFER, roleMismatchWarnings(seen.Members)...) {
		findings = append(findings, clusterFinding(found))
	}
	for _, found := range findings {
		response.Findings, response.Notes = append(response.Findings, found.Proto()), append(response.Notes, found.Text())
	}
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

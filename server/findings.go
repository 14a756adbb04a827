package server

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// findings returns all of this replica's warnings for operators, which are shown with the status.
func (s *Server) findings() []cluster.Finding {
	findings := slices.Concat(
		cluster.FindingsOf(slimcppb.Reason_REASON_FILE_NOT_IN_EFFECT, s.configPublisher.Note()),
		cluster.FindingsOf(slimcppb.Reason_REASON_RAFT_ALARM, s.replica.Alarm()),
		cluster.FindingsOf(slimcppb.Reason_REASON_CLOCK_AHEAD, s.replica.ClockNote()),
	)
	// Skip the finding about encryption while the state is still empty, or is outdated because the replica
	// is fenced. It would wrongly suggest that the cluster needs an upgrade.
	if view := s.store.View(); view.Index() > 0 && s.replica.Fenced() == "" {
		findings = append(findings, cluster.FindingsOf(slimcppb.Reason_REASON_ENCRYPTION_KEYS, s.keyring.Note(view))...)
	}
	return slices.Concat(findings, s.replica.Findings(), s.certAndFileFindings())
}

// certAndFileFindings returns the problems with this replica's certificates and files. The status on the
// other members shows them too.
func (s *Server) certAndFileFindings() []cluster.Finding {
	findings := slices.Concat(
		cluster.FindingsOf(slimcppb.Reason_REASON_REPLICA_CERTIFICATE, s.certificates.statusNotes()...),
		cluster.FindingsOf(slimcppb.Reason_REASON_AUDIT_FILE_HUNG, s.audit.statusNotes(time.Now())...),
	)
	if found := s.restartFindings.Load(); found != nil {
		findings = append(findings, *found...)
	}
	return findings
}

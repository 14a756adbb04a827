package cli

import (
	"context"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// notesTimeout bounds the call that fetches the cluster's status for the warnings of the other
// replicas. The queried replica waits up to a second for them.
const notesTimeout = 2 * time.Second

// furtherWarnings returns the warnings that the queried replica cannot include in the fleet's status:
// those that the other replicas report about themselves, and the expiry of the client's certificates.
// They change no verdict, so a failed call is ignored. It also returns the status of the cluster, or
// nil.
func furtherWarnings(ctx context.Context, api client.API) (warnings diagnose.Findings, cluster *slimcppb.ClusterStatusResponse) {
	limit := notesTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cluster, own, _ := client.ClusterStatusWithExpiry(ctx, api)
	for _, found := range cluster.GetFindings() {
		if found.GetSubject().GetName() != cluster.GetReplicaId() { // The fleet's status has the queried replica's own.
			warnings = append(warnings, diagnose.WarningFromProto(found))
		}
	}
	for _, text := range own {
		warnings = append(warnings, &diagnose.Finding{Reason: slimcppb.Reason_REASON_CALLER_CERTIFICATE, Cause: text})
	}
	return warnings, cluster
}

// addWarnings merges warnings that the client has gathered into a status response: into its warnings,
// its causes and its summary, as if the replica had reported them.
func addWarnings(answer *slimcppb.ConvergenceResponse, warnings diagnose.Findings) {
	for _, warning := range warnings {
		if slices.Contains(answer.GetWarnings(), warning.Text()) { // Skip a duplicate: --wait may have failed over to the replica that the warning is about, which reports it too.
			continue
		}
		answer.Warnings = append(answer.Warnings, warning.Text())
		answer.Causes = withWarning(answer.GetCauses(), warning)
		if summary := answer.GetSummary(); summary != nil {
			summary.Causes = withWarning(summary.GetCauses(), warning)
		}
	}
}

func withWarning(causes []*slimcppb.Cause, warning *diagnose.Finding) []*slimcppb.Cause {
	at := slices.IndexFunc(causes, func(c *slimcppb.Cause) bool { return c.GetReason() == warning.Reason && c.GetWarning() })
	if at < 0 {
		at, causes = len(causes), append(causes, &slimcppb.Cause{Reason: warning.Reason, Warning: true, Impact: warning.Impact.Enum()})
	}
	cause := causes[at]
	cause.Count++
	cause.Messages, cause.Findings = append(cause.Messages, warning.Text()), append(cause.Findings, warning.Proto())
	return causes
}

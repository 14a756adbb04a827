package sidecar

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file sends the sidecar's status report, and receives the list of replicas (protocol H9).

// fileCheckInterval is how often an attached sidecar looks for a new secret, and retries a failed write.
const fileCheckInterval = 2 * time.Second

// statusReport retries the sidecar's failed file writes, and returns its status report for the cluster.
// It returns nil if Options.Version is empty.
func (s *Sidecar) statusReport() *slimcppb.SidecarReport {
	if s.options.Version == "" {
		return nil
	}
	var failures []string
	if s.options.LinkTrust != nil {
		failures = s.options.LinkTrust.WriteFailures()
	}
	for _, retry := range s.options.RetryFileWrites {
		failures = append(failures, retry())
	}
	failures = slices.DeleteFunc(failures, func(failure string) bool { return failure == "" })
	report := &slimcppb.SidecarReport{Version: s.options.Version, WriteFailure: strings.Join(failures, "; "), Guards: s.options.LinkTrust != nil}
	if s.options.UnreachedReplicas != nil {
		report.Unreached = s.options.UnreachedReplicas()
	}
	return note.BoundedReport(report)
}

// addRegistrationNote attaches the sidecar's mTLS offer and status report to a registration.
func (a *attachAttempt) addRegistrationNote(ctx context.Context, request *controllerpb.RegisterNodeRequest) error {
	offer, err := a.offerMTLS(ctx)
	if err != nil {
		return err
	}
	followsCleanStop := a.sidecar.lastStopWasClean.Load()
	if a.lastReport = a.sidecar.statusReport(); a.lastReport != nil || offer != nil || followsCleanStop {
		note.Attach(request, &slimcppb.SidecarNote{Mtls: offer, Report: a.lastReport, FollowsCleanStop: followsCleanStop})
	}
	return nil
}

// handleReplicaList passes the cluster's list of replicas to Options.OnReplicaList.
func (a *attachAttempt) handleReplicaList(list *slimcppb.ReplicaList) {
	if learn := a.sidecar.options.OnReplicaList; learn != nil {
		learn(list)
		sleep.Wake(a.sidecar.fileWritten)
	}
}

// watchFiles runs until the attempt ends. It sends a new status report when a file write begins or
// ceases to fail, and ends the attempt when the sidecar should register with a new secret.
func (a *attachAttempt) watchFiles(ctx context.Context, end context.CancelCauseFunc) {
	for ticks := time.Tick(fileCheckInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-a.sidecar.fileWritten:
		case <-ticks:
			if a.refreshLinkTrust(ctx) || a.hasNewSecret(ctx) {
				end(errNewSecret)
				return
			}
		}
		// Once the node is gone, the stream is closed for sending.
		if report := a.sidecar.statusReport(); !proto.Equal(report, a.lastReport) && a.ctx.Err() == nil {
			a.lastReport = report
			a.up.send(note.NewAckMessage(&slimcppb.SidecarNote{Report: report}))
		}
	}
}

// hasNewSecret reports whether the sidecar's settings have the secret that the replica has named as the
// group's new one.
func (a *attachAttempt) hasNewSecret(ctx context.Context) bool {
	wanted, has := a.newSecret.Load(), a.sidecar.options.HasSecret
	return wanted != nil && *wanted != "" && has != nil && has(ctx, *wanted)
}

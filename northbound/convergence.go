package northbound

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxConvergenceLines bounds each list of lines or findings in an answer.
	maxConvergenceLines = 100
	// maxWarningsPerKind bounds the warnings of one kind in an answer.
	maxWarningsPerKind = 5
	// maxExamples is how many findings of each cause are included even in a short answer.
	maxExamples = 10
	// maxVerboseBytes bounds the size of a list of causes in a verbose answer, though each cause keeps
	// maxExamples findings. Such an answer has two of these lists and a short list, and must fit into
	// the 4 MiB that gRPC clients accept by default.
	maxVerboseBytes = 3 << 19
)

// diagnosisInput returns the input that package diagnose needs for a view of the state, without the
// replica's warnings about itself.
func (s *Service) diagnosisInput(view *fsm.View) diagnose.Input {
	return diagnose.Input{View: view, Now: s.now(), Keys: s.keyring, SidecarReportOf: s.sidecarOf, TrafficReportOf: s.trafficOf}
}

// DiagnosisOf gives the console the same diagnosis input that status uses. Only the Service builds that
// input, so that a replica's APIs cannot disagree.
func (s *Service) DiagnosisOf(view *fsm.View) diagnose.Input { return s.diagnosisInput(view) }

// Convergence reports whether every node has the links and routes that the state wants, and what is
// still missing. Its cost grows with the fleet's names and links, not with its routes.
func (s *Service) Convergence(ctx context.Context, request *slimcppb.ConvergenceRequest) (*slimcppb.ConvergenceResponse, error) {
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	in := s.diagnosisInput(view)
	in.ReplicaWarnings, in.WaitIndex = s.ownFindings(), request.GetWaitIndex()
	report := diagnose.Fleet(in)
	if outOfDate := s.checkStaleRead(ctx); outOfDate != nil {
		report.Findings = slices.Insert(report.Findings, 0, outOfDate)
	}
	response := &slimcppb.ConvergenceResponse{
		Converged: report.Converged(), Busy: nilIfZero(report.OnlyRoutineWorkPending()), Index: view.Index(), WaitIndex: nilIfZero(report.WaitIndex),
		Nodes: report.Nodes, ConnectedNodes: report.ConnectedNodes, DepartedNodes: report.DepartedNodes, HeldNodes: nilIfZero(report.NodesWithSidecar),
		Links: report.Links, AppliedLinks: report.AppliedLinks, WaitingPairs: nilIfZero(report.PairsAwaitingNode),
		Routes: report.Routes, AppliedRoutes: report.AppliedRoutes,
	}
	if request.GetVerbose() {
		response.Causes = causesToProto(report.Findings, request)
	} else {
		response.Causes = causesToProto(report.WithoutSpareHubEffects(), request)
	}
	response.SinglePointsOfFailure = noteCause(report.SinglePointsOfFailure, request)
	response.FailedReplicas = noteCause(report.FailedReplicas, request)
	response.Lines = truncateLines(report.Findings.Where(func(f *diagnose.Finding) bool { return f.Blocking }).Texts(), maxConvergenceLines)
	response.Warnings = warningLines(report.Findings)
	if impact := report.Findings.Impact(); impact > diagnose.None {
		response.Summary = &slimcppb.Summary{MessagesAtRisk: true, Impact: &impact, Causes: causesToProto(report.Summary(), request)}
	}
	return response, nil
}

func nilIfZero[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// truncateLines cuts a list to limit lines, the last of which says how many were left out.
func truncateLines(lines []string, limit int) []string {
	if len(lines) <= limit {
		return lines
	}
	return append(lines[:limit-1:limit-1], fmt.Sprintf("and %d more", len(lines)-limit+1))
}

// warningLines returns the texts of the findings that do not block convergence. Each reason gets an
// equal share of the lines, so that many warnings of one reason do not hide those of another.
func warningLines(findings diagnose.Findings) (lines []string) {
	kinds := groupByCause(findings.Where(func(f *diagnose.Finding) bool { return !f.Blocking }))
	slices.SortStableFunc(kinds, func(a, b diagnose.Findings) int { return cmp.Compare(b.Impact(), a.Impact()) })
	for _, same := range kinds {
		lines = append(lines, truncateLines(same.Texts(), maxConvergenceLines/len(kinds))...)
	}
	return lines
}

// groupByCause groups findings by their reason and whether they block convergence, in the order of
// first occurrence.
func groupByCause(findings diagnose.Findings) (kinds []diagnose.Findings) {
	for _, f := range findings {
		at := slices.IndexFunc(kinds, func(same diagnose.Findings) bool { return same[0].Reason == f.Reason && same[0].Blocking == f.Blocking })
		if at < 0 {
			at, kinds = len(kinds), append(kinds, nil)
		}
		kinds[at] = append(kinds[at], f)
	}
	return kinds
}

func causesToProto(findings diagnose.Findings, request *slimcppb.ConvergenceRequest) (all []*slimcppb.Cause) {
	remaining := 0
	if request.GetVerbose() {
		remaining = maxVerboseBytes
	}
	for _, same := range groupByCause(findings.Where(func(f *diagnose.Finding) bool { return f.Concerns(request.GetGroup()) })) {
		cause := &slimcppb.Cause{Reason: same[0].Reason, Warning: !same[0].Blocking, Count: uint64(len(same)), Impact: same.Impact().Enum()}
		for i, f := range same.WorstFirst() {
			if i >= maxExamples && remaining <= 0 {
				break
			}
			text, message := f.Text(), f.Proto()
			cause.Messages, cause.Findings = append(cause.Messages, text), append(cause.Findings, message)
			remaining -= len(text) + proto.Size(message)
		}
		all = append(all, cause)
	}
	return all
}

// noteCause returns the cause for notes of one reason, or nil if there is none.
func noteCause(notes diagnose.Findings, request *slimcppb.ConvergenceRequest) *slimcppb.Cause {
	own := notes.Where(func(f *diagnose.Finding) bool { return f.Concerns(request.GetGroup()) })
	if len(own) == 0 {
		return nil
	}
	cause := causesToProto(atMost(own, maxConvergenceLines), request)[0]
	cause.Count = uint64(len(own))
	return cause
}

func findingsToProto(findings diagnose.Findings) (messages []*slimcppb.Finding) {
	for _, f := range atMost(findings, maxConvergenceLines) {
		messages = append(messages, f.Proto())
	}
	return messages
}

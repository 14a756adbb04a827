package northbound

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxConvergenceLines bounds an answer of Convergence.
const maxConvergenceLines = 100

// Convergence says whether every node holds what the state wants, and what is
// still missing. It costs the names and links of the fleet, not its routes.
func (s *Service) Convergence(ctx context.Context, request *slimcppb.ConvergenceRequest) (*slimcppb.ConvergenceResponse, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	e := s.explainer(view)
	response := &slimcppb.ConvergenceResponse{Index: view.Index()}
	notes := e.warnings(slimcppb.Reason_REASON_REPLICA_NOTE, s.notes())
	notable := e.nodesConverge(response)
	notable = append(notable, e.drainsConverge()...)
	waiting := e.pairsConverge(response)
	e.linksConverge(response)
	e.routesConverge(response)
	e.removalsConverge()
	e.siblingsConverge()
	response.Converged = len(e.lines) == 0
	response.Lines = bounded(e.lines, maxConvergenceLines)
	response.Warnings = bounded(slices.Concat(notes, e.lockoutWarnings(s.keyring), e.riskWarnings(), e.unstableWarnings(), e.deadEndWarnings(), e.ruleWarnings(), e.limitLines(fleetLimits()...),
		e.memoryWarnings(), e.endpointWarnings(), notable, e.warnings(slimcppb.Reason_REASON_TEMPLATE_FAILED, e.templateProblem()),
		e.warnings(slimcppb.Reason_REASON_GROUP_CASE_MISMATCH, caseHints(view, view.Fleet())), waiting), maxConvergenceLines)
	response.Causes, response.Summary = causes(e.findings, request), e.summary(request)
	return response, nil
}

// bounded cuts a list and says in its last line how much was cut.
func bounded(lines []string, limit int) []string {
	if len(lines) <= limit {
		return lines
	}
	return append(lines[:limit-1:limit-1], fmt.Sprintf("and %d more", len(lines)-limit+1))
}

// nodesConverge looks at the nodes that should be connected: one that departed is
// not missed, one that may yet come back is. It returns what an operator should know
// of the nodes beside that: which have departed, and which nobody can dial.
func (e *explainer) nodesConverge(response *slimcppb.ConvergenceResponse) (notable []string) {
	for node := range e.view.Nodes() {
		if node.State == fsm.NodeDeparted {
			gone := e.warning(slimcppb.Reason_REASON_NODE_GONE, e.nodeTrouble(node), node.Group)
			if response.DepartedNodes++; response.DepartedNodes <= maxNamed {
				notable = append(notable, gone)
			}
			continue
		}
		response.Nodes++
		if node.Connected() {
			response.ConnectedNodes++
		}
		if node.Held() {
			response.HeldNodes = new(response.GetHeldNodes() + 1)
		}
		if trouble := e.nodeTrouble(node); trouble != "" {
			e.problem(nodeReason(node), trouble, node.Group)
		}
		if problem := undialable(node); problem != "" {
			notable = append(notable, e.warning(slimcppb.Reason_REASON_ENDPOINT_MALFORMED, problem, node.Group))
		}
	}
	if more := response.DepartedNodes; more > maxNamed {
		notable = append(notable, fmt.Sprintf("more nodes that have departed: %d", more-maxNamed))
	}
	return notable
}

// pairsConverge looks for groups that should be linked and are not. A pair of which
// a group has no present node is counted and named in the lines that it returns; it
// keeps nothing from converging, since there is nobody to link.
func (e *explainer) pairsConverge(response *slimcppb.ConvergenceResponse) (waiting []string) {
	pairs := newPairs(e.view)
	for a, b := range e.view.WantedPairs() {
		if _, linked := e.view.LinkBetween(a, b); linked {
			continue
		}
		line := fmt.Sprintf("groups %s and %s are not linked", a, b)
		reason, text := pairs.reason(a, b)
		if text != "" {
			line += ": " + text
		}
		if e.view.Allowed(a, b) {
			e.problem(reason, line, a, b)
		} else {
			waiting = append(waiting, e.warning(reason, line, a, b))
			response.WaitingPairs = new(uint64(len(waiting)))
		}
	}
	return waiting
}

func (e *explainer) linksConverge(response *slimcppb.ConvergenceResponse) {
	for link := range e.view.Links() {
		if !link.Live() {
			continue
		}
		response.Links++
		if link.Status == fsm.LinkApplied {
			response.AppliedLinks++
		}
		if link.Status != fsm.LinkApplied || link.DisputedBy != "" {
			e.problem(linkReason(link), fmt.Sprintf("link %s of groups %s and %s is %v: %s",
				link.ID, link.SourceGroup, link.DestGroup, link.Status, strings.Join(e.linkState(link), "; ")), link.SourceGroup, link.DestGroup)
		}
	}
}

func (e *explainer) routesConverge(response *slimcppb.ConvergenceResponse) {
	counts := e.countRoutes()
	response.Routes, response.AppliedRoutes = counts.total, counts.applied
	for node := range e.view.Nodes() {
		count, ok := counts.nodes[node.ID]
		if !ok {
			continue
		}
		if count.pending > 0 {
			e.problem(slimcppb.Reason_REASON_ROUTE_PENDING,
				fmt.Sprintf("node %s: routes not applied: %d, among them %s", node.ID, count.pending, count.firstPending), node.Group)
			e.findings[len(e.findings)-1].consequence = !count.toLiveGroup
		}
		if count.failed > 0 {
			e.problem(slimcppb.Reason_REASON_ROUTE_FAILED,
				fmt.Sprintf("node %s: routes failed: %d, among them %s", node.ID, count.failed, count.firstFailed), node.Group)
		}
	}
}

// removalsConverge looks at what is gone for us and may not be gone at the nodes.
func (e *explainer) removalsConverge() {
	for link := range e.view.Links() {
		if !link.Live() && !link.Gone {
			e.problem(slimcppb.Reason_REASON_REMOVAL_PENDING,
				fmt.Sprintf("node %s still holds the deleted link %s: %s", link.SourceNode, link.ID, link.StatusMessage), link.SourceGroup, link.DestGroup)
		}
	}
	for node := range e.view.Nodes() {
		if node.Connected() && node.Acked < e.view.RulesRevision() && !e.view.ForwardingLinks(node.ID).Empty() {
			e.problem(slimcppb.Reason_REASON_REMOVAL_PENDING, fmt.Sprintf("node %s may still hold routes that a rule forbids", node.ID), node.Group)
		}
	}
	unconfirmed, first := 0, ""
	for tombstone := range e.view.Tombstones() {
		if e.view.RemovalConfirmed(tombstone) {
			continue
		}
		if unconfirmed++; unconfirmed == 1 {
			first = fmt.Sprintf("%v of node %s, withdrawn at %s", tombstone.Name, tombstone.Announcer.NodeID, e.at(tombstone.RemovedAt))
		}
	}
	if unconfirmed > 0 {
		e.problem(slimcppb.Reason_REASON_REMOVAL_PENDING,
			fmt.Sprintf("withdrawn names whose routes nodes may still hold: %d, among them %s", unconfirmed, first))
	}
}

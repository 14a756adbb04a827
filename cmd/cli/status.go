package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// defaultWait is the default timeout of a command with --wait.
const defaultWait = time.Minute

// fleetCheck is "status".
type fleetCheck struct {
	client   *client.Client
	printer  *output.Printer
	wait     bool
	expected statusCriteria
	group    groupFilter
	verbose  verboseFlag
}

func statusCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	s := &fleetCheck{client: c, printer: printer}
	command := &cobra.Command{
		Use:   "status",
		Short: "Say whether every node has its links and routes, or what is missing",
		Long: "Say whether every node has its links and routes, or what is missing.\n\n" +
			"With --wait it returns as soon as that is so; --" + client.TimeoutFlag + " then limits the whole wait (1m if it is not given). " +
			"Where names come and go all the time, it returns once the nodes have all changes from before the wait.\n\n" +
			"A note names each node whose loss would separate other groups, and fails no check. " +
			"Nor does a hub that is down, if messages go around it and no service is lost.\n\n" +
			"A link or route is applied when its nodes have confirmed it. A node is cut off if its sidecar has lost the replicas, while its links may still be up. " +
			"It has departed once slim-cp has stopped waiting for it: its names are withdrawn, and its links move to another node or wait for one.\n\n" +
			"Nodes that departed are listed for sessions.node_retention; with --expect-all the fleet is not converged while there are any. " +
			"An empty fleet is converged, so a script that has just started nodes names them by --expect-nodes or --expect-groups.\n\n" +
			"With --stale the fleet is not converged while the replica hears no leader, since its state may be out of date.\n\n" +
			"Exit codes: 0 all is converged, 1 no answer, 2 usage, 4 not converged, or messages are lost or at risk.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return s.run(command) },
	}
	command.Flags().BoolVar(&s.wait, "wait", false, "wait until all is converged, and no message is at risk")
	command.Flags().BoolVar(&s.expected.strict, "strict", true,
		"fail, or wait, while messages are lost or at risk; --strict=false asks only for convergence")
	command.Flags().BoolVar(&s.expected.expectAllNodes, "expect-all", false, "also wait for nodes that have departed")
	command.Flags().Uint64Var(&s.expected.minNodes, "expect-nodes", 0, "also wait until this `number` of nodes is connected")
	command.Flags().StringSliceVar(&s.expected.expectedGroups, "expect-groups", nil,
		"also wait until each of these `groups` has a connected node and a link, and is not held down")
	cmdline.CompleteFlag(command, "expect-groups", completeWith(groupNames(c)))
	client.AddStaleFlag(command)
	s.group.define(command, c, "leave out the findings about others than this `group`; the verdict is still that of the fleet")
	s.verbose.define(command, "list every finding, with its history and other possible causes")
	return command
}

// statusCriteria has the flags --strict and --expect-* of "status": what must be true in addition to convergence.
type statusCriteria struct {
	expectAllNodes, strict bool
	minNodes               uint64
	expectedGroups         []string
}

// fleetVerdict is the result of one poll of the fleet's status.
type fleetVerdict struct {
	answer *slimcppb.ConvergenceResponse
	// unmetExpectations has a message for each expected node or group that is not available.
	unmetExpectations []string
	// atRisk is true if messages are at risk and --strict is not turned off.
	atRisk bool
}

func (v *fleetVerdict) converged() bool {
	return v != nil && v.answer.GetConverged() && len(v.unmetExpectations) == 0 && !v.atRisk
}

// evaluate fetches the fleet's status once, and checks it against the criteria. It checks the expected
// groups first, so that the convergence response includes their nodes.
func (e *statusCriteria) evaluate(ctx context.Context, api client.API, request *slimcppb.ConvergenceRequest) (*fleetVerdict, error) {
	missing, err := e.missingGroups(ctx, api)
	if err != nil {
		return nil, err
	}
	answer, err := api.Convergence(ctx, request)
	if err != nil {
		return nil, err
	}
	missing = append(missing, e.heldDownGroups(answer)...)
	if connected := answer.GetConnectedNodes(); connected < e.minNodes {
		missing = append(missing, fmt.Sprintf("%d of %d expected nodes connected", connected, e.minNodes))
	}
	if departed := answer.GetDepartedNodes(); e.expectAllNodes && departed > 0 {
		missing = append(missing, fmt.Sprintf("%d departed", departed))
	}
	return &fleetVerdict{answer: answer, unmetExpectations: missing, atRisk: e.strict && answer.GetSummary().GetMessagesAtRisk()}, nil
}

// heldDownGroups returns a message for each expected hub that is held down, since nobody should rely on
// such a hub as the spare.
func (e *statusCriteria) heldDownGroups(answer *slimcppb.ConvergenceResponse) (missing []string) {
	for _, cause := range answer.GetCauses() {
		for _, group := range e.expectedGroups {
			concerns := func(f *slimcppb.Finding) bool { return slices.Contains(f.GetGroups(), group) }
			if cause.GetReason() == slimcppb.Reason_REASON_HUB_HELD_DOWN && slices.ContainsFunc(cause.GetFindings(), concerns) {
				missing = append(missing, "group "+group+" is held down")
			}
		}
	}
	return missing
}

func (e *statusCriteria) missingGroups(ctx context.Context, api client.API) (missing []string, err error) {
	if len(e.expectedGroups) == 0 {
		return nil, nil
	}
	nodes, err := client.ReceiveAll(api.ListNodes(ctx, &controlplanepb.NodeListRequest{}))
	if err != nil {
		return nil, err
	}
	connected := map[string]bool{}
	for _, node := range nodes {
		connected[node.GetDomain()] = connected[node.GetDomain()] || node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
	}
	delete(connected, "")
	isLinked, err := linkedGroups(ctx, api)
	for _, group := range e.expectedGroups {
		if is, known := connected[group]; !known {
			text := "group " + group + " not found"
			expected := func(other string) bool { return slices.Contains(e.expectedGroups, other) }
			if match := nearest.Match(group, nearest.WithoutSameSeries(group, slices.Sorted(maps.Keys(connected)), expected)); match != "" {
				text += " (did you mean " + match + "?)"
			}
			missing = append(missing, text)
		} else if !is {
			missing = append(missing, "group "+group+" has no connected node")
		} else if !isLinked[group] && len(connected) > 1 { // The first group of a fleet has nobody to reach.
			missing = append(missing, "group "+group+" has no link, and reaches no other group")
		}
	}
	return missing, err
}

// linkedGroups returns the groups that have an applied link.
func linkedGroups(ctx context.Context, api client.API) (map[string]bool, error) {
	groups, err := client.ReceiveAll(api.ListGroupRows(ctx, &controlplanepb.ListDomainsRequest{}))
	isLinked := map[string]bool{}
	for _, group := range groups {
		isLinked[group.GetEntry().GetDomainName()] = group.GetAppliedLinks() > 0
	}
	return isLinked, err
}

func (s *fleetCheck) run(command *cobra.Command) error {
	request := &slimcppb.ConvergenceRequest{Verbose: s.verbose.isOn(s.printer), Group: s.group.name}
	var warnings diagnose.Findings
	var cluster *slimcppb.ClusterStatusResponse
	fetchedWarnings := false
	query := func(ctx context.Context, api client.API) (*fleetVerdict, error) {
		seen, err := s.expected.evaluate(ctx, api, request)
		if err != nil {
			return nil, err
		}
		request.WaitIndex = seen.answer.GetWaitIndex()
		if !fetchedWarnings { // Fetch the warnings only once: each fetch may take a second while a replica is down.
			warnings, cluster = furtherWarnings(ctx, api)
			fetchedWarnings = true
		}
		return seen, nil
	}
	last, limit, err := s.client.Poll(command, waitTimeout(s.wait), "status", query, (*fleetVerdict).converged)
	if err != nil {
		return err
	}
	addWarnings(last.answer, warnings)
	if err := s.print(command, last.answer, cluster, last.converged()); err != nil || last.converged() {
		return err
	}
	problem := "not converged"
	if last.atRisk {
		problem = "messages are at risk"
	}
	if last.atRisk && last.answer.GetSummary().GetImpact() == slimcppb.Impact_IMPACT_LOSS {
		problem = "messages are lost"
	}
	if len(last.unmetExpectations) > 0 {
		problem = "not all nodes are there: " + strings.Join(last.unmetExpectations, ", ")
	}
	if s.wait && last.atRisk && len(last.unmetExpectations) == 0 {
		problem += fmt.Sprintf(" after a wait of %v", limit)
	} else if s.wait {
		problem += fmt.Sprintf(" within %v", limit)
	}
	return exit.NotConvergedError(problem)
}

func (s *fleetCheck) print(
	command *cobra.Command, answer *slimcppb.ConvergenceResponse, cluster *slimcppb.ClusterStatusResponse, converged bool,
) error {
	causes := answer.GetCauses()
	if !slices.ContainsFunc(causes, func(cause *slimcppb.Cause) bool {
		return cause.GetReason() == slimcppb.Reason_REASON_GROUP_DISCONNECTED
	}) {
		// Reject an unknown --group only if no group is reported as disconnected. A disconnected group
		// is named in the topology, but may have no node and so seem unknown.
		if err := s.group.check(command, s.client); err != nil {
			return err
		}
	}
	reasons := xslices.Map(causes, func(cause *slimcppb.Cause) string { return reasonText(cause.GetReason()) })
	summary := answer.GetSummary()
	if summary != nil && !s.verbose.isOn(s.printer) {
		causes = summary.GetCauses()
	}
	for _, notes := range []*slimcppb.Cause{answer.GetSinglePointsOfFailure(), answer.GetFailedReplicas()} {
		if notes != nil {
			causes = append(slices.Clip(causes), notes)
		}
	}
	lines := xslices.Map(causeLines(causes, s.verbose.isOn(s.printer)), replicaIDsToNames(s.printer, cluster).Replace)
	if answer.GetBusy() && summary == nil {
		lines = slices.Insert(lines, 0, "no fault: recent changes are on their way to the nodes, and --wait waits for them")
	} else if answer.GetConverged() && answer.GetWaitIndex() > 0 {
		lines = slices.Insert(lines, 0, "names come and go; the nodes have all changes from before this wait")
	}
	return s.printer.Verdict(command, converged && !summary.GetMessagesAtRisk(), statusHeading(s.printer, answer), lines, answer, reasons...)
}

// waitTimeout returns the limit to pass to Client.Poll: defaultWait with --wait, and otherwise 0.
func waitTimeout(wait bool) time.Duration {
	if wait {
		return defaultWait
	}
	return 0
}

// verdictWords returns the headline of "status" for the worst condition of the fleet. The web console's
// function fleetBadge uses the same words.
func verdictWords(answer *slimcppb.ConvergenceResponse) string {
	switch {
	case answer.GetSummary().GetImpact() == slimcppb.Impact_IMPACT_LOSS:
		return "Messages are lost"
	case answer.GetSummary().GetMessagesAtRisk():
		return "Messages at risk"
	case answer.GetBusy():
		return "Keeping up"
	case answer.GetConverged():
		return "Converged"
	}
	return "Not converged"
}

func statusHeading(printer *output.Printer, answer *slimcppb.ConvergenceResponse) string {
	asides := output.FormatNonZero(", %d departed", answer.GetDepartedNodes()) +
		output.FormatNonZero(", %d with a sidecar", answer.GetHeldNodes())
	// The totals include departed nodes, and the links that are missing because a group has no node.
	// Otherwise the counts would look complete after a site is lost.
	heading := fmt.Sprintf("%s%s: %d of %d nodes connected%s, %d of %d links applied, %d of %d routes applied",
		verdictWords(answer), printer.OnlyWide(" at index %d", answer.GetIndex()),
		answer.GetConnectedNodes(), answer.GetNodes()+answer.GetDepartedNodes(), asides,
		answer.GetAppliedLinks(), answer.GetLinks()+answer.GetWaitingPairs(),
		answer.GetAppliedRoutes(), answer.GetRoutes())
	if answer.GetWaitingPairs() == 1 {
		return heading + ", 1 pair of groups waits for a node"
	}
	return heading + output.FormatNonZero(", %d pairs of groups wait for a node", answer.GetWaitingPairs())
}

package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// defaultWait is the default timeout of a command with --wait.
	defaultWait = time.Minute
	// minPollInterval is the first interval between the polls of a wait. The interval grows with each
	// poll, up to maxPollInterval.
	minPollInterval = 100 * time.Millisecond
	maxPollInterval = 2 * time.Second
	// attemptTimeout bounds one poll of a wait, so that a replica that hangs does not use up the time
	// in which its successor could answer.
	attemptTimeout = 5 * time.Second
)

func (t *commandTree) statusCommand() *cobra.Command {
	var wait bool
	var expected statusCriteria
	command := &cobra.Command{
		Use:   "status",
		Short: "Say whether every node has its links and routes, or what is missing",
		Long: "Say whether every node has its links and routes, or what is missing.\n\n" +
			"With --wait it returns as soon as that is so; --" + timeoutFlag + " then limits the whole wait (1m if it is not given). " +
			"Where names come and go all the time, it returns once the nodes have all changes from before the wait.\n\n" +
			"A note names each node whose loss would separate other groups, and fails no check. " +
			"Nor does a hub that is down, if messages go around it and no service is lost.\n\n" +
			"A link or route is applied when its nodes have confirmed it. A node is cut off if its sidecar has lost the replicas, while its links may still be up. " +
			"It has departed once slim-cp has stopped waiting for it: its names are withdrawn, and its links move to another node or wait for one.\n\n" +
			"Nodes that departed are listed for sessions.node_retention; with --expect-all the fleet is not converged while there are any. " +
			"An empty fleet is converged, so a script that has just started nodes names them by --expect-nodes or --expect-groups.\n\n" +
			"Exit codes: 0 all is converged, 1 no answer, 2 usage, 4 not converged, or messages are lost or at risk.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return t.status(command, wait, &expected) },
	}
	command.Flags().BoolVar(&wait, "wait", false, "wait until all is converged, and no message is at risk")
	command.Flags().BoolVar(&expected.strict, "strict", true, "fail, or wait, while messages are lost or at risk; --strict=false asks only for convergence")
	command.Flags().BoolVar(&expected.expectAllNodes, "expect-all", false, "also wait for nodes that have departed")
	command.Flags().Uint64Var(&expected.minNodes, "expect-nodes", 0, "also wait until this `number` of nodes is connected")
	command.Flags().StringSliceVar(&expected.expectedGroups, "expect-groups", nil, "also wait until each of these `groups` has a connected node, and is not held down")
	completeFlag(command, "expect-groups", completeWith(t.groupNames))
	t.addStaleFlag(command)
	t.addGroupFlag(command, "leave out the findings about others than this `group`; the verdict is still that of the fleet")
	t.addVerboseFlag(command, "list every finding, with its history and other possible causes")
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
func (e *statusCriteria) evaluate(ctx context.Context, c client, request *slimcppb.ConvergenceRequest) (*fleetVerdict, error) {
	missing, err := e.missingGroups(ctx, c)
	if err != nil {
		return nil, err
	}
	answer, err := c.Convergence(ctx, request)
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

func (e *statusCriteria) missingGroups(ctx context.Context, c client) (missing []string, err error) {
	if len(e.expectedGroups) == 0 {
		return nil, nil
	}
	nodes, err := receiveAll(c.ListNodes(ctx, &controlplanepb.NodeListRequest{}))
	connected := map[string]bool{}
	for _, node := range nodes {
		connected[node.GetDomain()] = connected[node.GetDomain()] || node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
	}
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
		}
	}
	return missing, err
}

func (t *commandTree) status(command *cobra.Command, wait bool, expected *statusCriteria) error {
	request := &slimcppb.ConvergenceRequest{Verbose: t.isVerbose(), Group: t.groupFilter}
	var warnings diagnose.Findings
	var cluster *slimcppb.ClusterStatusResponse
	fetchedWarnings := false
	last, limit, err := pollServers(t, command, waitTimeout(wait), "status", func(ctx context.Context, c client) (*fleetVerdict, error) {
		seen, err := expected.evaluate(ctx, c, request)
		if err != nil {
			return nil, err
		}
		request.WaitIndex = seen.answer.GetWaitIndex()
		if !fetchedWarnings { // Fetch the warnings only once: each fetch may take a second while a replica is down.
			warnings, cluster = furtherWarnings(ctx, c)
			fetchedWarnings = true
		}
		return seen, nil
	}, (*fleetVerdict).converged)
	if err != nil {
		return err
	}
	addWarnings(last.answer, warnings)
	if err := t.printStatus(command, last.answer, cluster, last.converged()); err != nil || last.converged() {
		return err
	}
	problem := "not converged"
	if last.atRisk {
		problem = "messages are at risk"
	}
	if len(last.unmetExpectations) > 0 {
		problem = "not all nodes are there: " + strings.Join(last.unmetExpectations, ", ")
	}
	if wait && last.atRisk && len(last.unmetExpectations) == 0 {
		problem += fmt.Sprintf(" after a wait of %v", limit)
	} else if wait {
		problem += fmt.Sprintf(" within %v", limit)
	}
	return notConverged(problem)
}

func (t *commandTree) printStatus(command *cobra.Command, answer *slimcppb.ConvergenceResponse, cluster *slimcppb.ClusterStatusResponse, converged bool) error {
	causes := answer.GetCauses()
	if !slices.ContainsFunc(causes, func(cause *slimcppb.Cause) bool {
		return cause.GetReason() == slimcppb.Reason_REASON_GROUP_DISCONNECTED
	}) {
		// Reject an unknown --group only if no group is reported as disconnected. A disconnected group
		// is named in the topology, but may have no node and so seem unknown.
		if err := t.checkGroup(command); err != nil {
			return err
		}
	}
	reasons := mapSlice(causes, func(cause *slimcppb.Cause) string { return reasonText(cause.GetReason()) })
	summary := answer.GetSummary()
	if summary != nil && !t.isVerbose() {
		causes = summary.GetCauses()
	}
	for _, notes := range []*slimcppb.Cause{answer.GetSinglePointsOfFailure(), answer.GetFailedReplicas()} {
		if notes != nil {
			causes = append(slices.Clip(causes), notes)
		}
	}
	lines := mapSlice(causeLines(causes, t.isVerbose()), t.replicaIDsToNames(cluster).Replace)
	if answer.GetBusy() && summary == nil {
		lines = slices.Insert(lines, 0, "no fault: recent changes are on their way to the nodes, and --wait waits for them")
	} else if answer.GetConverged() && answer.GetWaitIndex() > 0 {
		lines = slices.Insert(lines, 0, "names come and go; the nodes have all changes from before this wait")
	}
	return t.printVerdict(command, converged && !summary.GetMessagesAtRisk(), t.statusHeading(answer), lines, answer, reasons...)
}

// waitTimeout returns the limit to pass to pollServers: defaultWait with --wait, and otherwise 0.
func waitTimeout(wait bool) time.Duration {
	if wait {
		return defaultWait
	}
	return 0
}

// pollServers repeats query until good accepts the answer or the time is up. If limit is 0, it queries
// once. It also returns the timeout that applied, since an explicit timeout replaces limit.
func pollServers[Answer any](
	t *commandTree, command *cobra.Command, limit time.Duration, action string, query func(context.Context, client) (*Answer, error), good func(*Answer) bool,
) (last *Answer, timeout time.Duration, err error) {
	err = t.connectServers(command, limit, action, func(ctx context.Context, servers *serverPool) (err error) {
		poll := func(ctx context.Context) (seen *Answer, err error) {
			err = servers.call(ctx, func(ctx context.Context, c client) (err error) {
				seen, err = query(ctx, c)
				return err
			})
			return seen, err
		}
		if timeout = servers.timeout; limit > 0 {
			poll = retryUntil(poll, good)
		}
		last, err = poll(ctx)
		return err
	})
	return last, timeout, err
}

// retryUntil returns a function that repeats poll, with backoff, until good accepts the answer or the
// context ends. That function returns the last answer or, if there never was one, the last error from
// before the context ended. It retries transient errors, since a replica may be unavailable during an
// election.
func retryUntil[Answer any](poll func(context.Context) (*Answer, error), good func(*Answer) bool) func(context.Context) (*Answer, error) {
	return func(ctx context.Context) (*Answer, error) {
		var last *Answer
		var problem error
		for interval := minPollInterval; ; interval = min(interval*3/2, maxPollInterval) {
			bounded, cancel := context.WithTimeout(ctx, attemptTimeout)
			answer, err := poll(bounded)
			cancel()
			switch {
			case err == nil:
				last = answer
			case ctx.Err() == nil && !isTransient(err):
				return nil, err
			case ctx.Err() == nil || problem == nil:
				problem = err
			}
			switch {
			case !good(last) && sleep.For(ctx, interval):
			case last == nil:
				return nil, problem
			default:
				return last, nil
			}
		}
	}
}

// isTransient reports whether an error may be gone at the next attempt.
func isTransient(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
		return true
	}
	return false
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

func (t *commandTree) statusHeading(answer *slimcppb.ConvergenceResponse) string {
	asides := formatNonZero(", %d departed", answer.GetDepartedNodes()) + formatNonZero(", %d with a sidecar", answer.GetHeldNodes())
	// The totals include departed nodes, and the links that are missing because a group has no node.
	// Otherwise the counts would look complete after a site is lost.
	heading := fmt.Sprintf("%s%s: %d of %d nodes connected%s, %d of %d links applied, %d of %d routes applied",
		verdictWords(answer), t.onlyWide(" at index %d", answer.GetIndex()),
		answer.GetConnectedNodes(), answer.GetNodes()+answer.GetDepartedNodes(), asides,
		answer.GetAppliedLinks(), answer.GetLinks()+answer.GetWaitingPairs(),
		answer.GetAppliedRoutes(), answer.GetRoutes())
	if answer.GetWaitingPairs() == 1 {
		return heading + ", 1 pair of groups waits for a node"
	}
	return heading + formatNonZero(", %d pairs of groups wait for a node", answer.GetWaitingPairs())
}

package operator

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

	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/nearest"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// defaultWait bounds "status --wait" where no limit is given.
	defaultWait = time.Minute
	// askAgain is how soon a wait looks again at first; each look waits longer,
	// up to askAgainMost.
	askAgain     = 100 * time.Millisecond
	askAgainMost = 2 * time.Second
	// attemptTimeout bounds one look of a wait: a replica that hangs must not use up
	// the time in which its successor could answer.
	attemptTimeout = 5 * time.Second
)

func (t *tree) statusCommand() *cobra.Command {
	var wait bool
	var expected expectation
	command := &cobra.Command{
		Use:   "status",
		Short: "Say whether every node holds what it should, or what is missing",
		Long: "Say whether every node holds what it should, or what is missing.\n\n" +
			"With --wait it returns as soon as that is so; --" + timeoutFlag + " then limits the whole wait (1m if it is not given). " +
			"Where names come and go all the time, it returns once the nodes have all changes from before the wait.\n\n" +
			"A note names each node whose loss would separate other groups, and fails no check. " +
			"Nor does a hub that is down, if messages go around it and no service is lost.\n\n" +
			"Nodes that departed are listed for sessions.node_retention; with --expect-all the fleet is not converged while there are any. " +
			"An empty fleet is converged, so a script that has just started nodes names them by --expect-nodes or --expect-groups.\n\n" +
			"Exit codes: 0 all is converged, 1 no answer, 2 usage, 4 not converged or, with --strict, messages are at risk.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return t.status(command, wait, &expected) },
	}
	command.Flags().BoolVar(&wait, "wait", false, "wait until all is converged")
	command.Flags().BoolVar(&expected.strict, "strict", false, "also fail, or wait, while messages are at risk")
	command.Flags().BoolVar(&expected.all, "expect-all", false, "also wait for nodes that have departed")
	command.Flags().Uint64Var(&expected.nodes, "expect-nodes", 0, "also wait until this `number` of nodes is connected")
	command.Flags().StringSliceVar(&expected.groups, "expect-groups", nil, "also wait until each of these `groups` has a connected node, and is not held down")
	completeFlag(command, "expect-groups", offer(t.groupNames))
	t.addStaleFlag(command)
	t.addGroupFlag(command, "leave out the findings about others than this `group`; the verdict is still that of the fleet")
	t.addVerboseFlag(command, "list every finding, with its history and other possible causes")
	return command
}

// expectation is which nodes have to be there, beside what the control plane waits for itself.
type expectation struct {
	all, strict bool
	nodes       uint64
	groups      []string
}

// verdict is one look at the fleet.
type verdict struct {
	answer *slimcppb.ConvergenceResponse
	// missing says which of the expected nodes are not there.
	missing []string
	// atRisk is set only with --strict.
	atRisk bool
}

func (v *verdict) converged() bool {
	return v != nil && v.answer.GetConverged() && len(v.missing) == 0 && !v.atRisk
}

// look asks for the groups first, so that the answer about convergence includes their nodes.
func (e *expectation) look(ctx context.Context, c client, request *slimcppb.ConvergenceRequest) (*verdict, error) {
	missing, err := e.missingGroups(ctx, c)
	if err == nil && e.strict {
		err = needCurrent(ctx, c, "--strict")
	}
	if err != nil {
		return nil, err
	}
	answer, err := c.Convergence(ctx, request)
	if err != nil {
		return nil, err
	}
	missing = append(missing, e.heldDownGroups(answer)...)
	if connected := answer.GetConnectedNodes(); connected < e.nodes {
		missing = append(missing, fmt.Sprintf("%d of %d expected nodes connected", connected, e.nodes))
	}
	if departed := answer.GetDepartedNodes(); e.all && departed > 0 {
		missing = append(missing, fmt.Sprintf("%d departed", departed))
	}
	return &verdict{answer: answer, missing: missing, atRisk: e.strict && answer.GetSummary().GetMessagesAtRisk()}, nil
}

// heldDownGroups names the expected hubs that are held down, since nobody should rely on one as the spare.
func (e *expectation) heldDownGroups(answer *slimcppb.ConvergenceResponse) (missing []string) {
	for _, cause := range answer.GetCauses() {
		for _, group := range e.groups {
			concerns := func(f *slimcppb.Finding) bool { return slices.Contains(f.GetGroups(), group) }
			if cause.GetReason() == slimcppb.Reason_REASON_HUB_HELD_DOWN && slices.ContainsFunc(cause.GetFindings(), concerns) {
				missing = append(missing, "group "+group+" is held down")
			}
		}
	}
	return missing
}

func (e *expectation) missingGroups(ctx context.Context, c client) (missing []string, err error) {
	if len(e.groups) == 0 {
		return nil, nil
	}
	nodes, err := collect(c.ListNodes(ctx, &controlplanepb.NodeListRequest{}))
	connected := map[string]bool{}
	for _, node := range nodes {
		connected[node.GetDomain()] = connected[node.GetDomain()] || node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
	}
	for _, group := range e.groups {
		if is, known := connected[group]; !known {
			text := "group " + group + " not found"
			expected := func(other string) bool { return slices.Contains(e.groups, other) }
			if match := nearest.Match(group, nearest.Beside(group, slices.Sorted(maps.Keys(connected)), expected)); match != "" {
				text += " (did you mean " + match + "?)"
			}
			missing = append(missing, text)
		} else if !is {
			missing = append(missing, "group "+group+" has no connected node")
		}
	}
	return missing, err
}

func (t *tree) status(command *cobra.Command, wait bool, expected *expectation) error {
	request := &slimcppb.ConvergenceRequest{Verbose: t.showsAll(), Group: t.group}
	var warnings diagnose.Findings
	var cluster *slimcppb.ClusterStatusResponse
	looked := false
	last, limit, err := await(t, command, waitIf(wait), "status", func(ctx context.Context, c client) (*verdict, error) {
		seen, err := expected.look(ctx, c, request)
		if err != nil {
			return nil, err
		}
		request.WaitIndex = seen.answer.GetWaitIndex()
		if !looked { // Once is enough, and each time may cost a second while a replica is down.
			warnings, cluster = furtherWarnings(ctx, c)
			looked = true
		}
		return seen, nil
	}, (*verdict).converged)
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
	if len(last.missing) > 0 {
		problem = "not all nodes are there: " + strings.Join(last.missing, ", ")
	}
	if wait && last.atRisk && len(last.missing) == 0 {
		problem += fmt.Sprintf(" after a wait of %v", limit)
	} else if wait {
		problem += fmt.Sprintf(" within %v", limit)
	}
	return notConverged(problem)
}

func (t *tree) printStatus(command *cobra.Command, answer *slimcppb.ConvergenceResponse, cluster *slimcppb.ClusterStatusResponse, converged bool) error {
	causes := t.causesOf(answer)
	if !slices.ContainsFunc(causes, func(cause *slimcppb.Cause) bool {
		return cause.GetReason() == slimcppb.Reason_REASON_GROUP_DISCONNECTED
	}) {
		// Otherwise the topology names the group, although it may have no node.
		if err := t.checkGroup(command); err != nil {
			return err
		}
	}
	reasons := mapped(causes, func(cause *slimcppb.Cause) string { return reasonText(cause.GetReason()) })
	summary := answer.GetSummary()
	if summary != nil && !t.showsAll() {
		causes = summary.GetCauses()
	}
	if notes := answer.GetSinglePointsOfFailure(); notes != nil {
		causes = append(slices.Clip(causes), notes)
	}
	lines := mapped(causeLines(causes, t.showsAll()), t.replicaIDsToNames(cluster).Replace)
	if answer.GetBusy() && summary == nil {
		lines = slices.Insert(lines, 0, "no fault: recent changes are on their way to the nodes, and --wait waits for them")
	} else if answer.GetConverged() && answer.GetWaitIndex() > 0 {
		lines = slices.Insert(lines, 0, "names come and go; the nodes have all changes from before this wait")
	}
	return t.printVerdict(command, converged && !summary.GetMessagesAtRisk(), t.statusHeading(answer), lines, answer, reasons...)
}

// waitIf is the limit of await for a command with --wait.
func waitIf(wait bool) time.Duration {
	if wait {
		return defaultWait
	}
	return 0
}

// await looks until the answer is good, or once if the limit is 0. It also returns the limit
// that held, since a timeout that is given replaces this one.
func await[Answer any](
	t *tree, command *cobra.Command, limit time.Duration, action string, look func(context.Context, client) (*Answer, error), good func(*Answer) bool,
) (last *Answer, held time.Duration, err error) {
	err = t.connectServers(command, limit, action, func(ctx context.Context, servers *servers) (err error) {
		poll := func(ctx context.Context) (seen *Answer, err error) {
			err = servers.call(ctx, func(ctx context.Context, c client) (err error) {
				seen, err = look(ctx, c)
				return err
			})
			return seen, err
		}
		if held = servers.limit; limit > 0 {
			poll = waiting(poll, good)
		}
		last, err = poll(ctx)
		return err
	})
	return last, held, err
}

// waiting returns a look that looks until its answer is the one waited for or the
// context ends. Then it returns the last answer, or if none ever came the last error
// from before the end. A replica may be unavailable meanwhile: leaders change.
func waiting[Answer any](once func(context.Context) (*Answer, error), good func(*Answer) bool) func(context.Context) (*Answer, error) {
	return func(ctx context.Context) (*Answer, error) {
		var last *Answer
		var problem error
		for pause := askAgain; ; pause = min(pause*3/2, askAgainMost) {
			bounded, cancel := context.WithTimeout(ctx, attemptTimeout)
			answer, err := once(bounded)
			cancel()
			switch {
			case err == nil:
				last = answer
			case ctx.Err() == nil && !passing(err):
				return nil, err
			case ctx.Err() == nil || problem == nil:
				problem = err
			}
			switch {
			case !good(last) && sleep.For(ctx, pause):
			case last == nil:
				return nil, problem
			default:
				return last, nil
			}
		}
	}
}

// passing reports whether an error may be gone at the next attempt.
func passing(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
		return true
	}
	return false
}

// verdictWords says the worst that is so, in the words of fleetBadge in the console.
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

func (t *tree) statusHeading(answer *slimcppb.ConvergenceResponse) string {
	asides := ifAny(", %d departed", answer.GetDepartedNodes()) + ifAny(", %d with a sidecar", answer.GetHeldNodes())
	// What a lost site had stays in the totals, or they would look complete.
	heading := fmt.Sprintf("%s%s: %d of %d nodes connected%s, %d of %d links applied, %d of %d routes applied",
		verdictWords(answer), t.onlyWide(" at index %d", answer.GetIndex()),
		answer.GetConnectedNodes(), answer.GetNodes()+answer.GetDepartedNodes(), asides,
		answer.GetAppliedLinks(), answer.GetLinks()+answer.GetWaitingPairs(),
		answer.GetAppliedRoutes(), answer.GetRoutes())
	if answer.GetWaitingPairs() == 1 {
		return heading + ", 1 pair of groups waits for a node"
	}
	return heading + ifAny(", %d pairs of groups wait for a node", answer.GetWaitingPairs())
}

//go:build drills

package drills_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// This file has the property. After any faults and changes, and a bound, every pair of applications
// that should talk does, or "status --strict" fails with the cause and "explain" agrees. Once the faults
// are mended and the findings' remedies applied, all pairs talk and channels work.

const (
	namePrefix, serviceName = "org/drills/", "service"
	deadEndRemedy           = "give it a rule with prefer: nearest, and an instance in each group that joins segments"

	// departed is when a dead node has been given up: the southbound keepalive, the hold after an
	// election, and departure_grace. No verdict comes earlier, since a departure changes routes.
	departed = (15 + 10 + 10) * s
	// repaired adds a dial that fails and the turns of a move, the release of names, and the look at a group.
	repaired = departed + (10+12+30)*s
	// looked is when a group has been looked at, if nothing else happens.
	looked = 15 * s
	// redialled is the longest wait of a link that has failed for long, and its dial.
	redialled = (60 + 8) * s

	// roundTime is the least time from one round of calls to the next.
	roundTime = 4 * s
	// sessionGap spreads the sessions of a round, so that no application falls behind.
	sessionGap = 50 * time.Millisecond

	siblingRoutes = slimcppb.Reason_REASON_SIBLING_ROUTES
	pathTooLong   = slimcppb.Reason_REASON_PATH_TOO_LONG
	noPath        = slimcppb.Reason_REASON_NO_PATH
	nodeGone      = slimcppb.Reason_REASON_NODE_GONE
	disconnected  = slimcppb.Reason_REASON_NODE_DISCONNECTED
)

// call is a session that should work. Without a callee it goes to the service.
type call struct{ from, to *machine }

func (c call) name() string {
	if c.to == nil {
		return serviceName
	}
	return c.to.name
}

func (c call) String() string { return c.from.name + ">" + c.name() }

func (n *nemesis) judge() {
	bound := repaired + 10*n.sweep
	// Before the upgrade is finalized, the state cannot hold what is found inside a group.
	for n.origin != "" && !n.finalize() {
		n.mendOldest()
	}
	quiet := departed
	// No list shows such a fault, so only what it leaves behind is judged. TCP retries as seldom as a link.
	for _, hidden := range where(n.lasting, func(f fault) bool { return f.hidden }) {
		n.note("no longer: %s", hidden.name)
		hidden.mend()
		bound = repaired + 10*n.sweep + redialled
	}
	n.lasting = where(n.lasting, func(f fault) bool { return !f.hidden })
	if len(n.lasting) > 0 {
		n.expectExplained(quiet, bound+podRemoval*time.Duration(min(1, len(n.group(n.pods))-len(running(n.group(n.pods))))))
		for len(n.lasting) > 0 {
			n.mendOldest()
		}
		quiet, bound = looked, bound+redialled
	}
	// The calls leave out what does not run, so a crash would pass unseen.
	for _, m := range slices.Concat(n.replicas, n.nodes) {
		if m.Exited() || m.sidecar != nil && m.sidecar.Exited() {
			n.fail(m.name+" or its sidecar has ended by itself", nil)
		}
	}
	applied := map[string]bool{}
	remedy := func() bool {
		before := len(applied)
		for n.applyRemedies(n.expectExplained(quiet, bound), applied) {
			quiet = looked
		}
		quiet = looked
		return len(applied) > before
	}
	remedy()
	n.expectPing(remedy)
	n.expectChannels()
	n.note("all pairs talk and channels work, after %v", time.Since(n.began).Round(s))
}

// expectExplained returns the findings once two rounds in a row have shown nothing wrong. The second
// must begin after the quiet time, and the first within the bound.
func (n *nemesis) expectExplained(quiet, bound time.Duration) findings.List {
	connection, err := grpc.NewClient(n.socket(n.asked), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must.Succeed(n.t, err)
	defer connection.Close()
	start := time.Now()
	claims := newClaims(start)
	for good, tick := false, time.Tick(roundTime); ; <-tick {
		began := time.Now()
		if began.Sub(start) < quiet-2*roundTime {
			n.round(connection, claims, nil) // Calls cost processor time, and only the findings can be wrong yet.
			continue
		}
		found, excused, wrong := n.round(connection, claims, n.calls())
		switch late := time.Since(n.began) > seedTime-10*s; {
		case len(wrong) == 0 && good && began.Sub(start) >= quiet:
			n.note("judged: %d of %d calls fail with a cause %v; status has %v", len(excused), len(n.calls()), excused, found)
			return found
		case len(wrong) > 0 && began.Sub(start) > bound || late:
			n.fail(fmt.Sprintf("%v after the last change, with a bound of %v, and %v into the seed", began.Sub(start).Round(s), bound, time.Since(n.began).Round(s)), wrong)
		case len(wrong) > 0 && began.Sub(start) >= quiet:
			n.note("not yet: %d, among them %.150s", len(wrong), strings.SplitN(wrong[0], "\n", 2)[0])
		}
		good = len(wrong) == 0
	}
}

// round makes some calls once, and returns what violates the property.
func (n *nemesis) round(connection *grpc.ClientConn, claims *claims, calls []call) (found findings.List, excused, wrong []string) {
	failed := n.failing(calls)
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*s)
	defer cancel()
	operator := slimcppb.NewClusterServiceClient(connection)
	status, err := operator.Convergence(ctx, &slimcppb.ConvergenceRequest{Verbose: true})
	if err != nil {
		return nil, nil, []string{"status: " + err.Error()}
	}
	found = findings.Of(status)
	wrong, untrue := claims.check(found.With(siblingRoutes), n.siblingFaults(ctx, connection), n.cutOff(found))
	if len(untrue) > 0 {
		n.fail("a finding is false", untrue)
	}
	objections := make([]string, len(failed))
	var asking sync.WaitGroup
	for i, c := range failed {
		asking.Go(func() { objections[i] = n.objection(ctx, operator, c, found) })
	}
	asking.Wait()
	settled := status.GetConverged() || status.GetBusy()
	strictPasses := settled && (!status.GetSummary().GetMessagesAtRisk() || !found.HasPresentRisk())
	for i, c := range failed {
		switch {
		case objections[i] != "":
			wrong = append(wrong, objections[i])
		case strictPasses && !n.mayStayQuiet(c, found):
			wrong = append(wrong, fmt.Sprintf(`%v fails, and "status --strict --wait" passes with %v`, c, found))
		default:
			excused = append(excused, c.String())
		}
	}
	if len(n.lasting) == 0 && !status.GetConverged() && len(found.With(siblingRoutes))+len(n.givenUp(found)) == 0 {
		wrong = append(wrong, fmt.Sprint("not converged without a fault: ", status.GetLines()))
	}
	return found, excused, wrong
}

// objection returns what "explain" says of a failed call, or nothing if that excuses the call.
func (n *nemesis) objection(ctx context.Context, operator slimcppb.ClusterServiceClient, c call, found findings.List) string {
	// A session needs both directions. The replies of the service come from any of its instances.
	ways := []call{c, {c.to, c.from}}
	if c.to == nil {
		ways = ways[:1]
		for _, host := range where(n.nodes, func(m *machine) bool { return n.serves(m, c.from) }) {
			ways = append(ways, call{host, c.from})
		}
	}
	said := c.String() + " fails without a cause"
	for _, way := range ways {
		answer, err := operator.ExplainRoute(ctx, &slimcppb.ExplainRouteRequest{Name: namePrefix + way.name(), Group: way.from.id()})
		if err == nil && !answer.GetWorks() && n.agrees(way, answer, found) {
			return ""
		}
		said += fmt.Sprintf("\n    explain %v: works %v, %v, error %v\n      %s", way, answer.GetWorks(), answer.GetReason(), err, strings.Join(answer.GetLines(), "\n      "))
	}
	return said
}

// mayStayQuiet reports whether a failed call needs a node that has departed without paging anybody.
// It may have departed before the upgrade was finalized, or be drained. Or it has started during a fault,
// and never announced its application. Each of these excuses is a line in docs/limits.md
// or docs/faults.md.
func (n *nemesis) mayStayQuiet(c call, found findings.List) bool {
	return slices.ContainsFunc(running(n.nodes), func(m *machine) bool {
		needed := m == c.from || m == c.to || c.to == nil && n.serves(m, c.from)
		if !needed || !found.With(nodeGone).About(m.id()).Any() {
			return false
		}
		return n.unheard[m.Process] || found.With(slimcppb.Reason_REASON_NODE_DRAINED).About(m.id()).Any()
	})
}

// agrees reports whether "status" names the cause for which "explain" fails. Once all faults are
// mended, only a cause with a remedy counts.
func (n *nemesis) agrees(way call, answer *slimcppb.Explanation, found findings.List) bool {
	said := findings.InTheWay(answer)
	if said.With(siblingRoutes).AlsoIn(found).Any() || said.With(pathTooLong).Any() && found.With(pathTooLong).Any() {
		return true
	}
	// "status" names one group for each service, and the remedy is the same for the others.
	if deadEnds(said).Any() && deadEnds(found).Any() {
		return true
	}
	if len(n.lasting)+len(n.givenUp(found)) == 0 {
		return false
	}
	absent := found.With(disconnected, nodeGone, slimcppb.Reason_REASON_NODE_SILENT)
	switch reason := answer.GetReason(); reason {
	case slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED: // The names of a node go when it departs.
		return slices.ContainsFunc(n.nodes, func(m *machine) bool {
			return found.Away(m.id()) && (m == way.to || way.to == nil && n.serves(m, way.from))
		})
	case noPath: // So do the paths through a group.
		return way.to != nil && !n.reaches(way.from, way.to, where(running(n.nodes), func(m *machine) bool { return !found.Away(m.id()) })) ||
			way.to == nil && slices.ContainsFunc(running(n.nodes), func(m *machine) bool { return found.Away(m.id()) })
	case slimcppb.Reason_REASON_ROUTE_PENDING, slimcppb.Reason_REASON_LINK_PENDING: // A wait is no cause.
		return said.DueTo(absent).Any() || findings.List(answer.GetFindings()).AlsoIn(absent).Any()
	case disconnected:
		return found.Away(way.from.id()) || said.With(reason).AlsoIn(found).Any()
	default:
		return said.With(reason).AlsoIn(found).Any()
	}
}

// deadEnds returns the findings of sessions that the segments lead to an instance without a way back.
// One that a link causes is related to that link.
func deadEnds(found findings.List) findings.List {
	return found.With(noPath).About(namePrefix + serviceName).Where(func(f *slimcppb.Finding) bool { return len(f.GetRelated()) == 0 })
}

// lastWords are those of a node whose replica was killed after the response headers, or before them.
var lastWords = regexp.MustCompile(`registration handshake|failed to reconnect to control plane`)

// givenUp returns the nodes that "status" misses, and that were cut off while they registered. By
// their own word they try no more (protocol A1). Only the death of its sidecar excuses a node that has one.
func (n *nemesis) givenUp(found findings.List) []*machine {
	return where(running(n.nodes), func(m *machine) bool {
		return (m.sidecar == nil || n.lostSidecar[m.Process]) && found.Away(m.id()) && lastWords.MatchString(m.Text(process.Stdout)+m.Text(process.Stderr))
	})
}

// applyRemedies does what the findings say, and reports whether there was any. A remedy must help
// the first time.
func (n *nemesis) applyRemedies(found findings.List, applied map[string]bool) bool {
	before := len(applied)
	once := func(remedy string, cause findings.List) {
		if applied[remedy] {
			n.fail("it did not help to "+remedy, []string{cause.String()})
		}
		applied[remedy] = true
		n.note("remedy: %s, for %v", remedy, cause)
	}
	for _, m := range n.givenUp(found) {
		once("restart "+m.name, found.About(m.id()))
		n.restart(m, stopped)
	}
	if len(applied) > before {
		return true // That restart may leave its group in need of another.
	}
	if len(found.With(pathTooLong)) > 0 {
		once("link the groups directly", found.With(pathTooLong))
		for _, segment := range n.segmentNames() {
			for _, pair := range pairsOf(members(n.segments[segment])) {
				if !slices.Contains(n.segments[segment], pair) {
					n.link("add", segment, pair)
				}
			}
		}
	}
	if cause := deadEnds(found); cause.Any() {
		once(deadEndRemedy, cause)
		n.setRule(rule{nearest: true})
		for _, group := range n.groups {
			joined := where(n.segmentNames(), func(segment string) bool { return slices.Contains(members(n.segments[segment]), group) })
			if nodes := n.group(group); len(joined) > 1 && !slices.ContainsFunc(nodes, func(m *machine) bool { return n.services[m] != nil }) {
				n.startService(nodes[0])
			}
		}
	}
	for _, group := range n.groups {
		remedy := "restart the nodes of group " + group + ", lowest id first"
		if cause := found.With(siblingRoutes).In(group); cause.Any() {
			once(remedy, cause)
			n.restartGroup(group, len(n.group(group)) > 2)
		}
	}
	return len(applied) > before
}

func (n *nemesis) restartGroup(group string, drain bool) {
	for _, m := range n.group(group) {
		if drain {
			out, err := n.ask(n.asked, "node", "drain", m.id()) // A link that must stay is no reason to stop.
			n.note("%s is drained: %.100q, error %v", m.name, out, err)
		}
		n.restart(m, stopped)
		if drain {
			n.operate("node", "undrain", m.id())
		}
	}
}

// calls returns the sessions that should work, by the topology, the rule and the nodes that run.
func (n *nemesis) calls() (calls []call) {
	nodes := running(n.nodes)
	for _, from := range nodes {
		for _, to := range nodes {
			if from != to && n.reaches(from, to, nodes) {
				calls = append(calls, call{from, to})
			}
		}
		if slices.ContainsFunc(nodes, func(host *machine) bool { return n.serves(host, from) }) {
			calls = append(calls, call{from, nil})
		}
	}
	return calls
}

// reaches reports whether a segment leads from one node to another, through groups of some nodes.
func (n *nemesis) reaches(from, to *machine, through []*machine) bool {
	present := func(group string) bool {
		return slices.ContainsFunc(through, func(m *machine) bool { return m.group() == group })
	}
	for _, pairs := range n.segments {
		reached := from.group()
		for range n.groups {
			for _, pair := range pairs {
				if strings.ContainsAny(reached, pair) && present(pair[:1]) && present(pair[1:]) {
					reached += pair
				}
			}
		}
		if strings.Contains(reached, to.group()) {
			return true
		}
	}
	return false
}

// serves reports whether a node has an instance of the service that another may call.
func (n *nemesis) serves(host, caller *machine) bool {
	allows := func(groups []string, m *machine) bool { return groups == nil || slices.Contains(groups, m.group()) }
	return n.services[host] != nil && allows(n.rule.announce, host) && allows(n.rule.export, caller) && n.reaches(caller, host, running(n.nodes))
}

// failing makes calls, and returns those that miss an answer.
func (n *nemesis) failing(calls []call) []call {
	n.rounds++
	// The first messages of several sessions take the routes of the service in turn.
	sessions := func(c call) int { return map[bool]int{true: 4, false: 1}[c.to == nil] }
	for _, c := range calls {
		c.from.app.WriteLine(n.t, fmt.Sprintf("%d:%v %s %d", n.rounds, c, c.name(), sessions(c)))
		n.pause(time.Duration(sessions(c)) * sessionGap)
	}
	without := func(result func(call) string) []call {
		output := map[*machine]string{}
		for _, m := range n.nodes {
			output[m] = m.app.Text(process.Stdout)
		}
		return where(calls, func(c call) bool {
			return !strings.Contains(output[c.from], fmt.Sprintf("asked %d:%v %s", n.rounds, c, result(c)))
		})
	}
	poll(14*s, func() bool { return len(without(func(call) string { return "" })) == 0 })
	return without(func(c call) string { return fmt.Sprint(sessions(c), " ") })
}

// fail ends the seed, and keeps what an operator would look at.
func (n *nemesis) fail(why string, details []string) {
	n.t.Errorf("%s:\n  %s\n%s", why, strings.Join(details[:min(len(details), 3)], "\n  "), n.state())
	n.note("FAILED: %s", why)
	n.keepState(details)
	n.t.FailNow()
}

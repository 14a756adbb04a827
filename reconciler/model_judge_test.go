package reconciler_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/world"
)

// This file has the property of both models. After any faults and changes, and a bound, every pair
// of applications that should talk does, or "status" names the cause and "explain" agrees. Once the
// faults are mended and the findings' remedies applied, all pairs talk.

const (
	siblingRoutes = "REASON_SIBLING_ROUTES"
	nodeHung      = "REASON_NODE_HUNG"
	pathTooLong   = "REASON_PATH_TOO_LONG"
	// maxRemedies bounds the rounds of restarts. A restart is a fault too, and may cause a new finding.
	maxRemedies = 6
	judgeStep   = 5 * time.Second
)

// callerName is the application that each node has for as long as it runs.
func callerName(node *dataplane.Node) *dataplanepb.Name {
	return world.Name("caller-" + node.Group() + "-" + strings.TrimPrefix(node.ID(), node.Group()+"/"))
}

// judge checks the property, first with the faults that last and then without them.
func (m *model) judge(deadline time.Duration) {
	m.note("the last event")
	m.finalize() // Before that, the state cannot hold what is found inside a group.
	if len(m.mends) > 0 {
		pass(repairDeadline())
		m.expectExplained(deadline-repairDeadline(), nil)
		for m.mendOne() {
		}
		deadline += time.Minute // A link that has failed for long is dialled once a minute.
	}
	for range maxRemedies {
		pass(repairDeadline())
		m.expectExplained(deadline-repairDeadline(), []string{siblingRoutes, pathTooLong})
		if !m.applyRemedies(deadline - repairDeadline()) {
			return
		}
	}
	m.t.Fatalf("after %d rounds of remedies: %v", maxRemedies, m.findings("")[siblingRoutes])
}

// expectExplained fails unless, within some time, each session works or has a cause. If causes are
// given, no other counts.
func (m *model) expectExplained(within time.Duration, causes []string) {
	for end := time.Now().Add(within); ; pass(judgeStep) {
		synctest.Wait()
		if len(m.wedged()) > 0 {
			causes = nil
		}
		failures := m.unexplained(causes)
		if len(failures) == 0 {
			return
		}
		if !time.Now().Before(end) {
			m.t.Fatalf("%d sessions fail without a cause:\n  %s\nstatus: %v", len(failures), strings.Join(failures[:min(len(failures), 4)], "\n  "), m.findings(""))
		}
	}
}

// applyRemedies waits until all messages arrive or a group has a finding, and restarts such groups.
// It reports whether there was one.
func (m *model) applyRemedies(within time.Duration) (applied bool) {
	for end := time.Now().Add(within); ; pass(judgeStep) {
		synctest.Wait()
		for g := range modelGroups {
			if group := fmt.Sprint("g", g+1); len(m.findings(group)[siblingRoutes]) > 0 {
				m.restartGroup(group)
				applied = true
			}
		}
		for link := range m.w.View().Links() {
			if link.Live() && link.HungAt > 0 && len(m.findings(link.SourceGroup)[nodeHung]) > 0 {
				m.restartAll(m.runningIn(link.SourceGroup))
				applied = true
			}
		}
		if wedged := m.wedged(); len(wedged) > 0 {
			m.restartAll(wedged)
			applied = true
		}
		defects := m.w.DeliveryDefects()
		if applied || len(defects) == 0 {
			return applied
		}
		if !time.Now().Before(end) {
			m.t.Fatalf("without a finding:\n  %s", strings.Join(defects, "\n  "))
		}
	}
}

// restartGroup is the remedy for wrong routes between siblings. The finding must be true.
func (m *model) restartGroup(group string) {
	if !siblingsDisagree(m.runningIn(group)) {
		m.t.Fatalf("a false finding: %v", m.findings(group)[siblingRoutes])
	}
	m.restartAll(m.runningIn(group))
}

// wedged returns the nodes that hang in a dial without a bound, and so have not noticed the end of
// their stream. "status" names them as not connected, and the remedy is a restart.
func (m *model) wedged() []*member {
	return slices.DeleteFunc(slices.Clone(m.members), func(member *member) bool {
		node, known := m.w.View().Node(member.node.ID())
		return member.node.Phase() != dataplane.Registered || known && node.Connected()
	})
}

func (m *model) runningIn(group string) []*member {
	return slices.DeleteFunc(slices.Clone(m.members), func(member *member) bool { return !member.running || member.node.Group() != group })
}

// restartAll restarts nodes one after the other, lowest id first.
func (m *model) restartAll(members []*member) {
	for _, member := range members {
		m.restartNode(member, 0)
		pass(judgeStep)
	}
}

// siblingsDisagree reports whether a node's routes to its siblings are not what these offer.
func siblingsDisagree(members []*member) bool {
	routes, offers := map[[3]string]bool{}, map[[3]string]bool{}
	for _, member := range members {
		id := member.node.ID()
		for _, entry := range member.node.Table() {
			name := dataplane.FormatName(entry.Name)
			for _, over := range entry.Connections {
				if over.Type == controllerpb.ConnectionType_CONNECTION_TYPE_PEER {
					routes[[3]string{id, member.node.Group() + "/" + over.Peer, name}] = true
					continue
				}
				for _, sibling := range members {
					if sibling != member {
						offers[[3]string{sibling.node.ID(), id, name}] = true
					}
				}
			}
		}
	}
	return !maps.Equal(routes, offers)
}

// findings returns the messages of "status" about a group, or about all, by their reason.
func (m *model) findings(group string) map[string][]string {
	status, err := operatorOf(m.w).Convergence(callContext(m.t), &slimcppb.ConvergenceRequest{Group: group})
	if err != nil {
		m.t.Fatal(err)
	}
	found := map[string][]string{}
	for _, cause := range status.GetCauses() {
		found[cause.GetReason().String()] = append(found[cause.GetReason().String()], cause.GetMessages()...)
	}
	return found
}

// question is a name as "explain route" takes it, and the node that asks.
type question struct{ name, node string }

// unexplained returns the sessions that fail although no finding explains them.
func (m *model) unexplained(causes []string) (failures []string) {
	reaches, findings := m.w.Reaches(), m.findings("")
	running := slices.DeleteFunc(slices.Clone(m.members), isStopped)
	answers := map[question]*slimcppb.Explanation{}
	check := func(session string, questions ...question) {
		var said []string
		for _, q := range questions {
			if answers[q] == nil {
				answers[q] = explainRoute(m.t, m.w, q.name, q.node)
			}
			if !answers[q].GetWorks() && agrees(answers[q], findings, causes) {
				return
			}
			said = append(said, fmt.Sprintf("explain from %s: works %v, %v: %q", q.node, answers[q].GetWorks(), answers[q].GetReason(), answers[q].GetLines()))
		}
		failures = append(failures, session+"\n    "+strings.Join(said, "\n    ")+"\n    routes: "+routesOf(running, questions[0].name))
	}
	way := func(from, to *dataplane.Node) question {
		return question{world.Key(callerName(to)).String(), from.ID()}
	}
	service := dataplane.NewName("org", "ns", "service", ^uint64(0), ^uint64(0))
	for _, caller := range running {
		from := caller.node
		for _, other := range running {
			// Each session needs both directions, so each direction must have a cause of its own.
			if share := m.w.Network.Share(from.ID(), callerName(other.node)); share < 1 && reaches(from.Group(), other.node.Group()) {
				check(fmt.Sprintf("%.0f %% from %s to %s", 100*share, from.ID(), other.node.ID()), way(from, other.node), way(other.node, from))
			}
		}
		if !slices.ContainsFunc(running, func(host *member) bool { return m.serves(host, from.Group(), reaches) }) {
			continue
		}
		there := question{"org/ns/service", from.ID()}
		share, servers := m.w.Network.Serve(from.ID(), service)
		if share < 1 {
			check(fmt.Sprintf("%.0f %% from %s to the service", 100*share, from.ID()), there)
		}
		for _, id := range servers {
			if !reaches(m.w.Network.Node(id).Group(), from.Group()) {
				check(fmt.Sprintf("the service at %s has no way back to %s", id, from.ID()), there)
			}
		}
	}
	return failures
}

// routesOf says where each node sends the messages for the names that begin with a text.
func routesOf(members []*member, prefix string) (text string) {
	for _, member := range members {
		text += member.node.ID() + ":"
		for _, entry := range member.node.Table() {
			if name := dataplane.FormatName(entry.Name); strings.HasPrefix(name, prefix) {
				for _, over := range entry.Connections {
					text += fmt.Sprintf(" %.4s>%s(%s)", name[strings.LastIndex(name, "/")+1:], strings.ToLower(strings.TrimPrefix(over.Type.String(), "CONNECTION_TYPE_")), over.Peer)
				}
			}
		}
		text += "; "
	}
	return text
}

// serves reports whether a node has an instance of the service that a group may call.
func (m *model) serves(host *member, group string, reaches func(from, to string) bool) bool {
	allows := func(list *slimcppb.GroupList, group string) bool {
		return list == nil || slices.Contains(list.GetGroups(), group)
	}
	own := host.node.Group()
	return slices.ContainsFunc(slices.Collect(maps.Keys(host.names)), func(text string) bool { return strings.HasPrefix(text, instancePrefix) }) &&
		reaches(group, own) && allows(m.rule.GetAnnounce(), own) && allows(m.rule.GetExport(), group)
}

// agrees reports whether "status" has the reason for which "explain" fails. The names and paths of a
// node that is away are gone, and "status" names the node.
func agrees(explanation *slimcppb.Explanation, findings map[string][]string, causes []string) bool {
	// An explanation has only the first of its reasons, but the text of each finding on the way.
	if slices.ContainsFunc(findings[siblingRoutes], func(text string) bool { return slices.Contains(explanation.GetLines(), text) }) {
		return true
	}
	reason := explanation.GetReason().String()
	if slices.ContainsFunc(explanation.GetLines(), func(line string) bool { return strings.Contains(line, "a message passes 6 at most") }) && len(findings[pathTooLong]) > 0 {
		return true
	}
	if reason == "REASON_LINK_PENDING" && len(findings[nodeHung]) > 0 {
		return true // The link waits for the remedy of that finding.
	}
	if causes != nil && !slices.Contains(causes, reason) {
		return false
	}
	away := len(findings["REASON_NODE_GONE"])+len(findings["REASON_NODE_DISCONNECTED"]) > 0
	return len(findings[reason]) > 0 || away && slices.Contains([]string{"REASON_NAME_NOT_ANNOUNCED", "REASON_NO_PATH", "REASON_GROUP_DISCONNECTED", "REASON_NODE_DISCONNECTED"}, reason)
}

package scenarios_test

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// This file has the property of both models. After any faults and changes, and a bound, every pair
// of applications that should talk does, or "status" names the cause with messages at risk, and "explain"
// agrees. Once the faults are mended and the findings' remedies applied, all pairs talk.

const (
	siblingRoutes = slimcppb.Reason_REASON_SIBLING_ROUTES
	nodeHung      = slimcppb.Reason_REASON_NODE_HUNG
	nodeSilent    = slimcppb.Reason_REASON_NODE_SILENT
	pathTooLong   = slimcppb.Reason_REASON_PATH_TOO_LONG
	noPath        = slimcppb.Reason_REASON_NO_PATH
	// maxRemedies bounds the rounds of remedies. A restart is a fault too, and may cause a new finding.
	maxRemedies = 8
	judgeStep   = 5 * time.Second
	serviceName = "org/ns/service"
)

// callerName is the application that each node has for as long as it runs.
func callerName(node *simulator.Node) *dataplanepb.Name {
	return world.Name("caller-" + node.Group() + "-" + strings.TrimPrefix(node.ID(), node.Group()+"/"))
}

// judge checks the property, first with the faults that last and then without them.
func (m *model) judge(deadline time.Duration) {
	m.endClients(0)
	m.note("the last event")
	m.judging = true
	defer func() { m.judging = false }()
	m.finalize() // Before that, the state cannot hold what is found inside a group.
	if len(m.mends) > 0 {
		m.awaitRepair()
		m.expectExplained(deadline-repairDeadline(), nil)
		for m.mendOne() {
		}
		deadline += time.Minute // A link that has failed for long is dialled once a minute.
	}
	for range maxRemedies {
		m.awaitRepair()
		m.expectExplained(deadline-repairDeadline(), []slimcppb.Reason{siblingRoutes, pathTooLong, noPath})
		if !m.applyRemedies(deadline - repairDeadline()) {
			m.expectExplained(0, []slimcppb.Reason{})
			m.siblings.forget()
			return
		}
	}
	m.t.Fatalf("after %d rounds of remedies: %v", maxRemedies, m.findings())
}

// awaitRepair lets the repairDeadline pass. The end of a hold-down moves routes like any other event, so if one is
// due just before the deadline, the wait lasts until releaseTime after it. It sends nothing to the control plane.
func (m *model) awaitRepair() {
	wait := repairDeadline()
	for _, member := range m.members {
		node, known := m.w.View().Node(member.node.ID())
		if !known || !node.IsHeldDown() || node.Drained() {
			continue
		}
		if left := time.Until(node.Aside.HeldUntil); left <= repairDeadline() {
			wait = max(wait, left+releaseTime)
		}
	}
	m.pass(wait)
}

// expectExplained fails unless, within some time, each session works or has a cause. Unless causes
// is nil, no other counts.
func (m *model) expectExplained(within time.Duration, causes []slimcppb.Reason) {
	for end := time.Now().Add(within); ; m.pass(judgeStep) {
		synctest.Wait()
		allowed := causes
		if len(m.findings().With(nodeHung))+len(m.unnoticed())+len(m.wedged()) > 0 {
			allowed = nil // These faults last until their remedy, and the next round is strict again.
		}
		last := !time.Now().Before(end)
		failures := m.unexplained(allowed, last)
		if len(failures) == 0 {
			m.expectCurrent()
			return
		}
		if last {
			m.t.Fatalf("%d sessions and their explanations disagree:\n  %s\nstatus: %v", len(failures), strings.Join(failures[:min(len(failures), 4)], "\n  "), m.findings())
		}
	}
}

// applyRemedies waits until all messages arrive or a finding has a remedy, and applies that. It
// reports whether there was one.
func (m *model) applyRemedies(within time.Duration) bool {
	for end := time.Now().Add(within); ; m.pass(judgeStep) {
		synctest.Wait()
		if m.forgetDead() || m.restartFaulty() || m.findings().With(noPath).Any() && m.preferNearest() {
			return true
		}
		defects := m.w.DeliveryDefects()
		if len(defects) == 0 {
			// This remedy comes last, since it would hide what else is wrong with the topology.
			found := m.findings().With(pathTooLong)
			return len(found) > 0 && (m.meshed && found[:1].About(serviceName).Any() && m.preferNearest() || m.linkAll())
		}
		if !time.Now().Before(end) {
			routes := routesOf(slices.DeleteFunc(slices.Clone(m.members), isStopped), nameInText.FindString(defects[0]))
			m.t.Fatalf("without a finding:\n  %s\nroutes: %s\nstatus: %v", strings.Join(defects, "\n  "), routes, m.findings())
		}
	}
}

// restartFaulty is the remedy for wrong routes between siblings, and for nodes that hang.
func (m *model) restartFaulty() bool {
	before := len(m.story)
	for g := range modelGroups {
		group := fmt.Sprint("g", g+1)
		if record, _ := m.w.View().Group(group); m.findings().With(siblingRoutes).In(group).Any() {
			m.restartAll(m.runningIn(group), record.Nodes > 2)
		}
	}
	for link := range m.w.View().Links() {
		if !link.Gone && link.HungAt > 0 && m.findings().With(nodeHung).In(link.SourceGroup).Any() {
			m.restartAll(m.runningIn(link.SourceGroup), false)
		}
	}
	wedged := m.wedged()
	for _, member := range wedged {
		id, found := member.node.ID(), m.findings()
		if err := member.node.GaveUp(); err != nil && !member.cut {
			m.t.Fatalf("%s has given up, and no fault has cut its stream: %v", id, err)
		}
		if !found.With(nodeSilent).About(id).Any() && !found.Away(id) && !m.isStranger(member.node) {
			m.t.Fatalf("status does not name %s, which needs a restart: %v", id, found)
		}
	}
	m.restartAll(wedged, false)
	return len(m.story) > before
}

// preferNearest is the remedy for a service in several segments: a rule, and an instance in each
// group that joins segments. In the models' topologies no others than g1 to g3 do.
func (m *model) preferNearest() bool {
	m.rule = &slimcppb.NameRule{Match: serviceName, Nearest: true}
	m.note("rules %v", m.rule)
	m.w.SetRules(m.rule)
	for _, group := range []string{"g1", "g2", "g3"} {
		if running := m.runningIn(group); len(running) > 0 {
			m.setRemedied(running[0], true)
		}
	}
	return true
}

// setRemedied starts or ends the instance of that remedy. It is not among the names that steps draw from.
func (m *model) setRemedied(member *member, on bool) {
	if member.remedied == on {
		return
	}
	member.remedied = on
	m.remark("the remedy's instance at %s runs: %v", member.node.ID(), on)
	if name := modelName(instancePrefix + member.node.ID() + "-remedy"); on {
		member.node.Announce(name)
	} else {
		member.node.Withdraw(name)
	}
}

// unnoticed returns the held nodes that have died unnoticed. Either a link of theirs leads to
// a node that is cut off too, or they have none and no sibling has dropped its connection. They stay
// for their hold.
func (m *model) unnoticed() []*member {
	view := m.w.View()
	return slices.DeleteFunc(slices.Clone(m.members), func(dead *member) bool {
		node, known := view.Node(dead.node.ID())
		if dead.running || !known || !node.HasSidecar() || node.Connected() || node.State != fsm.NodePresent {
			return true
		}
		links := slices.DeleteFunc(slices.Collect(view.LinksOf(node.ID)), func(link *fsm.Link) bool { return !link.Live() })
		if len(links) > 0 {
			return !slices.ContainsFunc(links, func(link *fsm.Link) bool {
				peer, known := view.Node(link.PeerOf(node.ID))
				return link.Status == fsm.LinkApplied && known && !peer.Connected()
			})
		}
		return slices.ContainsFunc(m.members, func(other *member) bool {
			lists := slices.ContainsFunc(other.node.Connections(), func(c simulator.Connection) bool {
				return c.Type == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && c.Peer == node.LocalID
			})
			return other.running && other.node.Group() == node.Group && !lists
		})
	})
}

// forgetDead is the remedy for such nodes.
func (m *model) forgetDead() bool {
	dead := m.unnoticed()
	for _, member := range dead {
		id := member.node.ID()
		if !m.findings().Away(id) {
			m.t.Fatalf("status does not name %s: %v", id, m.findings())
		}
		m.note("forget %s", id)
		m.w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_ForgetNode{ForgetNode: &slimcppb.ForgetNode{NodeId: id}}})
	}
	return len(dead) > 0
}

// linkAll is the remedy for a path that is too long.
func (m *model) linkAll() bool {
	m.note("topology mesh")
	m.meshed = true
	m.w.SetTopology(world.Segment("mesh", "*~*"))
	return true
}

// wedged returns the nodes that have given up, or hang in a dial without a bound. "status" names them
// as silent or not connected, and the remedy is a restart.
func (m *model) wedged() []*member {
	return slices.DeleteFunc(slices.Clone(m.members), func(member *member) bool {
		node, known := m.w.View().Node(member.node.ID())
		if member.running && known && node.Connected() && node.Silent { // A new leader does not know the dial in which it hangs.
			asked := time.Now()
			answers := m.w.Push(node.ID, &controllerpb.ConfigurationCommand{}).Err == nil
			if answers && time.Since(asked) > 0 { // Its dial has ended only now, so the bound begins now.
				m.pass(repairDeadline())
			}
			return answers
		}
		return member.node.GaveUp() == nil && member.node.Phase() != simulator.Registered || known && node.Connected() ||
			m.w.HasSidecar(member.node) && m.w.SidecarStatus(member.node).NodeConnected
	})
}

func (m *model) runningIn(group string) []*member {
	return slices.DeleteFunc(slices.Clone(m.members), func(member *member) bool { return !member.running || member.node.Group() != group })
}

// restartAll restarts nodes one after the other, lowest id first.
func (m *model) restartAll(members []*member, drain bool) {
	for _, member := range members {
		if drain && m.setDrained(member, true) {
			m.pass(judgeStep)
		}
		m.restartNode(member, 0)
		if drain {
			m.setDrained(member, false)
		}
		m.pass(judgeStep)
	}
}

func (m *model) findings() findings.List { return findings.Of(m.status()) }

func (m *model) status() *slimcppb.ConvergenceResponse {
	status, err := operatorOf(m.w).Convergence(callContext(m.t), &slimcppb.ConvergenceRequest{Verbose: true})
	if err != nil {
		m.t.Fatal(err)
	}
	return status
}

// session is one direction between two applications. A reply is a session of its own here, so each
// direction needs a cause of its own.
type session struct {
	from *simulator.Node
	name string    // as "explain route" takes it
	to   []*member // the nodes that have the name
	lost string    // what goes wrong; empty if nothing does
}

// sessions returns what the applications that should talk experience.
func (m *model) sessions() (all []session) {
	reaches, running := m.w.Reaches(), slices.DeleteFunc(slices.Clone(m.members), isStopped)
	loss := func(share float64) string {
		if share > 1-1e-9 {
			return ""
		}
		return fmt.Sprintf("%.0f %% arrive", 100*share)
	}
	for _, caller := range running {
		from := caller.node
		if m.isStranger(from) {
			continue // "explain" cannot be asked about it.
		}
		for _, other := range running {
			if name := callerName(other.node); reaches(from.Group(), other.node.Group()) {
				all = append(all, session{from, world.Key(name).String(), []*member{other}, loss(m.w.Network.Share(from.ID(), name))})
			}
		}
		hosts := slices.DeleteFunc(slices.Clone(running), func(host *member) bool { return !m.serves(host, from.Group(), reaches) })
		share, servers := m.w.Network.Serve(from.ID(), simulator.NewName("org", "ns", "service", ^uint64(0), ^uint64(0)))
		lost := loss(share)
		for _, id := range servers {
			if !reaches(m.w.Network.Node(id).Group(), from.Group()) {
				lost = "there is no way back from " + id
			}
		}
		if len(hosts) > 0 {
			all = append(all, session{from, serviceName, hosts, lost})
		}
	}
	return all
}

// unexplained returns the sessions that fail although "explain" says that they work, and those for
// which it fails with a reason that "status" does not bear out. Unless all are wanted, it stops at the
// first. Lost sessions come first, which saves most of the time while a fault lasts.
func (m *model) unexplained(causes []slimcppb.Reason, all bool) (failures []string) {
	status := m.status()
	found := findings.Of(status)
	pages := status.GetSummary().GetMessagesAtRisk() && found.HasPresentRisk()
	m.siblings.sample(m.w.View(), m.members)
	for _, s := range slices.SortedStableFunc(slices.Values(m.sessions()), func(a, b session) int { return strings.Compare(b.lost, a.lost) }) {
		answer := m.explain(s)
		counts := causes == nil || slices.Contains(causes, answer.GetReason())
		explained := !answer.GetWorks() && m.agrees(s, answer, found)
		switch {
		case s.lost == "" && (answer.GetWorks() || explained):
			continue
		case !explained || !counts:
		case pages || m.mayStayQuiet(s, found):
			continue
		default:
			s.lost += `, and "status" has no message at risk`
		}
		failures = append(failures, fmt.Sprintf("from %s to %s: %s\n    explain: works %v, %v: %q\n    routes: %s", s.from.ID(), s.name, cmp.Or(s.lost, "all arrive"),
			answer.GetWorks(), answer.GetReason(), answer.GetLines(), routesOf(slices.DeleteFunc(slices.Clone(m.members), isStopped), s.name)))
		if !all {
			break
		}
	}
	return failures
}

// explain asks about a session once in each state, since most rounds of a judgement see the same.
func (m *model) explain(s session) *slimcppb.Explanation {
	if index := m.w.View().Index(); index != m.explainedAt {
		m.explainedAt, m.explained = index, map[[2]string]*slimcppb.Explanation{}
	}
	key := [2]string{s.name, s.from.ID()}
	if m.explained[key] == nil {
		m.explained[key] = explainRoute(m.t, m.w, s.name, s.from.ID())
	}
	return m.explained[key]
}

// routesOf says where each node sends the messages for the names that begin with a text.
func routesOf(members []*member, prefix string) (text string) {
	for _, member := range members {
		text += member.node.ID() + ":"
		for _, entry := range member.node.Table() {
			if name := simulator.FormatName(entry.Name); strings.HasPrefix(name, prefix) {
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
	drawn := slices.ContainsFunc(slices.Collect(maps.Keys(host.names)), func(text string) bool { return strings.HasPrefix(text, instancePrefix) })
	return (drawn || host.remedied) && reaches(group, own) && allows(m.rule.GetAnnounce(), own) && allows(m.rule.GetExport(), group)
}

// isStranger reports whether a node was cut off, gave up or hung before the log had its registration. Nothing can
// name such a node.
func (m *model) isStranger(node *simulator.Node) bool {
	_, known := m.w.View().Node(node.ID())
	return !known && slices.ContainsFunc(m.members, func(member *member) bool {
		return member.node == node && (member.isolated || member.hangsUnregistered || node.GaveUp() != nil)
	})
}

var nameInText = regexp.MustCompile(`org/\S+`)

// mayStayQuiet reports whether a lost session needs a node whose absence pages nobody. Each of these
// excuses is a line in docs/limits.md or docs/faults.md.
func (m *model) mayStayQuiet(s session, status findings.List) bool {
	view := m.w.View()
	return slices.ContainsFunc(m.members, func(member *member) bool {
		if member.node != s.from && !slices.Contains(s.to, member) {
			_, known := view.Group(member.node.Group()) // The way may lead through a group that has never registered.
			return member.running && !known && m.explain(s).GetReason() == noPath
		}
		node, known := view.Node(member.node.ID())
		if !known || node.State != fsm.NodeDeparted {
			return m.isStranger(member.node)
		}
		return m.looksLikeAScaleDown(member, node, status)
	})
}

// agrees reports whether "status" has the reason for which "explain" fails, and has it of something
// that this session depends on.
func (m *model) agrees(s session, answer *slimcppb.Explanation, status findings.List) bool {
	said := findings.InTheWay(answer).With(answer.GetReason())
	hostIsAway := slices.ContainsFunc(s.to, func(host *member) bool {
		return status.Away(host.node.ID()) || status.With(nodeSilent).About(host.node.ID()).Any() || m.isStranger(host.node)
	})
	switch answer.GetReason() {
	case slimcppb.Reason_REASON_NODE_DISCONNECTED:
		return slices.ContainsFunc(said, func(f *slimcppb.Finding) bool { return status.Away(f.GetSubject().GetName()) })
	case slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, slimcppb.Reason_REASON_NAME_REFUSED, slimcppb.Reason_REASON_NAME_NOT_EXPORTED:
		return hostIsAway // The names of a node that is away are gone, and a silent one reports none.
	case noPath:
		// So are the paths through a group whose nodes have all departed, or were never heard of.
		groupIsGone := slices.ContainsFunc(m.members, func(other *member) bool {
			_, known := m.w.View().Group(other.node.Group())
			return other.running && (!known || status.With(slimcppb.Reason_REASON_GROUP_DISCONNECTED).About(other.node.Group()).Any())
		})
		noWay := slices.ContainsFunc(said, func(f *slimcppb.Finding) bool {
			return f.GetSubject().GetKind() == slimcppb.SubjectKind_SUBJECT_KIND_GROUP
		})
		blocked := said.DueTo(status.With(slimcppb.Reason_REASON_LINK_FAILED)).Any()
		deadEnd := s.name == serviceName && status.With(noPath).About(serviceName).Any()
		lacksTransit := noWay && groupIsGone
		return hostIsAway || blocked || deadEnd || lacksTransit
	case siblingRoutes:
		return slices.ContainsFunc(said.AlsoIn(status), func(f *slimcppb.Finding) bool {
			// The list of a silent node is not known, so a sibling's finding may be about its routes, or outdated.
			return s.lost == "" || status.With(nodeSilent).In(f.GetGroups()...).Any() || m.siblings.misroutes(f.GetSubject().GetName(), s.name)
		})
	case pathTooLong: // "status" names only one way to each name.
		return status.With(pathTooLong).In(said[0].GetGroups()...).Any()
	}
	return said.AlsoIn(status).Any()
}

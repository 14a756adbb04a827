package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// sayRule names the rule that counts for a name, and the announcers that it refuses.
func (t *tracer) sayRule(wanted Pattern) {
	rule, ok := t.view.RuleOf(wanted.Name)
	if !ok {
		if len(t.view.Fleet().GetNames().GetRules()) > 0 {
			t.say("no rule matches %v: every group may announce it", wanted)
		}
		return
	}
	text := fmt.Sprintf("rule %s: %s may announce it, and it is exported to %s", rule.Match, ruleGroups(rule.Announce), ruleGroups(rule.Export))
	if rule.Nearest {
		text += "; a group uses the nearest instances"
	}
	if !rule.Enforced {
		text += "; the rules are only reported, and change no route"
	}
	t.say("%s", text)
	var refusals Findings
	for record := range t.view.Instances(wanted.Name) {
		for _, announcer := range record.Announcers {
			if refusal, ok := t.view.RefusalOf(record.Name, announcer); ok && wanted.matches(record.Name) {
				refusals.add(refused(refusal))
			}
		}
	}
	for _, f := range atMost(refusals, maxTraceFindings) {
		t.mention(f)
	}
	if more := len(refusals) - maxTraceFindings; more > 0 {
		t.detail("and %d more", more)
	}
}

func ruleGroups(list []string) string {
	switch {
	case len(list) == 0:
		return "no group"
	case list[0] == "*":
		return "every group"
	}
	return groupsText(list)
}

// withheld says why a group has no route to a name that it does not announce, and returns that as a finding.
func (t *tracer) withheld(record *fsm.NameRecord, group string) *Finding {
	groups := t.view.ClassOf(record).Groups()
	if refusal, ok := t.view.FirstRefusal(record); ok && len(groups) == 0 {
		return refused(refusal)
	}
	rule, _ := t.view.RuleOf(record.Name)
	forest := t.view.Forest(groups)
	connected := len(forest.Hops(group)) > 0
	f := found(slimcppb.Reason_REASON_NO_PATH, ofName(record.Name), "group %s has no route to %v", group, record.Name).in(append([]string{group}, groups...)...)
	switch lost := t.lostRoute(record, group); {
	case rule.Enforced && !exports(rule.Export, group):
		f.Reason = slimcppb.Reason_REASON_NAME_NOT_EXPORTED
		f.Cause += fmt.Sprintf(": rule %s does not export it there", rule.Match)
	case connected && t.cutOff(group, groups):
		f.Cause += fmt.Sprintf(" in %s: the way leads over a link that cannot be used", groupsText(groups))
		f.dueTo(t.blockedOn(forest.Path(group, groups[0]))...).withRemedy("fix that link")
	case lost != nil:
		f = lost
	case connected && rule.Enforced && rule.Nearest:
		f.Reason = slimcppb.Reason_REASON_NAME_NOT_EXPORTED
		f.Cause += fmt.Sprintf(" in %s: another instance is nearer", groupsText(groups))
	default:
		t.explainName(record, group)
		if len(groups) > 0 && !connected { // No way leads to that group, whatever the name.
			f.Subject, f.Cause = ofGroup(groups[0]), t.isolation(group, groups[0])
			t.blameMissing(f, group, groups[0])
		}
		return f
	}
	t.tell(f)
	return f
}

// failWithheld records why a group has a route to no instance. A refusal is the cause only if all are refused.
func (t *tracer) failWithheld(withheld Findings) {
	for _, reason := range []slimcppb.Reason{slimcppb.Reason_REASON_NAME_NOT_EXPORTED, slimcppb.Reason_REASON_NO_PATH, slimcppb.Reason_REASON_NAME_REFUSED} {
		if same := withheld.Where(func(f *Finding) bool { return f.Reason == reason }); len(same) > 0 {
			for _, f := range atMost(same, maxInstances) {
				t.failHubsOf(f)
				t.record(f, Loss)
				t.passBlocked(f.Related)
			}
			return
		}
	}
}

// passBlocked adds why the links among some subjects cannot be used.
func (t *tracer) passBlocked(subjects []Subject) {
	for _, pair := range subjects {
		if pair.Kind != slimcppb.SubjectKind_SUBJECT_KIND_LINK {
			continue
		}
		if link, linked := t.view.LinkBetween(pair.Name, pair.Peer); linked {
			t.passLink(link)
		} else {
			t.passUnlinked(pair.Name, pair.Peer)
		}
	}
}

// explainNoRoute says why a group has no route to a name in a goal that its segments reach. That is
// harmless, unless a channel's messages then go only one way.
func (t *tracer) explainNoRoute(record *fsm.NameRecord, group, goal string) {
	rule, ok := t.view.RuleOf(record.Name)
	if !ok || !rule.Enforced || exports(rule.Export, group) {
		t.say("group %s has no route to %v in group %s: a rule keeps it away, or messages would circle", group, record.Name, goal)
		return
	}
	t.say("group %s has no route to %v in group %s: rule %s does not export it there", group, record.Name, goal, rule.Match)
	if exports(rule.Export, goal) && slices.Contains(t.view.ClassOf(record).Groups(), group) {
		t.fail(found(slimcppb.Reason_REASON_NAME_NOT_EXPORTED, ofName(record.Name),
			"group %s still gets the messages of group %s, because the rule lets it announce the name", group, goal).in(group, goal))
	}
}

// explainUnannounced says who had a name last, and what may keep it out.
func (t *tracer) explainUnannounced(wanted Pattern) {
	t.fail(found(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, wanted.subject(), "nobody announces %v", wanted))
	if hint := NameHint(t.view, wanted.String()); !t.sayLastAnnouncers(wanted) && hint != "" {
		t.say("the name is not found%s", hint)
	}
	for node := range t.view.Nodes() {
		if slices.Contains(node.LastNames.Services, fsm.ServiceOf(wanted.Name)) && !t.isSpare(node.Group) {
			t.failHub(node.Group)
		}
		for _, lost := range t.lostServices(node) {
			if lost.Subject == ofService(fsm.ServiceOf(wanted.Name)) {
				t.record(lost, lost.Impact)
			}
		}
	}
	limits := t.limits(fsm.LimitGroups, fsm.LimitSessionsPerGroup, fsm.LimitNamesPerGroup, fsm.LimitNamesPerNode, fsm.LimitMemory)
	t.mentionSome(limits, "more limits that are reached")
	t.mentionSome(t.duplicates(), "more ids that two processes use")
}

// sayLastAnnouncers says who announced a name that is gone, and reports whether that is known.
func (t *tracer) sayLastAnnouncers(wanted Pattern) bool {
	said := map[string]bool{}
	for node := range t.view.Nodes() {
		if len(said) < maxNamed && slices.Contains(node.LastNames.Services, fsm.ServiceOf(wanted.Name)) {
			said[node.ID] = true
			t.say("node %s announced it last, and has been down since %s", node.ID, t.at(node.LastSession.At))
		}
	}
	for tombstone := range t.view.Tombstones() {
		if id := tombstone.Announcer.NodeID; wanted.matches(tombstone.Name) && len(said) < maxNamed && !said[id] {
			said[id] = true
			t.say("node %s no longer announces %v since %s", id, tombstone.Name, t.at(tombstone.RemovedAt))
		}
	}
	return len(said) > 0
}

// explainService follows the first messages of the sessions that a group opens. It says which groups serve
// them, if a rule or several instances make that a question.
func (t *tracer) explainService(wanted Pattern, group string) {
	w := t.walkService(wanted.Name)
	if _, ruled := t.view.RuleOf(wanted.Name); !ruled && len(w.classes) < 2 || t.isChannel(wanted.Name) {
		t.risk(t.unheardInstance(w, group))
		return
	}
	if w.root != "" {
		t.say("the instances of %v share one tree, from group %s: with a tree each, messages would circle", wanted, w.root)
	}
	way := w.follow("", group)
	if w.circles {
		t.fail(found(slimcppb.Reason_REASON_NO_PATH, wanted.subject(), "first messages of sessions from group %s can go round in a circle between the instances", group).
			in(group).withRemedy(`they share one tree after "slim-cp cluster finalize-upgrade"`))
		return
	}
	if servers := w.servers(group); len(servers) > 0 {
		t.say("sessions from group %s are served by %s", group, groupsText(servers))
	}
	if f := cmp.Or(t.deadEnd(w, wanted.Name, group), t.longSession(w, way)); f != nil {
		t.failHubsOf(f)
		t.fail(f)
		t.passBlocked(f.Related)
		return
	}
	t.risk(t.unheardInstance(w, group))
}

// unheardInstance finds that a group's sessions come to a node without a stream. If its instance has ended,
// nobody learns of that, and the others get none of these sessions. An only instance counts if its node
// is held, which can last for a day.
func (t *tracer) unheardInstance(w *serviceWalk, group string) *Finding {
	for _, server := range w.servers(group) {
		for _, record := range w.hosts[server] {
			for _, announcer := range record.Announcers {
				node, ok := t.view.Node(announcer.NodeID)
				if !ok || node.Group != server || node.Connected() {
					continue
				}
				if len(w.classes) > 1 || node.HasSidecar() {
					return unheard(node, "nothing shows whether its instance still runs").
						withDetail("if it does not, the sessions that come there are lost")
				}
			}
		}
	}
	return nil
}

// explainReplies follows the answers of the instances that serve a group to a caller there.
func (t *tracer) explainReplies(wanted, caller Pattern, from string) {
	isThere := func(a fsm.Announcer) bool { return a.Group == from || a.NodeID == from }
	// The first instance in the group, or on the node that was named, stands for all.
	for record := range t.view.Instances(caller.Name) {
		if !caller.matches(record.Name) || !slices.ContainsFunc(record.Announcers, isThere) {
			continue
		}
		for i, server := range t.serversOf(wanted, from) {
			_, id, _ := strings.Cut(server, " ")
			if i >= maxNamed { // Of the others, only the first that fails is told.
				scratch := t.scratch()
				scratch.explainRoute(Pattern{Name: record.Name}, id)
				if scratch.Findings.Impact() <= t.Findings.Impact() {
					continue
				}
			}
			t.say("the way back, from %s:", server)
			t.explainRoute(Pattern{Name: record.Name}, id)
		}
		return
	}
	t.fail(found(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, caller.subject(), "the caller %v is not announced at %s, so no reply can reach it", caller, from))
}

// serversOf returns where the instances are that a caller reaches, such as "group b". In the caller's
// own group they are nodes, since the way back differs from node to node.
func (t *tracer) serversOf(wanted Pattern, from string) (servers []string) {
	group, _ := t.callers(from)
	for record := range t.view.Instances(wanted.Name) {
		class := t.view.ClassOf(record)
		for _, announcer := range record.Announcers {
			switch {
			case !wanted.matches(record.Name):
			case announcer.Group == group:
				servers = append(servers, "node "+announcer.NodeID)
			case len(t.view.Paths(class).Hops(group)) > 0 && slices.Contains(class.Groups(), announcer.Group):
				servers = append(servers, "group "+announcer.Group)
			}
		}
	}
	slices.Sort(servers)
	return slices.Compact(servers)
}

package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// explainRule adds lines about the rule that applies to a name, and the announcers that it refuses.
func (t *tracer) explainRule(wanted NamePattern) {
	rule, ok := t.view.RuleOf(wanted.Name)
	if !ok {
		if len(t.view.Fleet().GetNames().GetRules()) > 0 {
			t.addLine("no rule matches %v: every group may announce it", wanted)
		}
		return
	}
	text := fmt.Sprintf("rule %s: %s may announce it, and it is exported to %s", rule.Match, ruleGroupsText(rule.Announce), ruleGroupsText(rule.Export))
	if rule.Nearest {
		text += "; a group uses the nearest instances"
	}
	if !rule.Enforced {
		text += "; the rules are only reported, and change no route"
	}
	t.addLine("%s", text)
	var refusals Findings
	for record := range t.view.Instances(wanted.Name) {
		for _, announcer := range record.Announcers {
			if refusal, ok := t.view.RefusalOf(record.Name, announcer); ok && wanted.matches(record.Name) {
				refusals.add(refusedNameFinding(refusal))
			}
		}
	}
	for _, f := range atMost(refusals, maxTraceFindings) {
		t.addInfoFinding(f)
	}
	if more := len(refusals) - maxTraceFindings; more > 0 {
		t.addDetail("and %d more", more)
	}
}

func ruleGroupsText(list []string) string {
	switch {
	case len(list) == 0:
		return "no group"
	case list[0] == "*":
		return "every group"
	}
	return groupsText(list)
}

// explainMissingRoute explains why a group has no route to a name that it does not announce, and
// returns that as a finding.
func (t *tracer) explainMissingRoute(record *fsm.NameRecord, group string) *Finding {
	groups := t.view.ClassOf(record).Groups()
	if refusal, ok := t.view.FirstRefusal(record); ok && len(groups) == 0 {
		return refusedNameFinding(refusal)
	}
	rule, _ := t.view.RuleOf(record.Name)
	forest := t.view.Forest(groups)
	connected := len(forest.Hops(group)) > 0
	f := newFinding(slimcppb.Reason_REASON_NO_PATH, nameSubject(record.Name), "group %s has no route to %v", group, record.Name).withGroups(append([]string{group}, groups...)...)
	switch lost := t.checkOmittedRoute(record, group); {
	case rule.Enforced && !isExportedTo(rule.Export, group):
		f.Reason = slimcppb.Reason_REASON_NAME_NOT_EXPORTED
		f.Cause += fmt.Sprintf(": rule %s does not export it there", rule.Match)
	case connected && t.isPathBlocked(group, groups):
		f.Cause += fmt.Sprintf(" in %s: the way leads over a link that cannot be used", groupsText(groups))
		f.withRelated(t.blockedPairs(forest.Path(group, groups[0]))...).withRemedy("fix that link")
	case lost != nil:
		f = lost
	case connected && rule.Enforced && rule.Nearest:
		f.Reason = slimcppb.Reason_REASON_NAME_NOT_EXPORTED
		f.Cause += fmt.Sprintf(" in %s: another instance is nearer", groupsText(groups))
	default:
		t.explainName(record, group)
		if len(groups) > 0 && !connected { // No path leads to that group, whatever the name.
			f.Subject, f.Cause = groupSubject(groups[0]), t.describeIsolation(group, groups[0])
			t.adviseOnEmptyGroups(f, group, groups[0])
		}
		return f
	}
	t.addFindingLine(f)
	return f
}

// reportMissingRoutes adds to the trace why a group has no route to any instance of a name. It blames a
// rule that refuses an announcement only if all instances are refused.
func (t *tracer) reportMissingRoutes(withheld Findings) {
	for _, reason := range []slimcppb.Reason{slimcppb.Reason_REASON_NAME_NOT_EXPORTED, slimcppb.Reason_REASON_NO_PATH, slimcppb.Reason_REASON_NAME_REFUSED} {
		if same := withheld.Where(func(f *Finding) bool { return f.Reason == reason }); len(same) > 0 {
			for _, f := range atMost(same, maxInstances) {
				t.reportRelatedHubs(f)
				t.recordFinding(f, Loss)
				t.traceBlockedLinks(f.Related)
			}
			return
		}
	}
}

// traceBlockedLinks adds to the trace why the links among subjects cannot be used.
func (t *tracer) traceBlockedLinks(subjects []Subject) {
	for _, pair := range subjects {
		if pair.Kind != slimcppb.SubjectKind_SUBJECT_KIND_LINK {
			continue
		}
		if link, linked := t.view.LinkBetween(pair.Name, pair.Peer); linked {
			t.traceLink(link)
		} else {
			t.traceMissingLink(pair.Name, pair.Peer)
		}
	}
}

// explainNoRouteToGroup explains why a group has no route to a name in group goal, although its segments reach
// goal. That is harmless, unless a channel's messages then flow in only one direction.
func (t *tracer) explainNoRouteToGroup(record *fsm.NameRecord, group, goal string) {
	rule, ok := t.view.RuleOf(record.Name)
	if !ok || !rule.Enforced || isExportedTo(rule.Export, group) {
		t.addLine("group %s has no route to %v in group %s: a rule keeps it away, or messages would circle", group, record.Name, goal)
		return
	}
	t.addLine("group %s has no route to %v in group %s: rule %s does not export it there", group, record.Name, goal, rule.Match)
	if isExportedTo(rule.Export, goal) && slices.Contains(t.view.ClassOf(record).Groups(), group) {
		t.addLossFinding(newFinding(slimcppb.Reason_REASON_NAME_NOT_EXPORTED, nameSubject(record.Name),
			"group %s still gets the messages of group %s, because the rule lets it announce the name", group, goal).withGroups(group, goal))
	}
}

// explainUnannounced adds to the trace that nobody announces a name, which nodes announced it last, and
// what may prevent its announcement.
func (t *tracer) explainUnannounced(wanted NamePattern) {
	t.addLossFinding(newFinding(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, wanted.subject(), "nobody announces %v", wanted))
	if hint := NameHint(t.view, wanted.String()); !t.explainLastAnnouncers(wanted) && hint != "" {
		t.addLine("the name is not found%s", hint)
	}
	for node := range t.view.Nodes() {
		if slices.Contains(node.LastNames.Services, fsm.ServiceOf(wanted.Name)) && !t.isDownSpareHub(node.Group) {
			t.reportDownHub(node.Group)
		}
		for _, lost := range t.checkLostServices(node) {
			if lost.Subject == serviceSubject(fsm.ServiceOf(wanted.Name)) {
				t.recordFinding(lost, lost.Impact)
			}
		}
	}
	limits := t.checkLimits(fsm.LimitGroups, fsm.LimitSessionsPerGroup, fsm.LimitNamesPerGroup, fsm.LimitNamesPerNode, fsm.LimitMemory)
	t.addFirstFewFindings(limits, "more limits that are reached")
	t.addFirstFewFindings(t.duplicateIDFindings(), "more ids that two processes use")
}

// explainLastAnnouncers adds lines about the nodes that last announced a name that is gone, and reports
// whether any is known.
func (t *tracer) explainLastAnnouncers(wanted NamePattern) bool {
	reported := map[string]bool{}
	for node := range t.view.Nodes() {
		if len(reported) < maxListed && slices.Contains(node.LastNames.Services, fsm.ServiceOf(wanted.Name)) {
			reported[node.ID] = true
			t.addLine("node %s announced it last, and has been down since %s", node.ID, t.formatTime(node.LastSession.At))
		}
	}
	for tombstone := range t.view.Tombstones() {
		if id := tombstone.Announcer.NodeID; wanted.matches(tombstone.Name) && len(reported) < maxListed && !reported[id] {
			reported[id] = true
			t.addLine("node %s no longer announces %v since %s", id, tombstone.Name, t.formatTime(tombstone.RemovedAt))
		}
	}
	return len(reported) > 0
}

// explainService follows the first messages of the sessions that a group opens. If the service has a
// rule or several instances, it also reports which groups serve those sessions.
func (t *tracer) explainService(wanted NamePattern, group string) {
	w := t.walkService(wanted.Name)
	if _, ruled := t.view.RuleOf(wanted.Name); !ruled && len(w.oneNamePerClass) < 2 || t.isChannel(wanted.Name) {
		t.addRiskFinding(t.checkDisconnectedInstance(w, group))
		return
	}
	if w.commonTreeRoot != "" {
		t.addLine("the instances of %v share one tree, from group %s: with a tree each, messages would circle", wanted, w.commonTreeRoot)
	}
	path := w.longestPath("", group)
	if w.hasLoop {
		t.addLossFinding(newFinding(slimcppb.Reason_REASON_NO_PATH, wanted.subject(), "first messages of sessions from group %s can go round in a circle between the instances", group).
			withGroups(group))
		return
	}
	if servers := w.servingGroups(group); len(servers) > 0 {
		t.addLine("sessions from group %s are served by %s", group, groupsText(servers))
	}
	if f := cmp.Or(t.checkDeadEnd(w, wanted.Name, group), t.checkUnexportedServer(w, wanted.Name, group), t.checkFirstMessagePathLength(w, path)); f != nil {
		t.reportRelatedHubs(f)
		t.addLossFinding(f)
		t.traceBlockedLinks(f.Related)
		return
	}
	t.addRiskFinding(t.checkDisconnectedInstance(w, group))
}

// checkDisconnectedInstance returns a finding if a group's sessions go to an instance on a disconnected
// node. If that instance has ended, nobody learns of it, and the other instances get none of these
// sessions. A service with a single instance gets the finding only if the node has a sidecar, since the
// node can then stay cut off for a day.
func (t *tracer) checkDisconnectedInstance(w *serviceWalk, group string) *Finding {
	for _, server := range w.servingGroups(group) {
		for _, record := range w.instancesByGroup[server] {
			for _, announcer := range record.Announcers {
				node, ok := t.view.Node(announcer.NodeID)
				if !ok || node.Group != server || node.Connected() {
					continue
				}
				if len(w.oneNamePerClass) > 1 || node.HasSidecar() {
					return unknownInstanceFinding(node)
				}
			}
		}
	}
	return nil
}

// checkEndedInstances returns a finding if each of the instances may have ended unnoticed. Its node was
// seen to end, is cut off, or has just returned from a crash. Such a node keeps its names for a time.
func (t *tracer) checkEndedInstances(instances []*fsm.NameRecord) (first *Finding) {
	for _, record := range instances {
		for _, announcer := range record.Announcers {
			switch node, ok := t.view.Node(announcer.NodeID); {
			case !ok:
			case node.IsUnconfirmed(announcer, t.now):
				lost := fsm.LostServices{Services: []string{fsm.ServiceOf(record.Name)}, At: node.Crash.ReturnedAt}
				first = cmp.Or(first, t.lostServiceFindings(node, lost, node.Crash.RiskEndsAt())[0])
			case node.Connected() || mayStillRun(node) && !node.HasSidecar():
				return nil
			default:
				first = cmp.Or(first, unknownInstanceFinding(node))
			}
		}
	}
	return first
}

// explainRequired adds to the trace that a service has fewer instances than it should. That fails no
// trace, since the others may serve the caller.
func (t *tracer) explainRequired(wanted NamePattern) {
	for _, required := range t.view.Fleet().GetRequiredServices() {
		if required.GetService() != fsm.ServiceOf(wanted.Name) {
			continue
		}
		if f := t.checkRequiredService(required); f != nil {
			t.addInfoFinding(f)
		}
	}
}

func unknownInstanceFinding(node *fsm.Node) *Finding {
	return unknownStateFinding(node, "nothing shows whether its instance still runs").
		withDetail("if it does not, the sessions that come there are lost")
}

// explainReplies follows the replies from the instances that serve a group back to a caller in that group.
func (t *tracer) explainReplies(wanted, caller NamePattern, from string) {
	isThere := func(a fsm.Announcer) bool { return a.Group == from || a.NodeID == from }
	// Only the caller's first instance in the group, or on the named node, is traced.
	for record := range t.view.Instances(caller.Name) {
		if !caller.matches(record.Name) || !slices.ContainsFunc(record.Announcers, isThere) {
			continue
		}
		for i, server := range t.instanceLocations(wanted, from) {
			_, id, _ := strings.Cut(server, " ")
			if i >= maxListed { // after the first maxListed locations, trace one only if it makes the verdict worse
				scratch := t.scratchTracer()
				scratch.explainRoute(NamePattern{Name: record.Name}, id)
				if scratch.Findings.Impact() <= t.Findings.Impact() {
					continue
				}
			}
			t.addLine("the way back, from %s:", server)
			t.explainRoute(NamePattern{Name: record.Name}, id)
		}
		return
	}
	t.addLossFinding(newFinding(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, caller.subject(), "the caller %v is not announced at %s, so no reply can reach it", caller, from))
}

// instanceLocations returns where the instances are that a caller reaches, such as "group b". In the
// caller's own group it names nodes, since the return path differs from node to node.
func (t *tracer) instanceLocations(wanted NamePattern, from string) (servers []string) {
	group, _ := t.resolveCallers(from)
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

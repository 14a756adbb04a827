package diagnose

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxServices bounds how many services with instances in several groups are checked.
	maxServices = 200
	// deadEndRemedy is the advice for sessions that the segments lead to an instance that cannot serve them.
	deadEndRemedy = "if that name is a service, give it a rule with prefer: nearest, and an instance in each group that joins segments"
)

// checkMultiGroupServices follows the first message of a session to each service that has instances in
// several groups. For each service it reports at most one path that is too long, two dead ends for
// a caller's sessions, and one omitted route to an instance.
func (c *checker) checkMultiGroupServices() (faults Findings) {
	for service := range c.multiGroupServices() {
		w := c.walkService(service)
		if 2*w.maxGroupsPassed() > fsm.MaxPathNodes { // A message passes at most two nodes in each group.
			faults.add(c.firstFindingForCallerGroup(func(group string) *Finding { return c.checkFirstMessagePathLength(w, w.longestPath("", group)) }))
		}
		if !c.view.HasSeveralSegments() && !c.isGuardEnforced() {
			continue // in one segment without a guard only a broken link can break a path, and it has its own finding
		}
		faults = append(faults, c.checkDeadEnds(w, service)...)
		for _, record := range w.oneNamePerClass {
			if !c.mayOmitRoutes(c.view.ClassOf(record)) {
				continue
			}
			if f := c.firstFindingForCallerGroup(func(group string) *Finding { return c.checkOmittedRoute(record, group) }); f != nil {
				faults.add(f)
				break
			}
		}
	}
	return faults
}

// checkDeadEnds returns a service's first dead end that a broken link causes, and the first that the segments
// cause. Their remedies differ, so neither may hide the other.
func (c *checker) checkDeadEnds(w *serviceWalk, service fsm.Name) (found Findings) {
	first := c.firstFindingForCallerGroup(func(group string) *Finding { return c.checkDeadEnd(w, service, group) })
	if first == nil {
		return nil
	}
	found.add(first)
	found.add(c.firstFindingForCallerGroup(func(group string) *Finding {
		if f := c.checkDeadEnd(w, service, group); f != nil && (len(f.Related) == 0) != (len(first.Related) == 0) {
			return f
		}
		return nil
	}))
	return found
}

// firstFindingForCallerGroup runs check for each group, and returns the first finding of a group that may have
// callers. It skips groups that are stopped or starting, which have findings of their own.
func (c *checker) firstFindingForCallerGroup(check func(group string) *Finding) *Finding {
	for group := range c.view.Groups() {
		if f := check(group.Name); f != nil && c.view.AnyMember(group.Name, mayHaveCallers) {
			return f
		}
	}
	return nil
}

// mayHaveCallers reports whether applications on a node may open sessions. It is false for a node that
// is neither connected nor cut off, and for a hub from when it steps aside until it has its links
// again.
func mayHaveCallers(node *fsm.Node) bool {
	return (node.Connected() || IsCutOff(node)) && (!node.IsAside() || node.IsHeldDown())
}

// multiGroupServices yields the services with instances in several groups, maxServices at most.
func (c *checker) multiGroupServices() iter.Seq[fsm.Name] {
	return func(yield func(fsm.Name) bool) {
		var last fsm.Name
		count := 0
		for record := range c.view.Names() {
			service := record.Name
			service.ID = fsm.NoInstance
			if service == last {
				continue
			}
			last = service
			if !c.view.HasSeveralSites(service) || c.isChannel(service) {
				continue
			}
			count++
			if count > maxServices || !yield(service) {
				return
			}
		}
	}
}

// isChannel reports whether a name belongs to a channel (protocol N13). Nobody opens a session to such
// a name, so the checks of where a session's first message goes do not apply.
func (c *checker) isChannel(name fsm.Name) bool {
	return channelids.CountOf(c.view, name).IsChannel(c.now)
}

// checkDeadEnd returns a finding if a group's sessions reach an instance that cannot serve them, since a
// route is missing in either direction.
func (c *checker) checkDeadEnd(w *serviceWalk, service fsm.Name, group string) *Finding {
	return cmp.Or(c.checkNoReplyPath(w, service, group), c.checkNoRouteToServer(w, service, group))
}

// checkNoRouteToServer returns a finding if a group's sessions reach an instance to which the group
// itself has no route (protocol N10). A session's first message names no instance, so it gets there
// over the routes of other instances. All further messages name the instance, and are lost.
func (c *checker) checkNoRouteToServer(w *serviceWalk, service fsm.Name, group string) *Finding {
	if _, withheld := c.ruleWithholding(service, group); withheld {
		return nil // The group is meant to open no sessions, so only a trace reports them.
	}
	server, found := c.serverWithoutRoute(w, group)
	if !found {
		return nil
	}
	f := newFinding(slimcppb.Reason_REASON_NO_PATH, serviceSubject(fsm.ServiceOf(service)),
		"sessions from group %s to %s come to group %s, but group %s has no route to that instance", group, fsm.ServiceOf(service), server, group).
		withGroups(group, server)
	if blocked := c.blockedPairs(c.view.Forest([]string{server}).Path(group, server)); len(blocked) > 0 {
		f.Cause += ": a link between them cannot be used"
		return f.withRelated(blocked...).withRemedy("fix that link")
	}
	return f.withRemedy(deadEndRemedy)
}

// checkUnexportedServer is like checkNoRouteToServer for a group to which a rule does not export the
// service. Such a group has routes only to pass on the sessions of others, but its own follow them too.
func (c *checker) checkUnexportedServer(w *serviceWalk, service fsm.Name, group string) *Finding {
	rule, withheld := c.ruleWithholding(service, group)
	if !withheld {
		return nil
	}
	server, found := c.serverWithoutRoute(w, group)
	if !found {
		return nil
	}
	return newFinding(slimcppb.Reason_REASON_NAME_NOT_EXPORTED, serviceSubject(fsm.ServiceOf(service)),
		"sessions from group %s to %s come to group %s, whose instance rule %s does not export to group %s",
		group, fsm.ServiceOf(service), server, rule.Match, group).withGroups(group, server)
}

// ruleWithholding returns a service's rule, and whether it is enforced and does not export the service to a group.
func (c *checker) ruleWithholding(service fsm.Name, group string) (rule fsm.NameRule, withheld bool) {
	rule, ruled := c.view.RuleOf(service)
	return rule, ruled && rule.Enforced && !isExportedTo(rule.Export, group)
}

// serverWithoutRoute returns a group that gets a group's sessions, and has an instance to which that
// group has no route.
func (c *checker) serverWithoutRoute(w *serviceWalk, group string) (server string, found bool) {
	lacksRoute := func(record *fsm.NameRecord) bool { return !c.hasRoute(c.view.ClassOf(record), group) }
	for _, server := range w.servingGroups(group) {
		if slices.ContainsFunc(w.classesByGroup[server], lacksRoute) {
			return server, true
		}
	}
	return "", false
}

// checkNoReplyPath returns a finding if a group's sessions reach an instance that has no path back to
// the group (protocol N10). An instance that the sessions only pass counts too: if it runs in its
// node's process it takes every session, and the state does not record whether it does. The impact is
// Unknown, since nobody opens sessions to the name if it is a client's.
func (c *checker) checkNoReplyPath(w *serviceWalk, service fsm.Name, group string) *Finding {
	servers := w.servingGroups(group)
	for _, server := range slices.Concat(servers, w.instanceGroupsOnPath(group)) {
		if c.view.Reaches(server, group) {
			continue
		}
		f := newFinding(slimcppb.Reason_REASON_NO_PATH, serviceSubject(fsm.ServiceOf(service)),
			"sessions from group %s to %s come to group %s, which has no way back: ", group, fsm.ServiceOf(service), server).withGroups(group, server)
		if !slices.Contains(servers, server) {
			f.Cause += "an instance in a node's process takes them there, and "
		}
		if back := c.view.Forest([]string{group}).Path(server, group); back != nil {
			f.Cause += "a link between them cannot be used"
			return f.withRelated(c.blockedPairs(back)...).withRemedy("fix that link")
		}
		f.Cause += "no segment joins them"
		return f.withRemedy(deadEndRemedy)
	}
	return nil
}

// blockedPairs returns the pairs of adjacent groups on a path whose link cannot be used.
func (c *checker) blockedPairs(path []string) (pairs []Subject) {
	for i := 1; i < len(path); i++ {
		if c.view.Blocked(path[i-1], path[i]) {
			pairs = append(pairs, linkSubject(path[i-1], path[i]))
		}
	}
	return pairs
}

// checkOmittedRoute returns a finding if a group gets no route to an instance, because with that route
// the service's sessions would loop or get no reply. The impact is Unknown, since the omission does
// harm only if the name is a client's.
func (c *checker) checkOmittedRoute(record *fsm.NameRecord, group string) *Finding {
	class := c.view.ClassOf(record)
	groups := class.Groups()
	if len(groups) == 0 || !c.mayOmitRoutes(class) || c.hasRoute(class, group) {
		return nil
	}
	if rule, ruled := c.view.RuleOf(record.Name); ruled && rule.Enforced && (rule.Nearest || !isExportedTo(rule.Export, group)) {
		return nil
	}
	if c.view.Forest(groups).Path(group, groups[0]) == nil || c.isPathBlocked(group, groups) {
		return nil
	}
	why := "first messages of sessions would circle"
	if caller := c.view.CallerWithoutReturnPath(class); caller != "" {
		why = fmt.Sprintf("sessions from group %s would come there, and get no reply until a link between the two can be used", caller)
	}
	return newFinding(slimcppb.Reason_REASON_NO_PATH, nameSubject(record.Name), "group %s has no route to %v in %s, since %s", group, record.Name, groupsText(groups), why).
		withGroups(append([]string{group}, groups...)...).withRemedy("if it is a client, give it a name of its own")
}

// hasRoute reports whether a group announces, or has routes for, the names of a class (names with the
// same paths).
func (c *checker) hasRoute(class fsm.Class, group string) bool {
	return slices.Contains(class.Groups(), group) || len(c.view.Paths(class).Hops(group)) > 0
}

func (c *checker) mayOmitRoutes(class fsm.Class) bool {
	return c.view.CallerWithoutReturnPath(class) != "" || c.view.SharedRoot(class) != ""
}

// isPathBlocked reports whether groups, the groups that announce a name, has exactly one element, and
// the path from group to it leads over a link that cannot be used.
func (c *checker) isPathBlocked(group string, groups []string) bool {
	return len(groups) == 1 && !c.view.Reaches(group, groups[0])
}

func isExportedTo(list []string, group string) bool {
	return slices.Contains(list, "*") || slices.Contains(list, group)
}

// checkNameRules returns findings for the announcements that the rules refuse, and for settings that
// let a node evade the rules.
func (c *checker) checkNameRules() (advice Findings) {
	for refusal := range c.view.Refusals() {
		advice.add(refusedNameFinding(refusal))
	}
	fleet := c.view.Fleet()
	if len(fleet.GetNames().GetRules()) > 0 && cmp.Or(fleet.GetRegistrationAuth(), fsm.NoAuth) == fsm.NoAuth {
		advice.add(newFinding(slimcppb.Reason_REASON_RULES_UNPROTECTED, Subject{},
			"there are rules for names but no topology.registration_auth: a node names its own group, so it can pass for the owner"))
	}
	for _, missed := range fleetdoc.UnmatchedRuleWarnings(c.view, fleet.GetNames()) {
		advice.add(newFinding(slimcppb.Reason_REASON_RULES_UNPROTECTED, Subject{}, "%s", missed))
	}
	return advice
}

func refusedNameFinding(refusal fsm.Refusal) *Finding {
	return newFinding(slimcppb.Reason_REASON_NAME_REFUSED, nameSubject(refusal.Name), "%v", refusal).withGroups(refusal.Announcer.Group)
}

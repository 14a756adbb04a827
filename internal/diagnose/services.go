package diagnose

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/channelids"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxServices bounds how many services with instances in several groups are followed.
	maxServices = 200
	// lostRisk is how long a lost service puts messages at risk. A client that has died with its node
	// looks like a service, and never comes back.
	lostRisk = 15 * time.Minute
)

// lostServices finds the services whose last instance has departed with a node (protocol D8).
func (c *checker) lostServices(node *fsm.Node) (lost Findings) {
	if node.State != fsm.NodeDeparted || node.Drained() || c.isHandingOver(node) {
		return nil
	}
	for _, service := range node.Lost.Services {
		f := found(slimcppb.Reason_REASON_SERVICE_LOST, ofService(service),
			"%s has had no instance since %s: node %s departed with the last one", service, c.at(node.Lost.At), node.ID)
		if c.now.Sub(node.Lost.At) > lostRisk {
			f.Impact = None
		}
		lost.add(f.in(node.Group).dueTo(ofNode(node.ID)))
	}
	return lost
}

// spreadServiceFaults follows the first messages of the services with instances in several groups. For
// each it names one way that is too long, one dead end and one route that an instance has lost.
func (c *checker) spreadServiceFaults() (faults Findings) {
	for service := range c.spreadServices() {
		w := c.walkService(service)
		if 2*w.mostGroups() > maxPathNodes { // A group takes two nodes at most.
			faults.add(c.firstOfCallers(func(group string) *Finding { return c.longSession(w, w.follow("", group)) }))
		}
		if !c.view.HasSeveralSegments() && !c.isGuardEnforced() {
			continue // Only a blocked pair on the path can be in the way, and its link has a finding.
		}
		faults.add(c.firstOfCallers(func(group string) *Finding { return c.deadEnd(w, service, group) }))
		for _, record := range w.classes {
			if !c.mayLoseRoutes(c.view.ClassOf(record)) {
				continue
			}
			if f := c.firstOfCallers(func(group string) *Finding { return c.lostRoute(record, group) }); f != nil {
				faults.add(f)
				break
			}
		}
	}
	return faults
}

// firstOfCallers passes over what is wrong only because a group is stopped or is starting. That has its own finding.
func (c *checker) firstOfCallers(check func(group string) *Finding) *Finding {
	for group := range c.view.Groups() {
		if f := check(group.Name); f != nil && c.view.AnyMember(group.Name, mayHaveCallers) {
			return f
		}
	}
	return nil
}

// mayHaveCallers is false for a node that has ended, and for a hub from its step aside until it has its links again.
func mayHaveCallers(node *fsm.Node) bool {
	return (node.Connected() || IsCutOff(node)) && (!node.IsAside() || node.IsHeldDown())
}

// spreadServices yields the services with instances in several groups, maxServices at most.
func (c *checker) spreadServices() iter.Seq[fsm.Name] {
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

// isChannel reports whether a name is a channel's (protocol N13). Nobody opens a session to such a name, so it
// has no first messages.
func (c *checker) isChannel(name fsm.Name) bool {
	return channelids.CountOf(c.view, name).IsChannel(c.now)
}

// deadEnd finds that a group's sessions come to an instance that has no way back (protocol N10). An
// instance on their way counts too: the state does not know whether it runs in its node's process, where
// it takes every session. The impact is unknown, since a dead end costs a client nothing.
func (c *checker) deadEnd(w *serviceWalk, service fsm.Name, group string) *Finding {
	servers := w.servers(group)
	for _, server := range slices.Concat(servers, w.passed(group)) {
		if c.view.Reaches(server, group) {
			continue
		}
		f := found(slimcppb.Reason_REASON_NO_PATH, ofService(fsm.ServiceOf(service)),
			"sessions from group %s to %s come to group %s, which has no way back: ", group, fsm.ServiceOf(service), server).in(group, server)
		if !slices.Contains(servers, server) {
			f.Cause += "an instance in a node's process takes them there, and "
		}
		if back := c.view.Forest([]string{group}).Path(server, group); back != nil {
			f.Cause += "a link between them cannot be used"
			return f.dueTo(c.blockedOn(back)...).withRemedy("fix that link")
		}
		f.Cause += "no segment joins them"
		return f.withRemedy("if that name is a service, give it a rule with prefer: nearest, and an instance in each group that joins segments")
	}
	return nil
}

// blockedOn returns the pairs of a path that cannot be used.
func (c *checker) blockedOn(path []string) (pairs []Subject) {
	for i := 1; i < len(path); i++ {
		if c.view.Blocked(path[i-1], path[i]) {
			pairs = append(pairs, ofLink(path[i-1], path[i]))
		}
	}
	return pairs
}

// lostRoute finds that a group lacks the route to an instance for the sake of the service's sessions.
// The impact is unknown, since that costs only a client something.
func (c *checker) lostRoute(record *fsm.NameRecord, group string) *Finding {
	class := c.view.ClassOf(record)
	groups := class.Groups()
	if len(groups) == 0 || !c.mayLoseRoutes(class) || c.hasRoute(class, group) {
		return nil
	}
	if rule, ruled := c.view.RuleOf(record.Name); ruled && rule.Enforced && (rule.Nearest || !exports(rule.Export, group)) {
		return nil
	}
	if c.view.Forest(groups).Path(group, groups[0]) == nil || c.cutOff(group, groups) {
		return nil
	}
	why := "first messages of sessions would circle"
	if caller := c.view.SparedCaller(class); caller != "" {
		why = fmt.Sprintf("sessions from group %s would come there, and get no reply until a link between the two can be used", caller)
	}
	return found(slimcppb.Reason_REASON_NO_PATH, ofName(record.Name), "group %s has no route to %v in %s, since %s", group, record.Name, groupsText(groups), why).
		in(append([]string{group}, groups...)...).withRemedy("if it is a client, give it a name of its own")
}

// hasRoute reports whether a group announces the names of a class, or forwards them.
func (c *checker) hasRoute(class fsm.Class, group string) bool {
	return slices.Contains(class.Groups(), group) || len(c.view.Paths(class).Hops(group)) > 0
}

func (c *checker) mayLoseRoutes(class fsm.Class) bool {
	return c.view.SparedCaller(class) != "" || c.view.SharedRoot(class) != ""
}

// cutOff reports whether a group's path to the one group of an instance leads over a blocked pair.
func (c *checker) cutOff(group string, groups []string) bool {
	return c.view.ActiveSchema() >= fsm.WitnessSchema && len(groups) == 1 && !c.view.Reaches(group, groups[0])
}

func exports(list []string, group string) bool {
	return slices.Contains(list, "*") || slices.Contains(list, group)
}

// ruleAdvice names the announcements that the rules refuse, and says if a node can evade the rules.
func (c *checker) ruleAdvice() (advice Findings) {
	for refusal := range c.view.Refusals() {
		advice.add(refused(refusal))
	}
	fleet := c.view.Fleet()
	if len(fleet.GetNames().GetRules()) > 0 && cmp.Or(fleet.GetRegistrationAuth(), fsm.NoAuth) == fsm.NoAuth {
		advice.add(found(slimcppb.Reason_REASON_RULES_UNPROTECTED, Subject{},
			"there are rules for names but no topology.registration_auth: a node names its own group, so it can pass for the owner"))
	}
	for _, missed := range fleetdoc.MissedRules(c.view, fleet.GetNames()) {
		advice.add(found(slimcppb.Reason_REASON_RULES_UNPROTECTED, Subject{}, "%s", missed))
	}
	return advice
}

func refused(refusal fsm.Refusal) *Finding {
	return found(slimcppb.Reason_REASON_NAME_REFUSED, ofName(refusal.Name), "%v", refusal).in(refusal.Announcer.Group)
}

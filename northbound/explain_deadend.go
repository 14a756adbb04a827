package northbound

import (
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// servers returns the groups whose instances get the sessions of a group, in order.
func (w *serviceWalk) servers(group string) []string {
	ends := slices.DeleteFunc(topology.Servers(w.onwards, group), func(end string) bool { return len(w.hosts[end]) == 0 })
	slices.Sort(ends)
	return slices.Compact(ends)
}

// passed returns the groups with an instance that the first messages of a group come to, in order.
func (w *serviceWalk) passed(group string) (hosts []string) {
	rough := w.rough()
	rough.follow("", group)
	for step := range rough.longest {
		if w.takers[step[1]] {
			hosts = append(hosts, step[1])
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// deadEnd says that a group's sessions come to an instance that has no way back, and what to do;
// empty if they do not (protocol N10). An instance on their way counts too: the state does not know
// whether it runs in its node's process, where it takes every session.
func (e *explainer) deadEnd(w *serviceWalk, service fsm.Name, group string) string {
	servers := w.servers(group)
	for _, server := range slices.Concat(servers, w.passed(group)) {
		if e.view.Reaches(server, group) {
			continue
		}
		cause := "a link between them cannot be used"
		if e.view.Forest([]string{group}).Path(server, group) == nil {
			cause = "no segment joins them; if that name is a service, give it a rule with prefer: nearest, and an instance in each group that joins segments"
		}
		if !slices.Contains(servers, server) {
			cause = "an instance in a node's process takes them there, and " + cause
		}
		return fmt.Sprintf("sessions from group %s to %v come to group %s, which has no way back: %s", group, namePattern{name: service, any: true}, server, cause)
	}
	return ""
}

// lostRoute says that a group lacks the route to an instance for the sake of the service's
// sessions, and what to do; empty if it has the route, or lacks it for another reason.
func (e *explainer) lostRoute(record *fsm.NameRecord, group string) string {
	class := e.view.ClassOf(record)
	groups, caller := class.Groups(), e.view.SparedCaller(class)
	if len(groups) == 0 || !e.mayLoseRoutes(class) || slices.Contains(groups, group) || len(e.view.Paths(class).Hops(group)) > 0 {
		return ""
	}
	rule, ruled := e.view.RuleOf(record.Name)
	if ruled && rule.Enforced && (rule.Nearest || !exports(rule.Export, group)) || e.view.Forest(groups).Path(group, groups[0]) == nil || e.cutOff(group, groups) {
		return ""
	}
	cause := "first messages of sessions would circle"
	if caller != "" {
		cause = fmt.Sprintf("sessions from group %s would come there, and get no reply until a link between the two can be used", caller)
	}
	return fmt.Sprintf("group %s has no route to %v in %s, since %s: if it is a client, give it a name of its own", group, record.Name, groupsText(groups), cause)
}

func (e *explainer) mayLoseRoutes(class fsm.Class) bool {
	return e.view.SparedCaller(class) != "" || e.view.SharedRoot(class) != ""
}

// cutOff reports whether a group's path to the one group of an instance leads over a blocked pair.
func (e *explainer) cutOff(group string, groups []string) bool {
	return e.view.ActiveSchema() >= fsm.WitnessSchema && len(groups) == 1 && !e.view.Reaches(group, groups[0])
}

// deadEndWarnings names for each service one dead end and one route that an instance has lost. They
// are no risks: a dead end costs only a server, and a lost route only a client.
func (e *explainer) deadEndWarnings() []string {
	if !e.view.HasSeveralSegments() {
		return nil // only a blocked pair on the path is in the way, and its link has a finding
	}
	var lines []string
	for service := range e.spreadServices() {
		w := e.walkService(service)
		var deadEnd, lost string
		losers := slices.DeleteFunc(w.classes, func(record *fsm.NameRecord) bool { return !e.mayLoseRoutes(e.view.ClassOf(record)) })
		for group := range e.view.Groups() {
			if deadEnd == "" {
				deadEnd = e.deadEnd(w, service, group.Name)
			}
			for i := 0; i < len(losers) && lost == ""; i++ {
				lost = e.lostRoute(losers[i], group.Name)
			}
		}
		lines = append(lines, deadEnd, lost)
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	return bounded(e.warnings(slimcppb.Reason_REASON_NO_PATH, lines), maxNamed)
}

package northbound

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// explainReplies reports whether the instances of a name that serve a group can answer a caller there.
func (e *explainer) explainReplies(wanted, caller namePattern, from string) bool {
	group, _ := e.callers(from)
	var servers []string
	for record := range e.view.Instances(wanted.name) {
		if class := e.view.ClassOf(record); wanted.matches(record.Name) && len(e.view.Paths(class).Hops(group)) > 0 {
			servers = append(servers, class.Groups()...)
		}
	}
	slices.Sort(servers)
	// Instances in one group share their routes, so the first one stands for all.
	for record := range e.view.Instances(caller.name) {
		if !caller.matches(record.Name) || !slices.Contains(record.Groups(), group) {
			continue
		}
		works := true
		for _, server := range atMost(slices.Compact(servers), maxNamed) {
			e.say("the way back, from group %s:", server)
			works = e.explainRoute(namePattern{name: record.Name}, server) && works
		}
		return works
	}
	e.sayFailure(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, "no node of group %s announces the caller %v, so no reply can reach it", group, caller)
	return false
}

package northbound

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// explainReplies reports whether the instances of a name that serve a group can answer a caller there.
func (e *explainer) explainReplies(wanted, caller namePattern, from string) bool {
	group, _ := e.callers(from)
	var servers []string // such as "group b". In the caller's own group, the way back differs from node to node.
	for record := range e.view.Instances(wanted.name) {
		class := e.view.ClassOf(record)
		for _, announcer := range record.Announcers {
			switch {
			case !wanted.matches(record.Name):
			case announcer.Group == group:
				servers = append(servers, "node "+announcer.NodeID)
			case len(e.view.Paths(class).Hops(group)) > 0 && slices.Contains(class.Groups(), announcer.Group):
				servers = append(servers, "group "+announcer.Group)
			}
		}
	}
	slices.Sort(servers)
	// The first instance in the group, or on the node that was named, stands for all.
	for record := range e.view.Instances(caller.name) {
		if !caller.matches(record.Name) || !slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.Group == from || a.NodeID == from }) {
			continue
		}
		works := true
		for _, server := range atMost(slices.Compact(servers), maxNamed) {
			e.say("the way back, from %s:", server)
			_, id, _ := strings.Cut(server, " ")
			works = e.explainRoute(namePattern{name: record.Name}, id) && works
		}
		return works
	}
	e.sayFailure(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, "the caller %v is not announced at %s, so no reply can reach it", caller, from)
	return false
}

package northbound

import (
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// consequences are the reasons of the findings that follow when a group has no connected node.
var consequences = []slimcppb.Reason{
	slimcppb.Reason_REASON_NODE_DISCONNECTED, slimcppb.Reason_REASON_NODE_GONE, slimcppb.Reason_REASON_GROUP_DISCONNECTED,
	slimcppb.Reason_REASON_LINK_END_GONE, slimcppb.Reason_REASON_LINK_PENDING, slimcppb.Reason_REASON_LINK_UNCLAIMED,
	slimcppb.Reason_REASON_LINK_FAILED, slimcppb.Reason_REASON_ROUTE_PENDING, slimcppb.Reason_REASON_REMOVAL_PENDING,
}

// summary returns the findings as people want them, or nil if nothing is at risk. A group without a
// connected node is one finding, which comes first and counts its consequences.
func (e *explainer) summary(request *slimcppb.ConvergenceRequest) *slimcppb.Summary {
	if !e.atRisk && !slices.ContainsFunc(e.findings, func(f finding) bool {
		return f.reason == slimcppb.Reason_REASON_SIBLING_ROUTES || f.reason == slimcppb.Reason_REASON_NO_PATH
	}) {
		return nil
	}
	links, down := map[string]int{}, map[string]bool{}
	for a, b := range e.view.WantedPairs() {
		links[a]++
		links[b]++
	}
	var findings []finding
	for group := range e.view.Groups() {
		if down[group.Name] = e.isDown(group); down[group.Name] {
			findings = append(findings, finding{
				reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, text: e.incident(group.Name, links[group.Name]), groups: []string{group.Name},
			})
		}
	}
	for _, f := range e.findings {
		ofDownGroup := slices.Contains(consequences, f.reason) && slices.ContainsFunc(f.groups, func(group string) bool { return down[group] })
		if !ofDownGroup && !f.consequence {
			findings = append(findings, f)
		}
	}
	return &slimcppb.Summary{MessagesAtRisk: true, Causes: causes(findings, request)}
}

// isDown reports whether a group has no connected node, although it has one that is not leaving.
func (e *explainer) isDown(group *fsm.Group) bool {
	return group.Name != "" && group.Connected == 0 && e.view.AnyMember(group.Name, func(node *fsm.Node) bool { return node.State != fsm.NodeLeaving })
}

// incident says since when a group has had no connected node, and what that takes away.
func (e *explainer) incident(group string, links int) string {
	var since time.Time
	nodes, names, held := 0, 0, ""
	for id := range e.view.Members(group) {
		node, _ := e.view.Node(id)
		if nodes, names = nodes+1, names+int(node.LastNames.Count); node.LastSession.At.After(since) {
			since = node.LastSession.At
		}
		if node.Held() {
			held = e.fateOfHeld(node)
		}
		for range e.view.NamesOf(id) {
			names++
		}
	}
	counts := fmt.Sprintf("%s, %s, %s", plural(nodes, "node"), plural(links, "link"), plural(names, "name"))
	if held != "" {
		return fmt.Sprintf("group %s has been cut off since %s: %s; %s", group, e.at(since), counts, held)
	}
	return fmt.Sprintf("group %s is down: %s; no node has been connected since %s", group, counts, e.at(since))
}

func plural(count int, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprint(count, " ", noun)
}

// sayLastAnnouncers says who announced a name that is gone, and reports whether that is known.
func (e *explainer) sayLastAnnouncers(wanted namePattern) bool {
	said := map[string]bool{}
	for node := range e.view.Nodes() {
		if len(said) < maxNamed && slices.Contains(node.LastNames.Services, fsm.ServiceOf(wanted.name)) {
			said[node.ID] = true
			e.say("node %s announced it last, and has been down since %s", node.ID, e.at(node.LastSession.At))
		}
	}
	for tombstone := range e.view.Tombstones() {
		if id := tombstone.Announcer.NodeID; wanted.matches(tombstone.Name) && len(said) < maxNamed && !said[id] {
			said[id] = true
			e.say("node %s no longer announces %v since %s", id, tombstone.Name, e.at(tombstone.RemovedAt))
		}
	}
	return len(said) > 0
}

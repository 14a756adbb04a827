package northbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// siblingFaults returns what is wrong with a node's routes to its siblings, or nil. What a node
// without a stream holds by now is not known.
func siblingFaults(node *fsm.Node) *fsm.SiblingFaults {
	if !node.Connected() {
		return nil
	}
	return node.SiblingFaults
}

// isCutOff reports whether a node stays without a stream, and so with lists that nobody can read.
func isCutOff(node *fsm.Node) bool {
	return node.Held() && !node.Connected() && node.State == fsm.NodePresent
}

// isUnheard reports whether a node stays although it reports nothing and takes no commands.
func isUnheard(node *fsm.Node) bool { return isCutOff(node) || node.Connected() && node.Silent }

// siblingsConverge names the nodes that have lost track of their siblings (protocol N12).
func (e *explainer) siblingsConverge() {
	for node := range e.view.Nodes() {
		if siblingFaults(node) != nil {
			e.problem(slimcppb.Reason_REASON_SIBLING_ROUTES, e.siblingTrouble(node), node.Group)
		}
	}
}

// siblingTrouble says which routes of a node to its siblings are faulty, and what to do.
func (e *explainer) siblingTrouble(node *fsm.Node) string {
	var parts []string
	say := func(text string, routes fsm.FaultyRoutes) {
		var names []string
		for _, name := range routes.Names[:min(len(routes.Names), maxNamed)] {
			names = append(names, name.String())
		}
		list := strings.Join(names, ", ")
		if more := routes.Count - uint64(len(names)); more > 0 {
			list += fmt.Sprintf(" and %d more", more)
		}
		if routes.Count > 0 {
			parts = append(parts, fmt.Sprintf(text, some(routes.Siblings), list))
		}
	}
	say("has no route to %s for %s", node.SiblingFaults.Missing)
	say("keeps a stale route to %s for %s", node.SiblingFaults.Stale)
	// A node lists a dead sibling just as one that has only lost its stream, and may offer anything.
	away := slices.DeleteFunc(slices.Clone(node.SiblingFaults.Stale.Siblings), func(id string) bool {
		sibling, known := e.view.Node(id)
		return known && sibling.Connected()
	})
	var doubt, drain string
	if len(away) > 0 {
		doubt = fmt.Sprintf(", as far as can be told while %s has no stream (if it runs, mend that first)", some(away))
	}
	// A node that stops with links leaves its routes over them at a third one.
	if group, ok := e.view.Group(node.Group); ok && group.Nodes > 2 {
		drain = ", and drain each for its restart"
	}
	return fmt.Sprintf("node %s %s%s: gracefully restart the nodes of group %s, lowest id first%s", node.ID, strings.Join(parts, ", and "), doubt, node.Group, drain)
}

// callers returns the group that an operator means, and the nodes from which messages start: those
// of the group that are connected, or the one whose id was given.
func (e *explainer) callers(groupOrNode string) (group string, nodes []string) {
	if node, ok := e.view.Node(groupOrNode); ok && node.Group != "" {
		return node.Group, []string{node.ID}
	}
	return groupOrNode, slices.Collect(e.view.ConnectedMembers(groupOrNode))
}

// explainSiblings reports whether the messages for all names that fit meet no faulty route between
// siblings. It names the nodes where they do.
func (e *explainer) explainSiblings(wanted namePattern, group string, callers []string) bool {
	var faulty []string
	for record := range e.view.Instances(wanted.name) {
		if wanted.matches(record.Name) && len(faulty) < maxNamed {
			faulty = e.followSiblings(faulty, wanted, record, group, callers)
		}
	}
	if wanted.any && e.view.HasSeveralSites(wanted.name) {
		faulty = e.followFirstMessage(faulty, wanted, group)
	}
	for _, id := range faulty[:min(len(faulty), maxNamed)] {
		switch node, _ := e.view.Node(id); {
		case isCutOff(node):
			e.sayFailure(slimcppb.Reason_REASON_NODE_DISCONNECTED, "node %s is cut off, so nothing shows where it passes messages on to: if it is dead, run \"slim-cp node forget %[1]s\"", id)
		case node.Silent:
			e.sayFailure(slimcppb.Reason_REASON_NODE_SILENT, "node %s does not answer, so nothing shows which messages it gets, or where it passes them on to", id)
		default:
			e.sayFailure(slimcppb.Reason_REASON_SIBLING_ROUTES, "%s", e.siblingTrouble(node))
		}
	}
	return len(faulty) == 0
}

// followFirstMessage adds the nodes to faulty that mislead the first message of a session. In each
// group that message may change to the route of another instance, so it also comes over links that
// lie on no path from the caller.
func (e *explainer) followFirstMessage(faulty []string, wanted namePattern, group string) []string {
	w := e.walkService(wanted.name)
	w.follow("", group)
	for _, step := range slices.SortedFunc(maps.Keys(w.longest), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		link, linked := e.view.LinkBetween(step[0], step[1])
		if !linked {
			continue
		}
		if entry, ok := e.view.Node(link.End(step[1])); ok && isUnheard(entry) && !slices.Contains(faulty, entry.ID) {
			faulty = append(faulty, entry.ID) // It may keep routes to instances that have ended.
		} else if ok && e.inDoubt(entry.Group) {
			for record := range e.view.Instances(wanted.name) {
				if len(faulty) < maxNamed {
					faulty = e.followSiblings(faulty, wanted, record, step[1], []string{entry.ID})
				}
			}
		}
	}
	return faulty
}

// inDoubt reports whether a node of a group has faulty routes to its siblings, or cannot be asked.
func (e *explainer) inDoubt(group string) bool {
	return e.view.AnyMember(group, func(node *fsm.Node) bool { return siblingFaults(node) != nil || isCutOff(node) || node.Silent })
}

// followSiblings follows one name from group to group, and adds the nodes that mislead it to faulty.
// In each group a message takes one step between siblings: from the node where it starts or comes
// in, to an announcer or to the gateway of the next hop.
func (e *explainer) followSiblings(faulty []string, wanted namePattern, record *fsm.NameRecord, group string, callers []string) []string {
	paths := e.view.Paths(e.view.ClassOf(record))
	entries := map[string][]string{group: callers} // looked up only
	for queue := []string{group}; len(queue) > 0; queue = queue[1:] {
		here := queue[0]
		var exits []string
		for _, announcer := range record.Announcers {
			if announcer.Group == here {
				exits = append(exits, announcer.NodeID)
			}
		}
		for _, hop := range paths.Hops(here) {
			if link, ok := e.view.LinkBetween(here, hop.Peer); ok && entries[hop.Peer] == nil {
				exits, entries[hop.Peer] = append(exits, link.End(here)), []string{link.End(hop.Peer)}
				queue = append(queue, hop.Peer)
			}
		}
		for _, id := range entries[here] {
			for _, witness := range e.witnesses(id, wanted, record, exits) {
				if !slices.Contains(faulty, witness) {
					faulty = append(faulty, witness)
				}
			}
		}
	}
	return faulty
}

// witnesses returns the nodes whose faults may concern a name on its step from a node to the exits
// of its group, and those of which that is not known. When two siblings lose their connection, the one
// with the lower id keeps its routes and looks well. Only the other's list shows that they lead nowhere.
func (e *explainer) witnesses(id string, wanted namePattern, record *fsm.NameRecord, exits []string) (found []string) {
	entry, ok := e.view.Node(id)
	if !ok || len(exits) == 0 {
		return nil
	}
	if misleads(entry, wanted, record, exits) || wanted.any && entry.Connected() && entry.Silent { // Its instances and their routes may be outdated.
		found = append(found, id)
	}
	if isGateway(id, record, exits) {
		return found
	}
	for sibling := range e.view.Members(entry.Group) { // A stale route may lead to any silent sibling.
		switch node, _ := e.view.Node(sibling); {
		case sibling == id, !slices.Contains(exits, sibling) && (!node.Silent || !node.Connected()):
		case isCutOff(node), node.Silent, sibling > id && siblingFaults(node) != nil && lacksRoutesTo(node.SiblingFaults, id):
			found = append(found, sibling)
		case isCutOff(entry), entry.Silent:
			found = append(found, id)
		}
	}
	return found
}

func lacksRoutesTo(faults *fsm.SiblingFaults, sibling string) bool {
	return slices.Contains(faults.Missing.Siblings, sibling) || len(faults.Missing.Siblings) == fsm.MaxFaultyRoutes
}

// isGateway reports whether a node sends a name over a link of its own. It prefers that to any peer,
// but a peer to its own connected application.
func isGateway(id string, record *fsm.NameRecord, exits []string) bool {
	return slices.Contains(exits, id) && !slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == id })
}

// misleads reports whether a node's faults may concern a name that leaves its group at the exits.
// A node that lacks some names of a sibling is told no new ones either.
func misleads(node *fsm.Node, wanted namePattern, record *fsm.NameRecord, exits []string) bool {
	faults := siblingFaults(node)
	if faults == nil {
		return false
	}
	cut := func(routes fsm.FaultyRoutes) bool { return routes.Count > uint64(len(routes.Names)) }
	needsSibling := slices.ContainsFunc(exits, func(exit string) bool { return exit != node.ID && lacksRoutesTo(faults, exit) })
	if needsSibling && (slices.Contains(faults.Missing.Names, record.Name) || cut(faults.Missing) || record.Revision > faults.Index) {
		return true
	}
	return !isGateway(node.ID, record, exits) && (slices.ContainsFunc(faults.Stale.Names, wanted.matches) || cut(faults.Stale))
}

package diagnose

import (
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Handover is a step of a message from a node to its sibling, by their ids.
type Handover struct{ From, To string }

// CheckPeers adds a finding if the first node of a handover lacks the second among its connections.
func (t *Trace) CheckPeers(step Handover, connections []*controllerpb.ConnectionEntry) {
	group, sibling, _ := strings.Cut(step.To, "/")
	if sibling == "" {
		return // The next link has no end yet, and a finding of its own.
	}
	for _, connection := range connections {
		if connection.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && connection.GetPeerNodeId() == sibling {
			return
		}
	}
	f := aboutGroup(slimcppb.Reason_REASON_PEER_MISSING, group, "nodes %s and %s are not connected as peers, and the messages must pass between them",
		min(step.From, step.To), max(step.From, step.To))
	t.Findings.add(f.withImpact(Loss).dueTo(ofNode(step.From), ofNode(step.To)))
	t.Lines = append(t.Lines, f.Text())
}

// explainSiblings names the nodes at which the messages for a name may meet a faulty route between siblings.
func (t *tracer) explainSiblings(wanted Pattern, group string, callers []string) {
	var faulty []string
	for record := range t.view.Instances(wanted.Name) {
		if wanted.matches(record.Name) && len(faulty) < maxNamed {
			faulty = t.followSiblings(faulty, wanted, record, group, callers)
		}
	}
	if wanted.Any && t.view.HasSeveralSites(wanted.Name) {
		faulty = t.followFirstMessage(faulty, wanted, group)
	}
	for _, id := range atMost(faulty, maxNamed) {
		switch node, _ := t.view.Node(id); {
		case IsCutOff(node):
			t.risk(unheard(node, "nothing shows where it passes messages on to").withRemedy(`if it is dead, run "slim-cp node forget %s"`, id))
		case node.Silent:
			t.risk(unheard(node, "nothing shows which messages it gets, or where it passes them on to"))
		default:
			t.risk(t.siblingRoutes(node))
		}
	}
}

// followFirstMessage adds the nodes to faulty that mislead the first message of a session. In each
// group that message may change to the route of another instance, so it also comes over links that
// lie on no path from the caller.
func (t *tracer) followFirstMessage(faulty []string, wanted Pattern, group string) []string {
	w := t.walkService(wanted.Name)
	w.follow("", group)
	for _, step := range slices.SortedFunc(maps.Keys(w.longest), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		link, linked := t.view.LinkBetween(step[0], step[1])
		if !linked {
			continue
		}
		if entry, ok := t.view.Node(link.End(step[1])); ok && isUnheard(entry) && !slices.Contains(faulty, entry.ID) {
			faulty = append(faulty, entry.ID) // It may keep routes to instances that have ended.
		} else if ok && t.inDoubt(entry.Group) {
			for record := range t.view.Instances(wanted.Name) {
				if len(faulty) < maxNamed {
					faulty = t.followSiblings(faulty, wanted, record, step[1], []string{entry.ID})
				}
			}
		}
	}
	return faulty
}

// inDoubt reports whether a node of a group has faulty routes to its siblings, or cannot be asked.
func (t *tracer) inDoubt(group string) bool {
	return t.view.AnyMember(group, func(node *fsm.Node) bool { return SiblingFaults(node) != nil || IsCutOff(node) || node.Silent })
}

// followSiblings follows one name from group to group, and adds the nodes that mislead it to faulty.
// In each group a message takes one step between siblings: from the node where it starts or comes
// in, to an announcer or to the gateway of the next hop.
func (t *tracer) followSiblings(faulty []string, wanted Pattern, record *fsm.NameRecord, group string, callers []string) []string {
	paths := t.view.Paths(t.view.ClassOf(record))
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
			if link, ok := t.view.LinkBetween(here, hop.Peer); ok && entries[hop.Peer] == nil {
				exits, entries[hop.Peer] = append(exits, link.End(here)), []string{link.End(hop.Peer)}
				queue = append(queue, hop.Peer)
			}
		}
		for _, id := range entries[here] {
			if len(exits) > 0 && !slices.Contains(exits, id) && len(t.Handovers) < maxPathNodes {
				t.Handovers = append(t.Handovers, Handover{id, exits[0]})
			}
			for _, suspect := range t.suspects(id, wanted, record, exits) {
				if !slices.Contains(faulty, suspect) {
					faulty = append(faulty, suspect)
				}
			}
		}
	}
	return faulty
}

// suspects returns the nodes whose faults may concern a name on its step from a node to the exits
// of its group, and those of which that is not known. When two siblings lose their connection, the one
// with the lower id keeps its routes and looks well. Only the other's list shows that they lead nowhere.
func (t *tracer) suspects(id string, wanted Pattern, record *fsm.NameRecord, exits []string) (found []string) {
	entry, ok := t.view.Node(id)
	if !ok || len(exits) == 0 {
		return nil
	}
	if misleads(entry, wanted, record, exits) || wanted.Any && entry.Connected() && entry.Silent { // Its instances and their routes may be outdated.
		found = append(found, id)
	}
	if isGateway(id, record, exits) {
		return found
	}
	for sibling := range t.view.Members(entry.Group) { // A stale route may lead to any silent sibling.
		switch node, _ := t.view.Node(sibling); {
		case sibling == id, !slices.Contains(exits, sibling) && (!node.Silent || !node.Connected()):
		case IsCutOff(node), node.Silent, sibling > id && SiblingFaults(node) != nil && lacksRoutesTo(node.SiblingFaults, id):
			found = append(found, sibling)
		case IsCutOff(entry), entry.Silent:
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
func misleads(node *fsm.Node, wanted Pattern, record *fsm.NameRecord, exits []string) bool {
	faults := SiblingFaults(node)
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

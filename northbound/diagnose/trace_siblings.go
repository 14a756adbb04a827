package diagnose

import (
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/shell"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// SiblingHop is a step of a message from a node to its sibling, given by their ids.
type SiblingHop struct{ From, To string }

// CheckPeerConnection adds a finding if connections, the connection list of step.From, has no peer connection to step.To.
func (t *Trace) CheckPeerConnection(step SiblingHop, connections []*controllerpb.ConnectionEntry) {
	group, sibling, _ := strings.Cut(step.To, "/")
	if sibling == "" {
		return // no node has claimed the next link yet, which has a finding of its own
	}
	for _, connection := range connections {
		if connection.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && connection.GetPeerNodeId() == sibling {
			return
		}
	}
	f := groupFinding(slimcppb.Reason_REASON_PEER_MISSING, group, "nodes %s and %s are not connected as peers, and the messages must pass between them",
		min(step.From, step.To), max(step.From, step.To))
	t.Findings.add(f.withImpact(Loss).withRelated(nodeSubject(step.From), nodeSubject(step.To)))
	t.Lines = append(t.Lines, f.Text())
}

// explainSiblingFaults adds to the trace the nodes at which the messages for a name may meet a faulty
// route between siblings.
func (t *tracer) explainSiblingFaults(wanted NamePattern, group string, callers []string) {
	var faulty []string
	for record := range t.view.Instances(wanted.Name) {
		if wanted.matches(record.Name) && len(faulty) < maxListed {
			faulty = t.appendMisroutingNodes(faulty, wanted, record, group, callers)
		}
	}
	if wanted.AnyInstance && t.view.HasSeveralSites(wanted.Name) {
		faulty = t.appendFirstMessageMisrouters(faulty, wanted, group)
	}
	for _, id := range atMost(faulty, maxListed) {
		switch node, _ := t.view.Node(id); {
		case IsCutOff(node):
			t.addRiskFinding(unknownStateFinding(node, "nothing shows where it passes messages on to").
				withRemedy(`if it is dead, run "%s"`, shell.Command("slim-cp node forget %s", id)))
		case node.Silent:
			t.addRiskFinding(unknownStateFinding(node, "nothing shows which messages it gets, or where it passes them on to"))
		default:
			t.addRiskFinding(t.checkSiblingRoutes(node))
		}
	}
}

// appendFirstMessageMisrouters appends to faulty the nodes that may misroute the first message of a session. In
// each group that message may change to the route of another instance, so it also comes over links that
// lie on no path from the caller.
func (t *tracer) appendFirstMessageMisrouters(faulty []string, wanted NamePattern, group string) []string {
	w := t.walkService(wanted.Name)
	w.longestPath("", group)
	for _, step := range slices.SortedFunc(maps.Keys(w.longestPaths), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		link, linked := t.view.LinkBetween(step[0], step[1])
		if !linked {
			continue
		}
		if entry, ok := t.view.Node(link.End(step[1])); ok && isCutOffOrSilent(entry) && !slices.Contains(faulty, entry.ID) {
			faulty = append(faulty, entry.ID) // The node may keep routes to instances that have ended.
		} else if ok && t.groupMayMisroute(entry.Group) {
			for record := range t.view.Instances(wanted.Name) {
				if len(faulty) < maxListed {
					faulty = t.appendMisroutingNodes(faulty, wanted, record, step[1], []string{entry.ID})
				}
			}
		}
	}
	return faulty
}

// groupMayMisroute reports whether a node of a group has faulty routes to its siblings, or is cut off or silent.
func (t *tracer) groupMayMisroute(group string) bool {
	return t.view.AnyMember(group, func(node *fsm.Node) bool { return SiblingFaults(node) != nil || IsCutOff(node) || node.Silent })
}

// appendMisroutingNodes follows one name from group to group, and appends to faulty the nodes that may
// misroute it. In each group a message takes one step between siblings: from the node where it starts
// or comes in, to an announcer or to the gateway of the next hop.
func (t *tracer) appendMisroutingNodes(faulty []string, wanted NamePattern, record *fsm.NameRecord, group string, callers []string) []string {
	paths := t.view.Paths(t.view.ClassOf(record))
	entries := map[string][]string{group: callers} // by group, the nodes where the message starts or enters; never iterated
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
			if len(exits) > 0 && !slices.Contains(exits, id) && len(t.SiblingHops) < fsm.MaxPathNodes {
				t.SiblingHops = append(t.SiblingHops, SiblingHop{id, exits[0]})
			}
			for _, suspect := range t.misroutingCandidates(id, wanted, record, exits) {
				if !slices.Contains(faulty, suspect) {
					faulty = append(faulty, suspect)
				}
			}
		}
	}
	return faulty
}

// misroutingCandidates returns the nodes whose faults may affect a name's messages inside one group,
// and the nodes for which that is unknown. The messages go from node id to exits: the group's nodes
// that announce the name or send it over a link. The exits are checked too: when two siblings lose
// their connection, the one with the lower id keeps its routes and looks healthy, and only the other's
// route list shows that those routes lead nowhere.
func (t *tracer) misroutingCandidates(id string, wanted NamePattern, record *fsm.NameRecord, exits []string) (found []string) {
	entry, ok := t.view.Node(id)
	if !ok || len(exits) == 0 {
		return nil
	}
	if mayMisroute(entry, wanted, record, exits) || wanted.AnyInstance && entry.Connected() && entry.Silent { // A silent node's instances and their routes may be outdated.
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
		case hidesFromSiblings(node, record.Name):
			found = append(found, sibling)
		case IsCutOff(entry), entry.Silent:
			found = append(found, id)
		}
	}
	return found
}

// hidesFromSiblings reports whether a node may have told its siblings wrong hashes for a name, because it
// lists the name's service with the suffix of a pinned route.
func hidesFromSiblings(node *fsm.Node, name fsm.Name) bool {
	if !node.ListsPinnedText() {
		return false
	}
	listed := node.SiblingFaults.Stale
	return listed.Count > uint64(len(listed.Names)) || slices.ContainsFunc(listed.Names, func(instance fsm.Name) bool {
		instance.ID = name.ID
		return instance == name
	})
}

func lacksRoutesTo(faults *fsm.SiblingFaults, sibling string) bool {
	return slices.Contains(faults.Missing.Siblings, sibling) || len(faults.Missing.Siblings) == fsm.MaxFaultyRoutes
}

// isGateway reports whether a node sends a name's messages over a link of its own, and so needs no
// sibling. A node prefers its link to any peer, but prefers a peer to its own connected application.
func isGateway(id string, record *fsm.NameRecord, exits []string) bool {
	return slices.Contains(exits, id) && !slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == id })
}

// mayMisroute reports whether a node's faulty routes to its siblings may affect a name that has to
// reach one of the nodes in exits. A node that lacks some names of a sibling learns no new names from
// that sibling either.
func mayMisroute(node *fsm.Node, wanted NamePattern, record *fsm.NameRecord, exits []string) bool {
	faults := SiblingFaults(node)
	if faults == nil || node.ListsPinnedText() {
		return false
	}
	cut := func(routes fsm.FaultyRoutes) bool { return routes.Count > uint64(len(routes.Names)) }
	needsSibling := slices.ContainsFunc(exits, func(exit string) bool { return exit != node.ID && lacksRoutesTo(faults, exit) })
	if needsSibling && (slices.Contains(faults.Missing.Names, record.Name) || cut(faults.Missing) || record.Revision > faults.Index) {
		return true
	}
	return !isGateway(node.ID, record, exits) && (slices.ContainsFunc(faults.Stale.Names, wanted.matches) || cut(faults.Stale))
}

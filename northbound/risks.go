package northbound

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

const (
	// maxPathNodes is how many nodes a message passes before its time to live runs out.
	maxPathNodes = 6
	// maxGoals bounds how many groups of one channel are checked for paths that are too long.
	maxGoals = 4
	// maxServices bounds how many services with instances in several groups are checked for that.
	maxServices = 200
)

// riskReasons are the reasons for which messages can be lost although every node holds what it
// should.
var riskReasons = []slimcppb.Reason{
	slimcppb.Reason_REASON_GROUP_DISCONNECTED, slimcppb.Reason_REASON_LINK_END_GONE, slimcppb.Reason_REASON_NODE_HUNG,
	slimcppb.Reason_REASON_ROUTE_STALE, slimcppb.Reason_REASON_PATH_TOO_LONG, slimcppb.Reason_REASON_DUPLICATE_NODE_ID,
}

// risks returns what is known to lose messages, as warnings.
func (e *explainer) risks() []finding {
	var found []finding
	add := func(reason slimcppb.Reason, text string, groups ...string) {
		if text != "" {
			found = append(found, finding{reason: reason, warning: true, text: text, groups: groups})
		}
	}
	for group := range e.view.Groups() {
		if e.isDown(group) {
			add(slimcppb.Reason_REASON_GROUP_DISCONNECTED, fmt.Sprintf("group %s has no connected node", group.Name), group.Name)
		}
	}
	for link := range e.view.Links() {
		add(slimcppb.Reason_REASON_LINK_END_GONE, e.endGone(link), link.SourceGroup, link.DestGroup)
		add(slimcppb.Reason_REASON_NODE_HUNG, e.hungDial(link), link.SourceGroup, link.DestGroup)
	}
	for node := range e.view.Nodes() {
		add(slimcppb.Reason_REASON_ROUTE_STALE, e.staleRoutes(node), node.Group)
	}
	for _, class := range e.view.NameClasses() {
		if path, text := e.longPath(class); path != nil {
			add(slimcppb.Reason_REASON_PATH_TOO_LONG, text, path...)
		}
	}
	return slices.Concat(found, e.longSessions(), e.duplicateIDs())
}

// duplicateIDs finds the nodes whose id seems to be that of two processes (protocol S4). The
// applications of the earlier process get no routes.
func (e *explainer) duplicateIDs() (found []finding) {
	for node := range e.view.Nodes() {
		if older, newer, duplicate := node.Duplicate(e.view.Clock()); duplicate {
			text := fmt.Sprintf("two processes with one id: %s has been connected from %s since %s and from %s since %s; the later one gets the commands",
				node.ID, older.PeerAddress, e.at(older.RegisteredAt), newer.PeerAddress, e.at(newer.RegisteredAt))
			found = append(found, finding{reason: slimcppb.Reason_REASON_DUPLICATE_NODE_ID, warning: true, text: text, groups: []string{node.Group}})
		}
	}
	return found
}

// riskWarnings records the risks and returns their texts. A group that other findings already
// name as not connected is left out.
func (e *explainer) riskWarnings() []string {
	named := map[string]bool{}
	for _, f := range e.findings {
		if f.reason == slimcppb.Reason_REASON_GROUP_DISCONNECTED && f.warning {
			for _, group := range f.groups {
				record, known := e.view.Group(group)
				named[group] = !known || record.Present == 0
			}
		}
	}
	var lines []string
	for _, risk := range e.risks() {
		e.atRisk = true
		if risk.reason != slimcppb.Reason_REASON_GROUP_DISCONNECTED || !named[risk.groups[0]] {
			lines = append(lines, e.warning(risk.reason, risk.text, risk.groups...))
		}
	}
	return lines
}

// endGone says that a link which the state has as standing has lost an end; empty if it has not.
// An accepting node that has only lost its replica keeps its links, and so does a held node.
func (e *explainer) endGone(link *fsm.Link) string {
	if link.Status != fsm.LinkApplied {
		return ""
	}
	for _, id := range []string{link.SourceNode, link.DestNode} {
		node, ok := e.view.Node(id)
		if ok && !node.Connected() && !node.Held() && (id == link.SourceNode || node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED) {
			return fmt.Sprintf("link %s of groups %s and %s is probably down: node %s at its end is not connected",
				link.ID, link.SourceGroup, link.DestGroup, id)
		}
	}
	return ""
}

// unwatched says that neither end of a link could report its loss; the text is empty if one could.
func (e *explainer) unwatched(link *fsm.Link) (slimcppb.Reason, string) {
	source, _ := e.view.Node(link.SourceNode)
	if dest, ok := e.view.Node(link.DestNode); !ok || dest.Connected() && !dest.Silent || source == nil || !isUnheard(source) {
		return slimcppb.Reason_REASON_UNSPECIFIED, ""
	}
	state := map[bool]string{true: "is cut off", false: "does not answer"}[isCutOff(source)]
	return nodeReason(source), fmt.Sprintf("node %s %s, so nothing shows whether link %s works: node %s at its other end cannot be asked either", source.ID, state, link.ID, link.DestNode)
}

// hungDial says that a node hangs, or hung, in the dial of a link, and what to do; empty if none did.
func (e *explainer) hungDial(link *fsm.Link) string {
	if link.Gone || link.HungAt == 0 { // A dial goes on after its link was removed.
		return ""
	}
	const mend = "make that endpoint answer with a certificate that the node trusts, and with the tls_version of the node's outbound_clients"
	switch source, ok := e.view.Node(link.SourceNode); {
	case ok && source.Silent:
		return fmt.Sprintf("node %s hangs in a dial to %s and takes no routes: %s, or restart all nodes of its group with a bounded backoff in their outbound_clients",
			source.ID, shown(push.EndpointURL(link)), mend)
	case link.Live() && e.view.Withheld(link):
		return fmt.Sprintf("node %s does not dial %s, since a sibling hung in that dial: %s, then restart this node or node %s",
			link.SourceNode, shown(push.EndpointURL(link)), mend, link.EndpointNode)
	}
	return ""
}

// staleRoutes says that a node keeps routes which mislead messages, and what ends them; empty if
// it keeps none.
func (e *explainer) staleRoutes(node *fsm.Node) string {
	for _, id := range node.StaleLinks {
		if link, ok := e.view.Link(id); !ok || !link.Live() || link.End(node.Group) != node.ID {
			return fmt.Sprintf("node %s keeps routes over the former link %s, and loses messages until that connection ends: "+
				"it notices a dead one in seconds only with a keepalive on its server, such as keepalive: {time: 3s, timeout: 5s}; "+
				"if the other end runs but is cut off, stop that or block it with a firewall", node.ID, shown(id))
		}
	}
	if len(node.StaleLinks) == 0 {
		return ""
	}
	return fmt.Sprintf("node %s keeps routes over link %s that are no longer wanted: messages can be lost or arrive twice "+
		"until the link is made anew or, after a restore, until all nodes have been read", node.ID, node.StaleLinks[0])
}

// longPath returns one path of a class of names that is too long, with its text; nil if none is.
func (e *explainer) longPath(class *fsm.NameClass) ([]string, string) {
	forest := e.view.Paths(class.Class)
	for _, goal := range class.Groups[:min(len(class.Groups), maxGoals)] {
		for group := range e.view.Groups() {
			path := forest.Path(group.Name, goal)
			if text := e.tooLong(path, class.Records); text != "" {
				return path, text
			}
		}
	}
	return nil, ""
}

// tooLong says that messages over a path of groups would pass too many nodes on their way to
// one of the names; empty if they would not.
func (e *explainer) tooLong(path []string, records []*fsm.NameRecord) string {
	if 2*len(path) <= maxPathNodes { // a group takes two nodes at most
		return ""
	}
	count, first, record := e.nodesOn(path, records)
	if count == 0 {
		return "" // the link is the trouble
	}
	from := "group " + path[0]
	if group, ok := e.view.Group(path[0]); ok && group.Present > 1 && count <= maxPathNodes {
		count, from = count+1, "the siblings of node "+first
	}
	if count <= maxPathNodes {
		return ""
	}
	return fmt.Sprintf("messages from %s to %v would pass %d nodes (%s), and a message passes %d at most: link the groups more directly",
		from, record.Name, count, strings.Join(path, " → "), maxPathNodes)
}

// nodesOn counts the nodes that a message passes from the first gateway of a path to the farthest
// of some names, and returns that gateway and that name. The count is 0 if a link lacks an end.
func (e *explainer) nodesOn(path []string, records []*fsm.NameRecord) (count int, first string, farthest *fsm.NameRecord) {
	var nodes []string
	for i := range len(path) - 1 {
		link, ok := e.view.LinkBetween(path[i], path[i+1])
		if !ok || link.DestNode == "" {
			return 0, "", nil
		}
		nodes = append(nodes, link.End(path[i]), link.End(path[i+1]))
	}
	if nodes = slices.Compact(nodes); len(nodes) == 0 || len(records) == 0 {
		return 0, "", nil
	}
	if at := slices.IndexFunc(records, func(record *fsm.NameRecord) bool {
		return !slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == nodes[len(nodes)-1] })
	}); at >= 0 {
		return len(nodes) + 1, nodes[0], records[at]
	}
	return len(nodes), nodes[0], records[0]
}

// spreadServices yields the services with instances in several groups, maxServices at most.
func (e *explainer) spreadServices() iter.Seq[fsm.Name] {
	return func(yield func(fsm.Name) bool) {
		var last fsm.Name
		checked := 0
		for record := range e.view.Names() {
			service := record.Name
			if service.ID = fsm.NoInstance; service == last || !e.view.HasSeveralSites(service) {
				continue
			}
			if last, checked = service, checked+1; checked > maxServices || !yield(service) {
				return
			}
		}
	}
}

// longSessions returns a finding for each service whose sessions begin with a message that passes
// too many nodes. That message goes on from instance to instance, so its way can be longer than
// the path to any one of them.
func (e *explainer) longSessions() (found []finding) {
	for service := range e.spreadServices() {
		w := e.walkService(service)
		if 2*w.mostGroups() <= maxPathNodes { // a group takes two nodes at most
			continue
		}
		for group := range e.view.Groups() {
			way := w.follow("", group.Name)
			if text := e.longSession(w, way); text != "" {
				found = append(found, finding{reason: slimcppb.Reason_REASON_PATH_TOO_LONG, warning: true, text: text, groups: way})
				break
			}
		}
	}
	return found
}

// longSession says that the first message of a session would pass too many nodes; empty if it would not.
func (e *explainer) longSession(w *serviceWalk, way []string) string {
	text := e.tooLong(way, w.hosts[way[len(way)-1]])
	if len(w.classes) < 2 || w.circles || text == "" {
		return ""
	}
	return strings.Replace(text, "messages", "first messages of sessions", 1) + ", or use prefer: nearest"
}

package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxInstances bounds how many instances a trace describes. It still checks all of them.
const maxInstances = 20

// NamePattern matches one name, or all instances of a service.
type NamePattern struct {
	Name        fsm.Name
	AnyInstance bool
}

func (p NamePattern) matches(name fsm.Name) bool {
	if p.AnyInstance {
		name.ID = p.Name.ID
	}
	return name == p.Name
}

func (p NamePattern) String() string {
	if p.AnyInstance {
		return fsm.ServiceOf(p.Name)
	}
	return p.Name.String()
}

func (p NamePattern) subject() Subject {
	if p.AnyInstance {
		return serviceSubject(p.String())
	}
	return nameSubject(p.Name)
}

// RouteQuery requests a trace of the messages for a name, sent from a group or a node.
type RouteQuery struct {
	Name NamePattern
	From string
	// Caller, if it is set, is the application whose replies are followed too.
	Caller *NamePattern
}

// TraceRoute traces the messages that q describes.
func TraceRoute(in Input, q RouteQuery) *Trace {
	t := newTracer(in)
	t.explainRoute(q.Name, q.From)
	if q.Caller != nil {
		t.explainReplies(q.Name, *q.Caller, q.From)
	}
	return &t.Trace
}

func (t *tracer) explainRoute(wanted NamePattern, from string) {
	group, callers := t.resolveCallers(from)
	t.traceGroup(group)
	if node, ok := t.view.Node(from); ok && node.Group != "" && !node.Connected() {
		t.addRiskFinding(nodeFinding(slimcppb.Reason_REASON_NODE_DISCONNECTED, node, "node %s is not connected, so its routes are not known", node.ID))
	}
	t.explainNames(wanted, group)
	t.explainSiblingFaults(wanted, group, callers)
	t.checkNodesSurelyPassed(callers...)
}

// resolveCallers returns the group and the sending nodes for a group name or a node id: the group's
// connected nodes, or that one node.
func (t *tracer) resolveCallers(groupOrNode string) (group string, nodes []string) {
	if node, ok := t.view.Node(groupOrNode); ok && node.Group != "" {
		return node.Group, []string{node.ID}
	}
	return groupOrNode, slices.Collect(t.view.ConnectedMembers(groupOrNode))
}

// explainNames follows messages from a group to every name that matches. An instance to which the group
// has no route is no fault as long as another instance serves the group.
func (t *tracer) explainNames(wanted NamePattern, group string) {
	t.explainRule(wanted)
	var withheld Findings
	var routed []*fsm.NameRecord
	omitted, failuresBefore := 0, t.failureCount
	for record := range t.view.Instances(wanted.Name) {
		if !wanted.matches(record.Name) {
			continue
		}
		if !t.hasRoute(t.view.ClassOf(record), group) {
			reporter := t
			if len(withheld) >= maxInstances {
				reporter = t.scratchTracer()
			}
			withheld.add(reporter.explainMissingRoute(record, group))
			continue
		}
		routed = append(routed, record)
		if len(routed) <= maxInstances || t.failureCount == failuresBefore && !t.wouldArrive(record, group) {
			t.explainName(record, group)
		} else {
			omitted++
		}
	}
	if len(routed) == 0 && len(withheld) > 0 {
		t.reportMissingRoutes(withheld)
	}
	if wanted.AnyInstance {
		t.explainService(wanted, group)
	}
	if t.failureCount == failuresBefore {
		t.addRiskFinding(t.checkEndedInstances(routed))
	}
	t.explainRequired(wanted)
	if omitted > 0 {
		t.addLine("more instances that are announced: %d; name one to have it explained", omitted)
	}
	if len(routed)+len(withheld) == 0 {
		t.explainUnannounced(wanted)
	}
}

// wouldArrive reports whether messages from a group reach an instance, without adding to the trace.
func (t *tracer) wouldArrive(record *fsm.NameRecord, group string) bool {
	scratch := t.scratchTracer()
	scratch.explainName(record, group)
	return scratch.Works()
}

// explainName follows messages for a name from a group to all that announce it, as far as the segments let them.
func (t *tracer) explainName(record *fsm.NameRecord, group string) {
	t.explainAnnouncers(record)
	for _, goal := range t.view.ClassOf(record).Groups() {
		switch path := t.pathsFrom(group, record, false).pathTo(goal); {
		case goal == group:
			t.addLine("group %s announces %v itself: its nodes pass the messages on among themselves", group, record.Name)
			t.checkNodesMaybePassed(t.view.Members(group))
		case path != nil:
			t.explainDetour(path, t.pathsFrom(group, record, true).pathTo(goal))
			t.explainPath(path, record)
		case t.view.Forest([]string{goal}).Path(group, goal) != nil:
			t.explainNoRouteToGroup(record, group, goal)
		default:
			t.addDetail("%s", t.describeIsolation(group, goal))
		}
	}
}

func (t *tracer) explainAnnouncers(record *fsm.NameRecord) {
	nodes := map[string][]string{} // node ids by group; never iterated, so its order does not matter
	for _, announcer := range record.Announcers {
		nodes[announcer.Group] = append(nodes[announcer.Group], announcer.NodeID)
	}
	for _, group := range record.Groups() {
		segments := t.segmentsWith(func(s fsm.SegmentInfo) bool { return slices.Contains(s.Groups, group) })
		where := "which is in no segment"
		if len(segments) > 0 {
			where = "which is in " + segmentsText(segments)
		}
		t.addLine("%v is announced in group %s, %s, by %s", record.Name, group, where, joinFirstFew(nodes[group]))
		t.reportAbsentNodes(slices.Values(nodes[group]))
	}
	if alone := nodes[""]; len(alone) > 0 {
		t.addLine("%v is announced by %s, which belongs to no group: nobody has a route to it", record.Name, joinFirstFew(alone))
	}
}

// describeIsolation describes why messages do not get from one group to another.
func (t *tracer) describeIsolation(from, to string) string {
	if tenant := t.blockingTenantBetween(from, to); tenant != "" {
		return fmt.Sprintf("there is no way from group %s to group %s: it would pass tenant %s, which the guard lets relay only names that it announces",
			from, to, tenant)
	}
	if missing := t.emptyGroupsBetween(from, to); len(missing) > 0 {
		return fmt.Sprintf("there is no way from group %s to group %s: the topology joins them through %s, where no node is connected",
			from, to, groupsText(missing))
	}
	both := t.segmentsWith(func(s fsm.SegmentInfo) bool {
		return slices.Contains(s.Groups, from) && slices.Contains(s.Groups, to)
	})
	if len(both) == 0 {
		return fmt.Sprintf("group %s is isolated from group %s: no segment holds both", from, to)
	}
	return fmt.Sprintf("there is no way from group %s to group %s within %s: groups between them have no node, or nothing links them",
		from, to, segmentsText(both))
}

// explainDetour adds a line for each unusable link that the configured path has and the actual path avoids.
func (t *tracer) explainDetour(path, configured []string) {
	if slices.Equal(path, configured) {
		return
	}
	for i := range max(len(configured)-1, 0) {
		if a, b := configured[i], configured[i+1]; t.view.Blocked(a, b) {
			t.addLine("the path avoids the link between groups %s and %s: %s", a, b, t.whyLinkAvoided(a, b))
		}
	}
}

// explainPath checks every hop of a path.
func (t *tracer) explainPath(path []string, record *fsm.NameRecord) {
	t.addLine("messages for %v go %s", record.Name, strings.Join(path, " → "))
	t.traceHubs(path)
	tracedPath := &slimcppb.Way{Groups: path}
	for i, to := range path[1:] {
		works := t.traceHop(path[i], to, record)
		tracedPath.HopsWork = append(tracedPath.HopsWork, works)
		if t.Path == nil || !works && !slices.Contains(t.Path.GetHopsWork(), false) {
			t.Path = tracedPath
		}
		if link, linked := t.view.LinkBetween(path[i], to); linked {
			t.traceLinkEnds(link)
			t.traceStalls(path[i], to)
		}
	}
	if last := len(path) - 1; t.isLinkBroken(path[last-1], path[last]) {
		t.reportDownHub(path[last])
	}
	for _, group := range path { // any node of the group counts: one that is no gateway of this path also advertises its routes to its siblings
		t.checkNodesMaybePassed(t.view.Members(group))
	}
	t.addLossFinding(t.checkPathLength("messages", path, []*fsm.NameRecord{record}))
}

// traceHop describes a name's hop from one group to the next, and reports whether its route is applied.
func (t *tracer) traceHop(from, to string, record *fsm.NameRecord) bool {
	hop := from + " → " + to
	link, linked := t.view.LinkBetween(from, to)
	if !linked {
		t.addDetail("%s: PENDING: %s", hop, t.traceMissingLink(from, to))
		return false
	}
	node, known := t.view.Node(link.End(from))
	if !known {
		t.addDetail("%s: PENDING: no node of group %s holds link %s: %s", hop, from, link.ID, strings.Join(t.describeLinkState(link), "; "))
		t.recordFinding(cmp.Or(t.checkLinkDown(link), linkFinding(slimcppb.Reason_REASON_LINK_PENDING, link, "no node of group %s holds link %s", from, link.ID)), Loss)
		return false
	}
	hop += fmt.Sprintf(": node %s over link %s is", node.ID, link.ID)
	switch status, why := t.routeStatus(link, node, record); {
	case status == fsm.RouteApplied:
		t.addDetail("%s APPLIED", hop)
		return true
	case link.Status != fsm.LinkApplied:
		t.addDetail("%s PENDING: %s", hop, strings.Join(t.describeLinkState(link), "; "))
		t.recordFinding(t.checkLinkDown(link), Loss)
	case status == fsm.RouteFailed:
		t.addDetail("%s FAILED: %s", hop, why)
		t.recordFinding(nodeFinding(slimcppb.Reason_REASON_ROUTE_FAILED, node, "node %s has refused its route to %v: %s", node.ID, record.Name, why), Loss)
	default:
		t.tracePendingRoute(node, record, why)
		t.addDetail("%s PENDING: %s", hop, why)
	}
	return false
}

func (t *tracer) tracePendingRoute(node *fsm.Node, record *fsm.NameRecord, why string) {
	if node.Silent { // The node may hang in the dial of any of its links.
		for link := range t.view.LinksOf(node.ID) {
			t.addRiskFinding(t.checkHungDial(link))
		}
	}
	f := nodeFinding(slimcppb.Reason_REASON_ROUTE_PENDING, node, "node %s has not confirmed its route to %v: %s", node.ID, record.Name, why)
	if absence := t.checkNodeUnavailable(node); absence != nil {
		f.withRelated(absence.Subject).withRemedy("%s", reasons[absence.Reason].remedy)
	}
	// The messages are surely lost only if the name is newer than the log index that the node has
	// acknowledged. The node may still have the route of an older name.
	if record.Revision > node.Acked {
		f.Impact = Loss
	}
	t.recordFinding(f, f.Impact)
}

// namePaths has the paths that the messages for a name take from one group.
type namePaths struct {
	from          string
	previousGroup map[string]string // maps each reached group to the group before it; never iterated
}

type pathsKey struct {
	from            string
	class           fsm.Class
	assumeLinksWork bool
}

// pathsFrom returns the paths that a name's messages take from a group or, with assumeLinksWork, would
// take if every link worked. A name's hops form a forest (protocol N3), so there is at most one path to
// each group.
func (t *tracer) pathsFrom(group string, record *fsm.NameRecord, assumeLinksWork bool) namePaths {
	key := pathsKey{group, t.view.ClassOf(record), assumeLinksWork}
	if known, ok := t.pathCache[key]; ok {
		return known
	}
	forwards := t.view.Forwards
	if assumeLinksWork {
		forwards = t.view.ForwardsIfUsable
	}
	p := namePaths{from: group, previousGroup: map[string]string{group: ""}}
	for queue := []string{group}; len(queue) > 0; queue = queue[1:] {
		here := queue[0]
		for peer := range t.view.Groups() {
			_, reached := p.previousGroup[peer.Name]
			if !reached && t.view.Allowed(here, peer.Name) && forwards(&fsm.Link{SourceGroup: here, DestGroup: peer.Name}, here, record) {
				p.previousGroup[peer.Name] = here
				queue = append(queue, peer.Name)
			}
		}
	}
	t.pathCache[key] = p
	return p
}

// pathTo returns the groups on the path to goal, both ends included, or nil if there is no path.
func (p namePaths) pathTo(goal string) []string {
	if _, reached := p.previousGroup[goal]; !reached {
		return nil
	}
	path := []string{goal}
	for at := goal; at != p.from; {
		at = p.previousGroup[at]
		path = append(path, at)
	}
	slices.Reverse(path)
	return path
}

package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxInstances bounds of how many instances a trace tells. It checks them all.
const maxInstances = 20

// Pattern is a name, or all instances of one.
type Pattern struct {
	Name fsm.Name
	Any  bool
}

func (p Pattern) matches(name fsm.Name) bool {
	if p.Any {
		name.ID = p.Name.ID
	}
	return name == p.Name
}

func (p Pattern) String() string {
	if p.Any {
		return fsm.ServiceOf(p.Name)
	}
	return p.Name.String()
}

func (p Pattern) subject() Subject {
	if p.Any {
		return ofService(p.String())
	}
	return ofName(p.Name)
}

// Query asks how messages for a name go from a group or a node.
type Query struct {
	Name Pattern
	From string
	// Caller, if it is set, is the application whose replies are followed too.
	Caller *Pattern
}

// Route answers a query.
func Route(in Input, q Query) *Trace {
	t := newTracer(in)
	t.explainRoute(q.Name, q.From)
	if q.Caller != nil {
		t.explainReplies(q.Name, *q.Caller, q.From)
	}
	return &t.Trace
}

func (t *tracer) explainRoute(wanted Pattern, from string) {
	group, callers := t.callers(from)
	t.passGroup(group)
	if node, ok := t.view.Node(from); ok && node.Group != "" && !node.Connected() {
		t.risk(aboutNode(slimcppb.Reason_REASON_NODE_DISCONNECTED, node, "node %s is not connected, so its routes are not known", node.ID))
	}
	t.explainNames(wanted, group)
	t.explainSiblings(wanted, group, callers)
	t.needNodes(callers...)
}

// callers returns the group that an operator means, and the nodes from which messages start: those
// of the group that are connected, or the one whose id was given.
func (t *tracer) callers(groupOrNode string) (group string, nodes []string) {
	if node, ok := t.view.Node(groupOrNode); ok && node.Group != "" {
		return node.Group, []string{node.ID}
	}
	return groupOrNode, slices.Collect(t.view.ConnectedMembers(groupOrNode))
}

// explainNames follows messages from a group to every name that fits. An instance to which the group has no
// route is no fault as long as another one serves it.
func (t *tracer) explainNames(wanted Pattern, group string) {
	t.sayRule(wanted)
	var withheld Findings
	routed, untold, failuresBefore := 0, 0, t.failures
	for record := range t.view.Instances(wanted.Name) {
		if !wanted.matches(record.Name) {
			continue
		}
		if !t.hasRoute(t.view.ClassOf(record), group) {
			teller := t
			if len(withheld) >= maxInstances {
				teller = t.scratch()
			}
			withheld.add(teller.withheld(record, group))
			continue
		}
		routed++
		if routed <= maxInstances || t.failures == failuresBefore && !t.arrives(record, group) {
			t.explainName(record, group)
		} else {
			untold++
		}
	}
	if routed == 0 && len(withheld) > 0 {
		t.failWithheld(withheld)
	}
	if wanted.Any {
		t.explainService(wanted, group)
	}
	if untold > 0 {
		t.say("more instances that are announced: %d; name one to have it explained", untold)
	}
	if routed+len(withheld) == 0 {
		t.explainUnannounced(wanted)
	}
}

// arrives checks an instance without a word.
func (t *tracer) arrives(record *fsm.NameRecord, group string) bool {
	scratch := t.scratch()
	scratch.explainName(record, group)
	return scratch.Works()
}

// explainName follows messages for a name from a group to all that announce it, as far as the segments let them.
func (t *tracer) explainName(record *fsm.NameRecord, group string) {
	t.sayAnnouncers(record)
	for _, goal := range t.view.ClassOf(record).Groups() {
		switch path := t.pathsFrom(group, record, false).to(goal); {
		case goal == group:
			t.say("group %s announces %v itself: its nodes pass the messages on among themselves", group, record.Name)
			t.passNodes(t.view.Members(group))
		case path != nil:
			t.sayDetour(path, t.pathsFrom(group, record, true).to(goal))
			t.explainPath(path, record)
		case t.view.Forest([]string{goal}).Path(group, goal) != nil:
			t.explainNoRoute(record, group, goal)
		default:
			t.detail("%s", t.isolation(group, goal))
		}
	}
}

func (t *tracer) sayAnnouncers(record *fsm.NameRecord) {
	nodes := map[string][]string{} // looked up only
	for _, announcer := range record.Announcers {
		nodes[announcer.Group] = append(nodes[announcer.Group], announcer.NodeID)
	}
	for _, group := range record.Groups() {
		segments := t.segmentsWith(func(s fsm.SegmentInfo) bool { return slices.Contains(s.Groups, group) })
		where := "which is in no segment"
		if len(segments) > 0 {
			where = "which is in " + inSegments(segments)
		}
		t.say("%v is announced in group %s, %s, by %s", record.Name, group, where, some(nodes[group]))
		t.mentionAbsent(slices.Values(nodes[group]))
	}
	if alone := nodes[""]; len(alone) > 0 {
		t.say("%v is announced by %s, which belongs to no group: nobody has a route to it", record.Name, some(alone))
	}
}

// isolation says why messages do not get from one group to another.
func (t *tracer) isolation(from, to string) string {
	if tenant := t.tenantBetween(from, to); tenant != "" {
		return fmt.Sprintf("there is no way from group %s to group %s: it would pass tenant %s, which the guard lets relay only names that it announces",
			from, to, tenant)
	}
	if missing := t.missingBetween(from, to); len(missing) > 0 {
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
		from, to, inSegments(both))
}

// sayDetour says which pairs of groups a path avoids that it would lead over if
// they could have a link.
func (t *tracer) sayDetour(path, configured []string) {
	if slices.Equal(path, configured) {
		return
	}
	for i := range max(len(configured)-1, 0) {
		if a, b := configured[i], configured[i+1]; t.view.Blocked(a, b) {
			t.say("the path avoids the link between groups %s and %s: %s", a, b, t.blockedBy(a, b))
		}
	}
}

// explainPath checks every hop of a path.
func (t *tracer) explainPath(path []string, record *fsm.NameRecord) {
	t.say("messages for %v go %s", record.Name, strings.Join(path, " → "))
	t.passHubs(path)
	way := &slimcppb.Way{Groups: path}
	for i, to := range path[1:] {
		works := t.passHop(path[i], to, record)
		way.HopsWork = append(way.HopsWork, works)
		if t.Way == nil || !works && !slices.Contains(t.Way.GetHopsWork(), false) {
			t.Way = way
		}
		if link, linked := t.view.LinkBetween(path[i], to); linked {
			t.passEnds(link)
			t.passStalls(path[i], to)
		}
	}
	if last := len(path) - 1; t.isBroken(path[last-1], path[last]) {
		t.failHub(path[last])
	}
	for _, group := range path { // A node that is no gateway of this path offers its routes to its siblings too.
		t.passNodes(t.view.Members(group))
	}
	t.fail(t.tooLong("messages", path, []*fsm.NameRecord{record}))
}

// passHop says how a name goes from one group to the next, and reports whether its route is applied.
func (t *tracer) passHop(from, to string, record *fsm.NameRecord) bool {
	hop := from + " → " + to
	link, linked := t.view.LinkBetween(from, to)
	if !linked {
		t.detail("%s: PENDING: %s", hop, t.passUnlinked(from, to))
		return false
	}
	node, known := t.view.Node(link.End(from))
	if !known {
		t.detail("%s: PENDING: no node of group %s holds link %s: %s", hop, from, link.ID, strings.Join(t.linkState(link), "; "))
		t.record(cmp.Or(t.linkDown(link), aboutLink(slimcppb.Reason_REASON_LINK_PENDING, link, "no node of group %s holds link %s", from, link.ID)), Loss)
		return false
	}
	hop += fmt.Sprintf(": node %s over link %s is", node.ID, link.ID)
	switch status, why := t.routeStatus(link, node, record); {
	case status == fsm.RouteApplied:
		t.detail("%s APPLIED", hop)
		return true
	case link.Status != fsm.LinkApplied:
		t.detail("%s PENDING: %s", hop, strings.Join(t.linkState(link), "; "))
		t.record(t.linkDown(link), Loss)
	case status == fsm.RouteFailed:
		t.detail("%s FAILED: %s", hop, why)
		t.record(aboutNode(slimcppb.Reason_REASON_ROUTE_FAILED, node, "node %s has refused its route to %v: %s", node.ID, record.Name, why), Loss)
	default:
		t.passPendingRoute(node, record, why)
		t.detail("%s PENDING: %s", hop, why)
	}
	return false
}

func (t *tracer) passPendingRoute(node *fsm.Node, record *fsm.NameRecord, why string) {
	if node.Silent { // The dial in which it hangs may be that of another link.
		for link := range t.view.LinksOf(node.ID) {
			t.risk(t.hungDial(link))
		}
	}
	f := aboutNode(slimcppb.Reason_REASON_ROUTE_PENDING, node, "node %s has not confirmed its route to %v: %s", node.ID, record.Name, why)
	if absence := t.absence(node); absence != nil {
		f.dueTo(absence.Subject).withRemedy("%s", reasons[absence.Reason].remedy)
	}
	// The node may well have the route of a name that it has confirmed before.
	if record.Revision > node.Acked {
		f.Impact = Loss
	}
	t.record(f, f.Impact)
}

// paths are the ways of a name from one group.
type paths struct {
	from     string
	previous map[string]string // by group that is reached; looked up only
}

type pathsKey struct {
	from     string
	class    fsm.Class
	ifUsable bool
}

// pathsFrom follows a name from a group, as it goes or as it would if all pairs were usable. Its hops form
// a forest (protocol N3), so that there is at most one way to each group.
func (t *tracer) pathsFrom(group string, record *fsm.NameRecord, ifUsable bool) paths {
	key := pathsKey{group, t.view.ClassOf(record), ifUsable}
	if known, ok := t.paths[key]; ok {
		return known
	}
	forwards := t.view.Forwards
	if ifUsable {
		forwards = t.view.ForwardsIfUsable
	}
	p := paths{from: group, previous: map[string]string{group: ""}}
	for queue := []string{group}; len(queue) > 0; queue = queue[1:] {
		here := queue[0]
		for peer := range t.view.Groups() {
			_, reached := p.previous[peer.Name]
			if !reached && t.view.Allowed(here, peer.Name) && forwards(&fsm.Link{SourceGroup: here, DestGroup: peer.Name}, here, record) {
				p.previous[peer.Name] = here
				queue = append(queue, peer.Name)
			}
		}
	}
	t.paths[key] = p
	return p
}

// to returns the groups on the way, both ends included, nil if there is none.
func (p paths) to(goal string) []string {
	if _, reached := p.previous[goal]; !reached {
		return nil
	}
	path := []string{goal}
	for at := goal; at != p.from; {
		at = p.previous[at]
		path = append(path, at)
	}
	slices.Reverse(path)
	return path
}

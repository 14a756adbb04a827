package northbound

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxInstances bounds how many instances of a name one call explains.
	maxInstances = 20
	// maxNamePattern bounds a name that is asked for, in bytes: no node can announce
	// a longer one.
	maxNamePattern = 4 << 10
)

// ExplainRoute says how messages for a name go from a group, or what is in the
// way. A name without an instance id stands for all its instances.
func (s *Service) ExplainRoute(ctx context.Context, request *slimcppb.ExplainRouteRequest) (*slimcppb.Explanation, error) {
	wanted, err := parseName(request.GetName())
	var caller namePattern
	if err == nil && request.GetCaller() != "" {
		caller, err = parseName(request.GetCaller())
	}
	if err == nil && request.GetGroup() == "" {
		err = argumentError("group must not be empty")
	}
	if err := cmp.Or(err, checkLength("group", request.GetGroup())); err != nil {
		return nil, s.statusOf(err)
	}
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	e := s.explainer(view)
	works := e.explainRoute(wanted, request.GetGroup())
	if request.GetCaller() != "" {
		works = e.explainReplies(wanted, caller, request.GetGroup()) && works
	}
	return e.explanation(works), nil
}

// explainRoute reports whether messages for a name get there from a group or a node.
func (e *explainer) explainRoute(wanted namePattern, from string) bool {
	group, callers := e.callers(from)
	connected := e.sayGroup(group)
	if node, ok := e.view.Node(from); ok && node.Group != "" && !node.Connected() {
		e.sayFailure(slimcppb.Reason_REASON_NODE_DISCONNECTED, "node %s is not connected, so its routes are not known", node.ID)
		connected = false
	}
	works := e.explainNames(wanted, group)
	return e.explainSiblings(wanted, group, callers) && connected && works
}

// namePattern is a name, or all instances of one.
type namePattern struct {
	name fsm.Name
	any  bool
}

func (p namePattern) matches(name fsm.Name) bool {
	if p.any {
		name.ID = p.name.ID
	}
	return name == p.name
}

func (p namePattern) String() string {
	if p.any {
		return fsm.ServiceOf(p.name)
	}
	return p.name.String()
}

func parseName(text string) (namePattern, error) {
	malformed := argumentError("name %q: accepted are C0/C1/C2 and C0/C1/C2/ID, where ID is a UUID or %v", shown(text), fsm.NoInstance)
	if len(text) > maxNamePattern {
		return namePattern{}, malformed
	}
	parts := strings.Split(text, "/")
	if len(parts) != 3 && len(parts) != 4 {
		return namePattern{}, malformed
	}
	pattern := namePattern{name: fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2], ID: fsm.NoInstance}, any: len(parts) == 3}
	if pattern.any || parts[3] == fsm.NoInstance.String() {
		return pattern, nil
	}
	id, err := uuid.Parse(parts[3])
	if err != nil {
		return namePattern{}, malformed
	}
	pattern.name.ID = fsm.InstanceID(id)
	return pattern, nil
}

// explainNames reports whether messages get from the group to every name that
// fits.
func (e *explainer) explainNames(wanted namePattern, group string) bool {
	e.sayRule(wanted)
	// An instance to which the group has no route is no fault as long as another one serves it.
	found, explained, works, withheld := 0, 0, true, slimcppb.Reason_REASON_UNSPECIFIED
	for record := range e.view.Instances(wanted.name) {
		if !wanted.matches(record.Name) {
			continue
		}
		found++
		said := len(e.lines)
		if reason := e.withheld(record, group); reason != slimcppb.Reason_REASON_UNSPECIFIED {
			if reason != slimcppb.Reason_REASON_NAME_REFUSED {
				withheld = max(withheld, reason)
			}
			if found > maxInstances {
				e.lines = e.lines[:said]
			}
		} else if explained++; explained <= maxInstances {
			works = e.explainName(record, group) && works
		}
	}
	if explained == 0 && found > 0 {
		e.fail(cmp.Or(withheld, slimcppb.Reason_REASON_NAME_REFUSED)) // A refusal is the cause only if all are refused.
	}
	if wanted.any {
		works = e.explainService(wanted, group) && works
	}
	if explained > maxInstances {
		e.say("more instances that are announced: %d; name one to have it explained", explained-maxInstances)
	}
	if found == 0 {
		e.sayFailure(slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, "nobody announces %v", wanted)
		if hint := nearest.Hint(wanted.String(), namesLike(e.view, wanted.String())); !e.sayLastAnnouncers(wanted) && hint != "" {
			e.say("the name is not found%s", hint)
		}
		e.lines = append(e.lines, e.limitLines(fsm.LimitGroups, fsm.LimitSessionsPerGroup, fsm.LimitNamesPerGroup, fsm.LimitNamesPerNode, fsm.LimitMemory)...)
	}
	return works && explained > 0
}

// explainName reports whether messages for a name get from the group to all that
// announce it, as far as the segments let them.
func (e *explainer) explainName(record *fsm.NameRecord, group string) bool {
	e.sayAnnouncers(record)
	paths, configured := e.pathsFrom(group, record, e.view.Forwards), e.pathsFrom(group, record, e.view.ForwardsIfUsable)
	works := true
	for _, goal := range e.view.ClassOf(record).Groups() {
		if goal == group {
			e.say("group %s announces %v itself: its nodes pass the messages on among themselves", group, record.Name)
			works = e.explainStale(e.view.Members(group)) && works
			continue
		}
		path := paths.to(goal)
		if path == nil && e.view.Forest([]string{goal}).Path(group, goal) != nil {
			works = e.explainNoRoute(record, group, goal) && works
			continue
		}
		if path == nil {
			e.sayIsolated(group, goal)
			continue
		}
		e.sayDetour(path, configured.to(goal))
		works = e.explainPath(path, record) && works
	}
	return works
}

func (e *explainer) sayAnnouncers(record *fsm.NameRecord) {
	nodes := map[string][]string{} // looked up only
	for _, announcer := range record.Announcers {
		nodes[announcer.Group] = append(nodes[announcer.Group], announcer.NodeID)
	}
	for _, group := range record.Groups() {
		segments := e.segmentsWith(func(s fsm.SegmentInfo) bool { return slices.Contains(s.Groups, group) })
		where := "which is in no segment"
		if len(segments) > 0 {
			where = "which is in " + inSegments(segments)
		}
		e.say("%v is announced in group %s, %s, by %s", record.Name, group, where, some(nodes[group]))
		e.sayTroubles(slices.Values(nodes[group]))
	}
	if alone := nodes[""]; len(alone) > 0 {
		e.say("%v is announced by %s, which belongs to no group: nobody has a route to it", record.Name, some(alone))
	}
}

// sayIsolated says why messages do not get from one group to another.
func (e *explainer) sayIsolated(from, to string) {
	both := e.segmentsWith(func(s fsm.SegmentInfo) bool {
		return slices.Contains(s.Groups, from) && slices.Contains(s.Groups, to)
	})
	if len(both) == 0 {
		e.say("group %s is isolated from group %s: no segment holds both", from, to)
		return
	}
	e.say("there is no way from group %s to group %s within %s: groups between them have no node, or nothing links them",
		from, to, inSegments(both))
}

// sayDetour says which pairs of groups a path avoids that it would lead over if
// they could have a link.
func (e *explainer) sayDetour(path, configured []string) {
	if slices.Equal(path, configured) {
		return
	}
	for i := range max(len(configured)-1, 0) {
		if a, b := configured[i], configured[i+1]; e.view.Blocked(a, b) {
			e.say("the path is led around groups %s and %s: %s", a, b, e.blockedBy(a, b))
		}
	}
}

// explainPath reports whether every hop of a path works.
func (e *explainer) explainPath(path []string, record *fsm.NameRecord) bool {
	e.say("messages for %v go %s", record.Name, strings.Join(path, " → "))
	works, way := true, &slimcppb.Way{Groups: path}
	for i := range len(path) - 1 {
		status, text := e.hop(path[i], path[i+1], record)
		way.HopsWork = append(way.HopsWork, status == fsm.RouteApplied)
		if e.way == nil || status != fsm.RouteApplied && !slices.Contains(e.way.GetHopsWork(), false) {
			e.way = way
		}
		e.say("%s → %s: %s", path[i], path[i+1], text)
		works = works && status == fsm.RouteApplied
		if link, linked := e.view.LinkBetween(path[i], path[i+1]); linked {
			works = e.explainRisks(link) && works
		}
	}
	for _, group := range path { // A node that is no gateway of this path offers its routes to its siblings too.
		works = e.explainStale(e.view.Members(group)) && works
	}
	if text := e.tooLong(path, []*fsm.NameRecord{record}); text != "" {
		e.sayFailure(slimcppb.Reason_REASON_PATH_TOO_LONG, "%s", text)
		return false
	}
	return works
}

// hop says how a name goes from one group to the next one on its way.
func (e *explainer) hop(from, to string, record *fsm.NameRecord) (fsm.RouteStatus, string) {
	link, linked := e.view.LinkBetween(from, to)
	if !linked {
		reason, text := newPairs(e.view).reason(from, to)
		e.fail(reason)
		return fsm.RoutePending, "PENDING: there is no link yet: " + cmp.Or(text, "it will be made")
	}
	node, known := e.view.Node(link.End(from))
	if !known || link.Status != fsm.LinkApplied {
		e.fail(linkReason(link))
	}
	if !known {
		return fsm.RoutePending, fmt.Sprintf("PENDING: no node of group %s holds link %s: %s",
			from, link.ID, strings.Join(e.linkState(link), "; "))
	}
	status, reason := e.routeStatus(link, node, record)
	if status == fsm.RoutePending && node.Silent { // The dial in which it hangs may be that of another link.
		for other := range e.view.LinksOf(node.ID) {
			e.sayRisk(slimcppb.Reason_REASON_NODE_HUNG, e.hungDial(other))
		}
	}
	switch status {
	case fsm.RouteFailed:
		e.fail(slimcppb.Reason_REASON_ROUTE_FAILED)
	case fsm.RoutePending:
		e.fail(slimcppb.Reason_REASON_ROUTE_PENDING)
	}
	text := fmt.Sprintf("node %s over link %s is %s", node.ID, link.ID, strings.TrimPrefix(routeStatus[status].String(), "ROUTE_STATUS_"))
	if reason != "" {
		text += ": " + reason
	}
	return status, text
}

// routeStatus says where a route stands at the node that should hold it, and why.
func (e *explainer) routeStatus(link *fsm.Link, node *fsm.Node, record *fsm.NameRecord) (fsm.RouteStatus, string) {
	if status, reason := e.view.StatusOfRoute(link, node, record); status != fsm.RoutePending {
		return status, reason
	}
	if link.Status != fsm.LinkApplied {
		return fsm.RoutePending, strings.Join(e.linkState(link), "; ")
	}
	if trouble := e.nodeTrouble(node); trouble != "" {
		return fsm.RoutePending, trouble
	}
	if wait := waitText(node.Wait); wait != "" {
		return fsm.RoutePending, "routes of the node wait " + wait
	}
	revision := e.view.RouteRevision(link, node.ID, record)
	return fsm.RoutePending, fmt.Sprintf("the node has confirmed index %d, the route is of index %d", node.Acked, revision)
}

// paths are the ways of a name from one group.
type paths struct {
	from     string
	previous map[string]string // by group that is reached; looked up only
}

// pathsFrom follows a name from a group. Its hops form a forest (protocol N3), so
// that there is at most one way to each group.
func (e *explainer) pathsFrom(group string, record *fsm.NameRecord, forwards func(*fsm.Link, string, *fsm.NameRecord) bool) paths {
	p := paths{from: group, previous: map[string]string{group: ""}}
	for queue := []string{group}; len(queue) > 0; queue = queue[1:] {
		for peer := range e.view.Groups() {
			_, reached := p.previous[peer.Name]
			if here := queue[0]; !reached && e.view.Allowed(here, peer.Name) && forwards(&fsm.Link{SourceGroup: here, DestGroup: peer.Name}, here, record) {
				p.previous[peer.Name] = here
				queue = append(queue, peer.Name)
			}
		}
	}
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

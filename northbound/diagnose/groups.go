package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func isOutage(f *Finding) bool {
	return f.Reason == slimcppb.Reason_REASON_GROUP_DISCONNECTED && f.Subject.Kind == slimcppb.SubjectKind_SUBJECT_KIND_GROUP
}

// checkOutage finds a group without a connected node, unless all its nodes are leaving. The finding has
// the time when the outage began, and the number of nodes, links and names affected.
func (c *checker) checkOutage(group *fsm.Group) *Finding {
	stays := func(node *fsm.Node) bool { return node.State != fsm.NodeLeaving }
	if group.Name == "" || group.Connected > 0 || !c.view.AnyMember(group.Name, stays) {
		return nil
	}
	var since time.Time
	var cutOff *fsm.Node
	names := 0
	for id := range c.view.Members(group.Name) {
		node, _ := c.view.Node(id)
		if node.LastSession.At.After(since) {
			since = node.LastSession.At
		}
		if IsOnlyCutOff(node) {
			cutOff = node
		}
		names += int(node.LastNames.Count)
		for range c.view.NamesOf(id) {
			names++
		}
	}
	counts := fmt.Sprintf("%s, %s, %s", plural(group.Nodes, "node"), plural(c.obstacles.wantedLinkCount(group.Name), "link"), plural(names, "name"))
	f := groupFinding(slimcppb.Reason_REASON_GROUP_DISCONNECTED, group.Name, "group %s has no connected node", group.Name)
	f.outageSummary = fmt.Sprintf("group %s is down: %s; no node has been connected since %s", group.Name, counts, c.formatTime(since))
	if c.view.AnyMember(group.Name, c.mayHaveKeptLinks) {
		f.Impact = Unknown
	}
	switch {
	case cutOff != nil:
		f.outageSummary = fmt.Sprintf("group %s has been cut off since %s: %s", group.Name, c.formatTime(since), c.describeCutOff(cutOff))
		f.withRemedy(cutOffRemedy, cutOff.ID).withDetail("it has %s", counts)
	case c.view.AnyMember(group.Name, func(node *fsm.Node) bool { return IsCutOff(node) && isUnreachable(node) }):
		f.outageSummary += "; " + unreachableText
	}
	if cutOff == nil && c.isHub(group.Name) { // The general remedy offers to forget the group, which would end the finding and fix nothing.
		f.Remedy = hubRemedy
	}
	if refusal := c.refusalSinceOutage(group.Name); refusal != nil && cutOff == nil {
		f.Remedy = cmp.Or(refusal.Remedy, reasons[refusal.Reason].remedy)
		f.helpSection = reasons[refusal.Reason].helpSection
		f.outageSummary += "; its registration is refused"
	}
	return f
}

// refusalSinceOutage returns the finding about a node of the group that was refused after it lost its
// session, or nil. That node runs, so the cause of its refusal is the cause of the outage.
func (c *checker) refusalSinceOutage(group string) *Finding {
	for id := range c.view.Members(group) {
		if node, _ := c.cachedNode(id); c.wasRefusedSinceLastSession(node) {
			return c.refusedRegistrationFinding(c.view.Lockouts(c.now).Of(id, ""))
		}
	}
	return nil
}

// mayHaveKeptLinks reports whether a node without a stream may have kept its links.
func (c *checker) mayHaveKeptLinks(node *fsm.Node) bool {
	return mayStillRun(node) && !c.hasLinkDown(node)
}

// mayStillRun reports whether a node without a stream has neither departed nor been seen to end.
func mayStillRun(node *fsm.Node) bool {
	ended := !node.HasSidecar() && node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED
	return node.State == fsm.NodePresent && !ended
}

// unlinkedFinding returns the finding for two groups that the topology links but that have no link. It
// does not block convergence while one group has no node, or only nodes that have departed or are
// leaving, since there is nothing to link.
func (c *checker) unlinkedFinding(a, b string) *Finding {
	reason, text := c.obstacles.Obstacle(a, b)
	f := pairFinding(reason, a, b, "groups %s and %s are not linked", a, b)
	f.Blocking = c.view.Allowed(a, b)
	if text != "" {
		f.Cause += ": " + text
	}
	// The missing link has no impact of its own if a group is down (that has its own finding), if
	// nothing prevents the link (it is about to be made), or if messages go around it.
	if reason == slimcppb.Reason_REASON_GROUP_DISCONNECTED || text == "" || c.hasDetour(a, b) {
		f.Impact = None
	}
	return f
}

// checkTopologyTemplate finds a topology template that fails to render for the present groups, so that new
// groups get no links.
func (c *checker) checkTopologyTemplate() *Finding {
	problem := c.view.Rendered().GetError()
	if problem == "" {
		return nil
	}
	return newFinding(slimcppb.Reason_REASON_TEMPLATE_FAILED, Subject{},
		"the topology is the last good one, since its template fails for the groups that there are: %s", problem)
}

// groupsInSegments returns the group names in segments as they are written, with wildcards and repetitions.
func groupsInSegments(segments []*slimcppb.Segment) (names []string) {
	for _, segment := range segments {
		for _, adjacency := range segment.GetLinks() {
			names = append(append(names, adjacency.GetGroup()), adjacency.GetNeighbors()...)
		}
	}
	return names
}

// checkGroupsInNoSegment warns of each connected group that the topology leaves out. There is no warning
// for a group that the topology names and whose neighbours have yet to join, and a cluster without a
// topology has a finding of its own. So has a name that differs only by case.
func (c *checker) checkGroupsInNoSegment() (all Findings) {
	named := sync.OnceValue(c.namedInTopology)
	for group := range c.view.Groups() {
		if group.Name == "" || group.Connected == 0 || c.obstacles.wantedLinkCount(group.Name) > 0 {
			continue
		}
		covers := func(name string) bool {
			return strings.EqualFold(name, group.Name) || name == topology.Wildcard || name == topology.GroupPlaceholder
		}
		if len(named()) > 0 && !slices.ContainsFunc(named(), covers) {
			f := groupFinding(slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, group.Name, "group %s is in no segment, so it has no link and reaches no other group", group.Name)
			f.Impact = None
			all.add(f.withRemedy("add the group to a segment of the topology"))
		}
	}
	return all
}

// checkNothingLinked finds several connected groups of which the topology links none. Such a fleet has
// nothing to apply, but no group reaches another.
func (c *checker) checkNothingLinked() *Finding {
	connected := 0
	for group := range c.view.Groups() {
		if group.Name == "" || group.Connected == 0 {
			continue
		}
		if c.obstacles.wantedLinkCount(group.Name) > 0 {
			return nil
		}
		connected++
	}
	if connected < 2 {
		return nil
	}
	why, remedy := "there is no topology", `say which groups to link, with "slim-cp topology apply"`
	if len(c.namedInTopology()) > 0 {
		why, remedy = "the topology links none of them", `let the hubs join, or spell them as their nodes do: compare "slim-cp topology show" with "slim-cp group list"`
	}
	f := newFinding(slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, Subject{}, "%d groups are connected, and %s, so no group reaches another", connected, why)
	f.Blocking = true
	return f.withRemedy("%s", remedy)
}

func (c *checker) namedInTopology() (names []string) {
	if c.view.ConfigManaged() {
		return groupsInSegments(slices.Concat(c.view.Fleet().GetTopology().GetSegments(), c.view.Rendered().GetSegments()))
	}
	for _, segment := range c.view.Segments() {
		for _, edge := range segment.Edges {
			names = append(names, edge[:]...)
		}
	}
	return names
}

// CaseMismatches finds each group that a fleet configuration names and that has no node, while a group
// whose name differs only by case has a node.
func CaseMismatches(view *fsm.View, config *slimcppb.FleetConfig) (mismatches Findings) {
	names := groupsInSegments(config.GetTopology().GetSegments())
	for _, secret := range config.GetSecrets() {
		names = append(names, secret.GetGroup())
	}
	for _, own := range config.GetGroupConnections() {
		names = append(names, own.GetGroup())
	}
	slices.Sort(names)
	pairs := NewLinkObstacles(view)
	for _, name := range slices.Compact(names) {
		if other, ok := pairs.GroupDifferingByCase(name); ok {
			mismatches.add(newFinding(slimcppb.Reason_REASON_GROUP_CASE_MISMATCH, groupSubject(other),
				"the configuration names group %s, which has no node; group %s has: the names differ only by case", name, other))
		}
	}
	return mismatches
}

package diagnose

import (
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

// outage finds a group without a connected node, unless all its nodes are leaving. It says since when,
// and what that takes away.
func (c *checker) outage(group *fsm.Group) *Finding {
	stays := func(node *fsm.Node) bool { return node.State != fsm.NodeLeaving }
	if group.Name == "" || group.Connected > 0 || !c.view.AnyMember(group.Name, stays) {
		return nil
	}
	var since time.Time
	var held *fsm.Node
	names := 0
	for id := range c.view.Members(group.Name) {
		node, _ := c.view.Node(id)
		if node.LastSession.At.After(since) {
			since = node.LastSession.At
		}
		if node.HasSidecar() {
			held = node
		}
		names += int(node.LastNames.Count)
		for range c.view.NamesOf(id) {
			names++
		}
	}
	counts := fmt.Sprintf("%s, %s, %s", plural(group.Nodes, "node"), plural(c.pairs.wantedOf(group.Name), "link"), plural(names, "name"))
	f := aboutGroup(slimcppb.Reason_REASON_GROUP_DISCONNECTED, group.Name, "group %s has no connected node", group.Name)
	f.incident = fmt.Sprintf("group %s is down: %s; no node has been connected since %s", group.Name, counts, c.at(since))
	if c.view.AnyMember(group.Name, c.mayStillWork) {
		f.Impact = Unknown
	}
	if held != nil {
		f.incident = fmt.Sprintf("group %s has been cut off since %s: %s", group.Name, c.at(since), c.outlookOfHeld(held))
		f.withRemedy(mendSidecar, held.ID).withDetail("it has %s", counts)
	}
	return f
}

// mayStillWork reports whether a node without a stream may have kept its links.
func (c *checker) mayStillWork(node *fsm.Node) bool {
	ended := !node.HasSidecar() && node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED
	return node.State == fsm.NodePresent && !ended && !c.hasLinkDown(node)
}

// unlinked says why two groups that the topology links have no link. While one of them has no
// present node that blocks nothing, since there is nobody to link.
func (c *checker) unlinked(a, b string) *Finding {
	reason, text := c.pairs.Obstacle(a, b)
	f := aboutPair(reason, a, b, "groups %s and %s are not linked", a, b)
	f.Blocking = c.view.Allowed(a, b)
	if text != "" {
		f.Cause += ": " + text
	}
	// An outage has a finding of its own, and a link without an obstacle is about to be made.
	if reason == slimcppb.Reason_REASON_GROUP_DISCONNECTED || text == "" || c.hasDetour(a, b) {
		f.Impact = None
	}
	return f
}

// failedTemplate finds a template that is not rendered for the present groups, so that new ones get no links.
func (c *checker) failedTemplate() *Finding {
	problem := c.view.Rendered().GetError()
	if problem == "" {
		return nil
	}
	return found(slimcppb.Reason_REASON_TEMPLATE_FAILED, Subject{},
		"the topology is the last good one, since its template fails for the groups that there are: %s", problem)
}

// namesIn returns the groups of some segments as they are written, with wildcards and repetitions.
func namesIn(segments []*slimcppb.Segment) (names []string) {
	for _, segment := range segments {
		for _, adjacency := range segment.GetLinks() {
			names = append(append(names, adjacency.GetGroup()), adjacency.GetNeighbors()...)
		}
	}
	return names
}

// outsideSegments warns of each connected group that the topology leaves out. A group that it names, and whose
// neighbours have yet to join, gets no warning. Neither does any group of a cluster that has no topology yet.
// A name that differs only by case has a finding of its own.
func (c *checker) outsideSegments() (all Findings) {
	named := sync.OnceValue(c.namedInTopology)
	for group := range c.view.Groups() {
		if group.Name == "" || group.Connected == 0 || c.pairs.wantedOf(group.Name) > 0 {
			continue
		}
		covers := func(name string) bool {
			return strings.EqualFold(name, group.Name) || name == topology.Wildcard || name == topology.GroupPlaceholder
		}
		if len(named()) > 0 && !slices.ContainsFunc(named(), covers) {
			f := aboutGroup(slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, group.Name, "group %s is in no segment, so it has no link and reaches no other group", group.Name)
			all.add(f.withRemedy("add the group to a segment of the topology"))
		}
	}
	return all
}

func (c *checker) namedInTopology() (names []string) {
	if c.view.ConfigManaged() {
		return namesIn(slices.Concat(c.view.Fleet().GetTopology().GetSegments(), c.view.Rendered().GetSegments()))
	}
	for _, segment := range c.view.Segments() {
		for _, edge := range segment.Edges {
			names = append(names, edge[:]...)
		}
	}
	return names
}

// CaseMismatches finds the groups of a fleet configuration that have no node, while a group has one whose
// name differs only by case.
func CaseMismatches(view *fsm.View, config *slimcppb.FleetConfig) (mismatches Findings) {
	names := namesIn(config.GetTopology().GetSegments())
	for _, secret := range config.GetSecrets() {
		names = append(names, secret.GetGroup())
	}
	for _, own := range config.GetGroupConnections() {
		names = append(names, own.GetGroup())
	}
	slices.Sort(names)
	pairs := NewPairs(view)
	for _, name := range slices.Compact(names) {
		if other, ok := pairs.OtherCase(name); ok {
			mismatches.add(found(slimcppb.Reason_REASON_GROUP_CASE_MISMATCH, ofGroup(other),
				"the configuration names group %s, which has no node; group %s has: the names differ only by case", name, other))
		}
	}
	return mismatches
}

package diagnose

import (
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// layout is the topology of all groups with a record, also of those that are down, and the ways that
// work in it. Each part is made when it is first needed.
type layout struct {
	graph func() *topology.Graph
	ways  func() *topology.Ways
	// planned has the ways that there would be if every link that can be dialled were up.
	planned func() *topology.Ways
	// gaps has, for a group without a connected node, two others that only it would join.
	gaps func() map[string][2]string
}

func (c *checker) newLayout() (l layout) {
	l.graph = sync.OnceValue(func() *topology.Graph { return c.view.GraphOver(c.groupNames()).Configured() })
	l.ways = sync.OnceValue(func() *topology.Ways { return l.graph().Ways(c.carries) })
	l.planned = sync.OnceValue(func() *topology.Ways {
		return l.graph().Ways(func(a, b string) bool { return c.pairs.canDial(a, b) || c.pairs.canDial(b, a) })
	})
	l.gaps = sync.OnceValue(func() map[string][2]string { return l.ways().Gaps(c.isDown, c.isHub) })
	return l
}

// groupNames returns the groups that have a record, in order.
func (c *checker) groupNames() (names []string) {
	for group := range c.view.Groups() {
		if group.Name != "" {
			names = append(names, group.Name)
		}
	}
	return names
}

// isDown reports whether a group has no connected node.
func (c *checker) isDown(group string) bool { return !c.pairs.dialling(group).connected }

// carries reports whether the link of two groups is known to work. A drained node's link counts, since
// routes return to it when no other way is left.
func (c *checker) carries(a, b string) bool {
	link, linked := c.view.LinkBetween(a, b)
	usable := linked && link.Status == fsm.LinkApplied && !c.view.Blocked(a, b)
	return usable && !c.isDown(a) && !c.isDown(b)
}

// singlePoints finds the nodes whose loss would separate other groups.
func (c *checker) singlePoints() (all Findings) {
	for _, group := range c.groupNames() {
		all.add(c.singlePoint(group))
	}
	return all
}

// singlePoint finds the node without which a group would no longer join two others. That is its only
// node, or the only one that can be dialled: its peers can then link only with groups that they can dial.
func (c *checker) singlePoint(group string) *Finding {
	if !c.layout.graph().Branches(group) {
		return nil
	}
	nodes := c.view.LinkCandidates(group)
	var peersTake func(neighbour string) bool
	if len(nodes) > 1 {
		nodes, peersTake = fsm.Dialable(nodes), func(neighbour string) bool { return c.pairs.canDial(group, neighbour) }
	}
	if len(nodes) != 1 || nodes[0].Aside.State == fsm.Unreachable { // Such a node is lost already.
		return nil
	}
	pair, separates := c.layout.ways().SeparatedBy(group, peersTake)
	if !separates {
		return nil
	}
	f := aboutNode(slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE, nodes[0],
		"the loss of node %s would separate other groups, such as %s and %s", nodes[0].ID, pair[0], pair[1])
	if slices.ContainsFunc(c.layout.graph().Neighbors(pair[0]), c.isDownHub) {
		return f.withRemedy("bring back the hub that is down before you stop this node")
	}
	if _, always := c.layout.planned().SeparatedBy(group, peersTake); !always {
		return f.withRemedy("the topology has a second way, but a link of it is not up: wait for that link, or fix it, before you stop this node")
	}
	return f
}

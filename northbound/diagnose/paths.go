package diagnose

import (
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// topologyPaths has the topology of all groups in the state, including groups that are down, and the
// paths that work in it. Each part is computed on first use.
type topologyPaths struct {
	graph        func() *topology.Graph
	workingPaths func() *topology.Ways
	// plannedPaths returns the paths that there would be if every link that can be dialled were up.
	plannedPaths func() *topology.Ways
	// pairSeparatedByDownGroup maps a group that passes no messages to two other groups that only it would join.
	pairSeparatedByDownGroup func() map[string][2]string
}

func (c *checker) newTopologyPaths() (l topologyPaths) {
	l.graph = sync.OnceValue(func() *topology.Graph { return c.view.GraphOver(c.groupNames()).Configured() })
	l.workingPaths = sync.OnceValue(func() *topology.Ways { return l.graph().Ways(c.isLinkWorking) })
	l.plannedPaths = sync.OnceValue(func() *topology.Ways {
		return l.graph().Ways(func(a, b string) bool { return c.obstacles.canDial(a, b) || c.obstacles.canDial(b, a) })
	})
	l.pairSeparatedByDownGroup = sync.OnceValue(func() map[string][2]string { return l.workingPaths().Gaps(c.passesNoMessages, c.isHub) })
	return l
}

// groupNames returns the names of all groups in the state, sorted.
func (c *checker) groupNames() (names []string) {
	for group := range c.view.Groups() {
		if group.Name != "" {
			names = append(names, group.Name)
		}
	}
	return names
}

// isDown reports whether a group has no connected node.
func (c *checker) isDown(group string) bool { return !c.obstacles.dialAbilityOf(group).connected }

// isLinkWorking reports whether the link of two groups is known to work. A drained node's link counts,
// since routes return to it when no other path is left.
func (c *checker) isLinkWorking(a, b string) bool {
	link, linked := c.view.LinkBetween(a, b)
	usable := linked && link.Status == fsm.LinkApplied && !c.view.Blocked(a, b)
	return usable && !c.isDown(a) && !c.isDown(b)
}

// checkSinglePointsOfFailure finds the nodes whose loss would separate other groups.
func (c *checker) checkSinglePointsOfFailure() (all Findings) {
	for _, group := range c.groupNames() {
		all.add(c.checkSinglePointOfFailure(group))
	}
	return all
}

// checkSinglePointOfFailure finds the node without which a group would no longer join two other groups.
// That is the group's only node, or its only node that can be dialled: without it, its peers can link
// only with groups that they can dial themselves.
func (c *checker) checkSinglePointOfFailure(group string) *Finding {
	if !c.topoPaths.graph().Branches(group) {
		return nil
	}
	nodes := c.view.LinkCandidates(group)
	var peersTake func(neighbour string) bool
	if len(nodes) > 1 {
		nodes, peersTake = fsm.Dialable(nodes), func(neighbour string) bool { return c.obstacles.canDial(group, neighbour) }
	}
	if len(nodes) != 1 || nodes[0].Aside.State == fsm.Unreachable { // an unreachable node is lost already, so it is no future risk
		return nil
	}
	pair, separates := c.topoPaths.workingPaths().SeparatedBy(group, peersTake)
	if !separates {
		return nil
	}
	f := nodeFinding(slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE, nodes[0],
		"the loss of node %s would separate other groups, such as %s and %s", nodes[0].ID, pair[0], pair[1])
	if slices.ContainsFunc(c.topoPaths.graph().Neighbors(pair[0]), c.isDownHub) {
		return f.withRemedy("bring back the hub that is down before you stop this node")
	}
	if _, always := c.topoPaths.plannedPaths().SeparatedBy(group, peersTake); !always {
		return f.withRemedy("the topology has a second way, but a link of it is not up: wait for that link, or fix it, before you stop this node")
	}
	return f
}

package diagnose

import (
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
)

// This file determines what each hub does for the messages between spokes, the groups that are not
// hubs. It uses the computed paths and not the counted traffic, so the answer is the same in an idle
// fleet, and where no sidecar counts traffic.

// Hub describes what a hub does, and why routes avoid it. A drained hub may still carry messages.
type Hub struct {
	// Duty is "carries" if the path between two spokes passes the hub, "spare" if it stands by while
	// another hub does that, and "apart" if the topology keeps all its spokes apart. It is empty if
	// none of these is known.
	Duty string
	// Mark is the hub's status: "drained", "aside", "cut off" or "down". It is empty for a hub in service.
	Mark string
}

const (
	dutyCarries, dutySpare, dutyApart                    = "carries", "spare", "apart"
	statusDrained, statusAside, statusCutOff, statusDown = "drained", "aside", "cut off", "down"
)

// maxTrees bounds the number of shortest-path trees that Hubs follows, since each takes time
// proportional to the number of groups.
const maxTrees = 32

// Hubs returns the hubs of a fleet by group name. It costs a pass over the fleet's links, and the
// computation of at most maxTrees shortest-path trees.
func Hubs(view *fsm.View) map[string]Hub {
	c := newChecker(Input{View: view})
	shared := c.hubSegments()
	carriers, complete := c.hubsCarryingMessages(shared, c.isLinkRoutable)
	hubs := map[string]Hub{}
	for _, group := range c.groupNames() {
		if !c.isHub(group) {
			continue
		}
		hub := Hub{Mark: c.hubStatus(group)}
		switch {
		case carriers[group]:
			hub.Duty = dutyCarries
		case c.isolatesSpokes(group, shared):
			hub.Duty = dutyApart
		case complete && hub.Mark == "" && c.isStandby(group, shared, carriers):
			hub.Duty = dutySpare
		}
		hubs[group] = hub
	}
	return hubs
}

// HubsOnPaths returns the sorted names of the hubs that the paths between spokes pass. Unlike Hubs it
// ignores the status of links, so a dead hub counts until paths lead around it. The result is empty if
// finding them all would take more than maxTrees trees.
func HubsOnPaths(view *fsm.View) []string {
	c := newChecker(Input{View: view})
	passed, complete := c.hubsCarryingMessages(c.hubSegments(), func(a, b string) bool { return !view.Blocked(a, b) })
	if !complete {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(passed)), func(group string) bool { return !c.isHub(group) })
}

// hubSegment is a segment with a hub and at least two spokes (groups that are not hubs).
type hubSegment struct {
	topology.Segment
	spokes, hubs []string
}

func (c *checker) hubSegments() (shared []hubSegment) {
	for _, segment := range c.topoPaths.graph().Segments() {
		s := hubSegment{Segment: segment}
		for _, group := range segment.Graph.Vertices() {
			if _, known := c.view.Group(group); !known || !segment.Graph.HasEdges(group) {
				continue
			}
			if c.isHub(group) {
				s.hubs = append(s.hubs, group)
			} else {
				s.spokes = append(s.spokes, group)
			}
		}
		if len(s.spokes) > 1 && len(s.hubs) > 0 {
			shared = append(shared, s)
		}
	}
	return shared
}

// isLinkRoutable reports whether routes may use the link of two groups. Unlike isLinkWorking it is also true
// for a group that is cut off, since messages still pass such a group.
func (c *checker) isLinkRoutable(a, b string) bool {
	link, linked := c.view.LinkBetween(a, b)
	return linked && link.Status == fsm.LinkApplied && !c.view.Blocked(a, b)
}

// neighboursOver returns the neighbours with which a group has a usable link.
func (c *checker) neighboursOver(group string, usable func(a, b string) bool) []string {
	return slices.DeleteFunc(c.topoPaths.graph().Neighbors(group), func(peer string) bool { return !usable(group, peer) })
}

// hubsCarryingMessages returns the hubs on those paths between spokes whose links are all usable.
// complete is false if it stopped at maxTrees destinations. Spokes with the same neighbours are reached
// through the same hubs, so only one of them is examined.
func (c *checker) hubsCarryingMessages(shared []hubSegment, usable func(a, b string) bool) (carriers map[string]bool, complete bool) {
	carriers = map[string]bool{}
	kinds := map[string]bool{}
	for _, segment := range shared {
		for _, goal := range segment.spokes {
			kind := strings.Join(c.neighboursOver(goal, usable), "\x00")
			if kind == "" || kinds[kind] {
				continue
			}
			if len(kinds) == maxTrees {
				return carriers, false
			}
			kinds[kind] = true
			for _, group := range c.transitGroups(segment.spokes, goal, usable) {
				carriers[group] = true
			}
		}
	}
	return carriers, true
}

// transitGroups returns the groups that messages from spokes pass before they arrive at the group goal.
func (c *checker) transitGroups(spokes []string, goal string, usable func(a, b string) bool) (passed []string) {
	paths := c.view.Forest([]string{goal})
	arrives := map[string]bool{goal: true}
	var follow func(from string) bool
	follow = func(from string) bool {
		if does, known := arrives[from]; known {
			return does
		}
		arrives[from] = false // This ends the walk if the hops form a loop.
		for _, hop := range paths.Hops(from) {
			if usable(from, hop.Peer) && follow(hop.Peer) {
				arrives[from] = true
				if hop.Peer != goal {
					passed = append(passed, hop.Peer)
				}
			}
		}
		return arrives[from]
	}
	for _, site := range spokes {
		follow(site)
	}
	return passed
}

// isolatesSpokes reports whether a hub has several spokes, but is in no segment that joins two spokes.
func (c *checker) isolatesSpokes(hub string, shared []hubSegment) bool {
	if slices.ContainsFunc(shared, func(s hubSegment) bool { return s.Graph.HasEdges(hub) }) {
		return false
	}
	return len(slices.DeleteFunc(c.topoPaths.graph().Neighbors(hub), c.isHub)) > 1
}

// isStandby reports whether a hub has working links with two spokes, in a segment in which another hub
// carries the messages.
func (c *checker) isStandby(hub string, shared []hubSegment, carriers map[string]bool) bool {
	return slices.ContainsFunc(shared, func(s hubSegment) bool {
		sites := 0
		for peer := range s.Graph.Neighbors(hub) {
			if !c.isHub(peer) && c.isLinkRoutable(hub, peer) {
				sites++
			}
		}
		return sites > 1 && slices.ContainsFunc(s.hubs, func(other string) bool { return carriers[other] })
	})
}

func (c *checker) hubStatus(hub string) string {
	mayAnswer := func(node *fsm.Node) bool { return node.Connected() && node.Aside.State != fsm.Unreachable }
	onlyDrained := func(node *fsm.Node) bool { return node.Connected() && node.Drained() && !node.IsAside() }
	switch {
	case c.isDown(hub) && c.view.AnyMember(hub, IsOnlyCutOff) && len(c.neighboursOver(hub, c.isLinkRoutable)) > 0:
		return statusCutOff
	case !c.view.AnyMember(hub, mayAnswer):
		return statusDown
	case !c.view.Bypassed(hub):
		return ""
	case c.view.AnyMember(hub, onlyDrained):
		return statusDrained
	}
	return statusAside
}

// IsDown reports whether the hub has no node that may answer.
func (h Hub) IsDown() bool { return h.Mark == statusDown }

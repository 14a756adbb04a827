package fsm

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// This file decides whether a hub can stop now, both for a drain and for a sidecar that requests it
// (protocol B1, B2).

// works reports whether messages pass a link, as far as the state knows.
func (l *Link) works() bool { return l.Status == LinkApplied && !l.blocksPair() }

// Relays reports whether a group lies between two of its neighbours that have no working link with each other.
func (v *View) Relays(group string) bool { return v.graph.Relays(group) }

// reachabilityAroundHub returns which groups reach each other over working links, without the links of the
// groups for which avoided is true. It visits every link of the fleet.
//
// Of a group without a connected node, only the link with hub counts: such a group can be given no new
// routes, and only a sweep would find that its idle links are lost. Groups other than hub that are
// stopping or unreachable do not count at all.
func (v *View) reachabilityAroundHub(hub string, avoided func(group string) bool) *topology.Ways {
	usable := func(group, peer string) bool {
		record, _ := v.Group(group)
		goesDown := group != hub && v.groupStoppingOrUnreachable(group)
		return !goesDown && !avoided(group) && (record.Connected > 0 || peer == hub)
	}
	return v.graph.Ways(func(a, b string) bool {
		link, ok := v.LinkBetween(a, b)
		return ok && link.works() && usable(a, b) && usable(b, a)
	})
}

// workingNeighbours returns the groups with which a group has a link that works.
func (v *View) workingNeighbours(group string) (neighbours []string) {
	for peer := range v.LinkedGroups(group) {
		if link, ok := v.LinkBetween(group, peer); ok && link.works() {
			neighbours = append(neighbours, peer)
		}
	}
	return neighbours
}

// HasDetour reports whether there is a detour around a group: at least two of its neighbours reach
// each other without it. It visits every link of the fleet.
func (v *View) HasDetour(group string) bool {
	return v.reachabilityAroundHub(group, func(other string) bool { return other == group }).JoinsAnyTwo(v.workingNeighbours(group))
}

// Separates returns two groups that reach each other only through this group. It visits every link of the fleet.
func (v *View) Separates(group string) (pair [2]string, found bool) {
	return v.reachabilityAroundHub(group, func(string) bool { return false }).SeparatedBy(group, nil)
}

// StillJoins takes a group that paths avoid because it is drained or has stepped aside. It returns two
// groups whose path still passes that group, because every detour is too long or passes a group that is
// avoided at least as strongly. It visits every link of the fleet.
func (v *View) StillJoins(group string) (pair [2]string, found bool) {
	bypassed := v.graph.Bypassed()
	noFitter := func(other string) bool { return other != group && bypassed[other].Compare(bypassed[group]) >= 0 }
	if pair, found = v.reachabilityAroundHub(group, noFitter).SeparatedBy(group, nil); found {
		return pair, true
	}
	return v.graph.LongDetour(group)
}

// SoleService returns a service of a hub's node that some neighbour would lose if the node stopped:
// that neighbour reaches no other instance on a node that is connected and neither drained nor aside.
// It visits every link of the fleet.
func (v *View) SoleService(node *Node) (service string, found bool) {
	neighbours := v.workingNeighbours(node.Group)
	ways := sync.OnceValue(func() *topology.Ways {
		return v.reachabilityAroundHub(node.Group, func(other string) bool { return other == node.Group })
	})
	for name := range v.NamesOf(node.ID) {
		record, at, ok := v.findAnnouncer(name, node.ID)
		if !ok || ServiceOf(name) == service || !v.isServing(name, record.Announcers[at]) {
			continue
		}
		service = ServiceOf(name)
		if others := v.groupsStillServing(name); len(others) == 0 || !ways().EachReachesOne(neighbours, others) {
			return service, true
		}
	}
	return "", false
}

// groupsStillServing returns the groups that have an instance of a service on a node that is connected
// and neither drained nor aside.
func (v *View) groupsStillServing(service Name) (groups []string) {
	for record := range v.Instances(service) {
		for _, announcer := range record.Announcers {
			if node, _ := v.Node(announcer.NodeID); isPresentAndConnected(node) && !isDrainedOrAside(node) && v.isServing(record.Name, announcer) {
				groups = append(groups, announcer.Group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Unconfirmed returns the nodes of neighbouring groups that may still send messages through a node,
// because they have not confirmed their routes for the current paths. A node that reaches no replica
// keeps its old routes, so it is included for as long as its link works. Another gateway of a
// neighbouring group is included until it has set the routes that replace the old ones.
func (v *View) Unconfirmed(node *Node) (neighbours []*Node) {
	for _, link := range v.GatewayLinks(node) {
		peer, ok := v.Node(link.PeerOf(node.ID))
		if !ok || !link.works() || peer.GoesDown() {
			continue
		}
		// Wait for a gateway without routes only from placementSchema on. Before that, the leader may
		// run a version that never records that such a gateway has confirmed the paths.
		owes := v.meta.ActiveSchema >= placementSchema && v.HasUnconfirmedPaths(peer)
		if !v.FollowsPaths(peer) || owes || slices.Contains(peer.StaleLinks, link.ID) {
			neighbours = append(neighbours, peer)
			continue
		}
		for other := range v.otherGateways(peer) {
			if !v.FollowsPaths(other) {
				neighbours = append(neighbours, other)
				break
			}
		}
	}
	return neighbours
}

// otherGateways yields, once each, the siblings of a node at which a link is up.
func (v *View) otherGateways(node *Node) iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		if group, ok := v.Group(node.Group); !ok || group.Present < 2 {
			return
		}
		seen := map[string]bool{node.ID: true}
		for peer := range v.LinkedGroups(node.Group) {
			link, _ := v.LinkBetween(node.Group, peer)
			id := link.End(node.Group)
			if link.Status != LinkApplied || seen[id] {
				continue
			}
			seen[id] = true
			if other, ok := v.Node(id); ok && !yield(other) {
				return
			}
		}
	}
}

// HasUnconfirmedPaths reports whether a node is one of several gateways of its group, and has yet to
// confirm its routes since the paths last changed. It must do so even if the new paths give it no
// route: all its names may have moved to another gateway, and only its confirmation shows that it has
// deleted their routes.
func (v *View) HasUnconfirmedPaths(node *Node) bool {
	if node.Acked >= v.meta.TreesRevision {
		return false
	}
	for link := range v.LinksOf(node.ID) {
		if link.Status == LinkApplied {
			return v.HasOtherGateway(node)
		}
	}
	return false
}

// HasOtherGateway reports whether a link of a node's group is up at another node.
func (v *View) HasOtherGateway(node *Node) bool {
	for range v.otherGateways(node) {
		return true
	}
	return false
}

// FollowsPaths reports whether a node has confirmed its routes for the present paths and its present
// links. Names that have changed since then do not count, or a busy node would never be done.
func (v *View) FollowsPaths(node *Node) bool {
	behind := func(link *Link) bool {
		return link.Status == LinkApplied && max(v.meta.TreesRevision, link.RevisionAt(node.ID)) > node.Acked
	}
	if len(node.Failures) > 0 {
		return false
	}
	if !slices.ContainsFunc(slices.Collect(v.LinksOf(node.ID)), behind) {
		return true
	}
	for link := range v.NodeRoutes(node.ID) { // A link without routes gives a node nothing to confirm.
		if behind(link) {
			return false
		}
	}
	return true
}

// LacksLink reports whether some link between the node's group and a connected neighbour does not work.
// That includes a link that still ends at a stopping or unreachable sibling: it only seems to work,
// since no node reports the loss of a link without routes.
func (v *View) LacksLink(node *Node) bool {
	if v.AnyMember(node.Group, func(other *Node) bool {
		return other.ID != node.ID && other.GoesDown() && len(v.GatewayLinks(other)) > 0
	}) {
		return true
	}
	for peer := range v.LinkedGroups(node.Group) {
		link, _ := v.LinkBetween(node.Group, peer)
		if group, ok := v.Group(peer); ok && group.Connected > 0 && !link.works() {
			return true
		}
	}
	return false
}

// ReturningHub returns a hub's node that is back after stepping aside and is about to relay again. It
// skips the group besides. A node that is held down, or whose id two processes use, counts only until
// it has its links and routes.
func (v *View) ReturningHub(besides string) (*Node, bool) {
	for _, group := range slices.Sorted(maps.Keys(v.graph.Bypassed())) {
		for id := range v.ConnectedMembers(group) {
			node, _ := v.Node(id)
			isReturning := group != besides && node.Aside.State == Returning && !node.Silent
			staysAside := node.IsHeldDown() || node.SharesID()
			if isReturning && (!staysAside || v.LacksLink(node) || !v.FollowsPaths(node)) {
				return node, true
			}
		}
	}
	return nil, false
}

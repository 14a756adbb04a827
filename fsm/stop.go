package fsm

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// This file says whether a hub can stop now, for a drain and for a sidecar that asks (protocol B1, B2).

// works reports whether messages pass a link, as far as the state knows.
func (l *Link) works() bool { return l.Status == LinkApplied && !l.shunned() }

// Relays reports whether a group lies between two of its neighbours that have no working link with each other.
func (v *View) Relays(group string) bool { return v.graph.Relays(group) }

// waysBeside returns the ways that are left to a hub's neighbours, over working links that end at none of
// some groups. It costs the links of the fleet.
//
// A group without a connected node can be given no new routes, and the loss of its idle links is found only
// by a sweep. So only its link with the hub counts. Another group that goes down does not count at all.
func (v *View) waysBeside(hub string, avoided func(group string) bool) *topology.Ways {
	usable := func(group, peer string) bool {
		record, _ := v.Group(group)
		goesDown := group != hub && v.goesDown(group)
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

// HasWayAround reports whether any two neighbours of a group reach each other without it. It costs the
// links of the fleet.
func (v *View) HasWayAround(group string) bool {
	return v.waysBeside(group, func(other string) bool { return other == group }).JoinsAnyTwo(v.workingNeighbours(group))
}

// Separates returns two groups that only this one joins. It costs the links of the fleet.
func (v *View) Separates(group string) (pair [2]string, found bool) {
	return v.waysBeside(group, func(string) bool { return false }).SeparatedBy(group, nil)
}

// StillJoins returns two groups whose paths pass a bypassed group: every other way passes a group that is
// less fit, or is too long. It costs the links of the fleet.
func (v *View) StillJoins(group string) (pair [2]string, found bool) {
	bypassed := v.graph.Bypassed()
	noFitter := func(other string) bool { return other != group && bypassed[other].Compare(bypassed[group]) >= 0 }
	if pair, found = v.waysBeside(group, noFitter).SeparatedBy(group, nil); found {
		return pair, true
	}
	return v.graph.LongWayAround(group)
}

// SoleService returns a service of a hub's node that some neighbour would lose with it: that neighbour
// reaches no other instance on a connected node that is not marked. It costs the links of the fleet.
func (v *View) SoleService(node *Node) (service string, found bool) {
	neighbours := v.workingNeighbours(node.Group)
	ways := sync.OnceValue(func() *topology.Ways {
		return v.waysBeside(node.Group, func(other string) bool { return other == node.Group })
	})
	for name := range v.NamesOf(node.ID) {
		record, at, ok := v.announcement(name, node.ID)
		if !ok || ServiceOf(name) == service || !v.serves(name, record.Announcers[at]) {
			continue
		}
		service = ServiceOf(name)
		if others := v.unmarkedServers(name); len(others) == 0 || !ways().EachReachesOne(neighbours, others) {
			return service, true
		}
	}
	return "", false
}

// unmarkedServers returns the groups in which a connected node that is not marked has an instance of a service.
func (v *View) unmarkedServers(service Name) (groups []string) {
	for record := range v.Instances(service) {
		for _, announcer := range record.Announcers {
			if node, _ := v.Node(announcer.NodeID); isCandidate(node) && !isMarked(node) && v.serves(record.Name, announcer) {
				groups = append(groups, announcer.Group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Unconfirmed returns the neighbours of a node that may still send the messages of others to it. One
// that reaches no replica keeps its old routes, so it is among them for as long as its link works. So is
// another gateway of a neighbour's group that has yet to set the routes which take their place.
func (v *View) Unconfirmed(node *Node) (neighbours []*Node) {
	for _, link := range v.GatewayLinks(node) {
		peer, ok := v.Node(link.PeerOf(node.ID))
		if !ok || !link.works() || peer.GoesDown() {
			continue
		}
		// Under an older schema the leader may be of a version that makes no such confirmation.
		owes := v.meta.ActiveSchema >= PlacementSchema && v.OwesConfirmation(peer)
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

// OwesConfirmation reports whether a gateway has to confirm the present paths even if they give it no route. All
// its names may have moved to another gateway, and nothing else says that it has deleted their routes.
func (v *View) OwesConfirmation(node *Node) bool {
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

// LacksLink reports whether a link of a node's group with a connected neighbour does not work. One that still
// ends at a sibling which has gone down only seems to: nobody reports the loss of a link without routes.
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

// ReturningHub returns a node of another group that is about to step back. One that is held down, or whose
// id two processes use, counts only until it has its links and routes.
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

package fsm

import "slices"

// This file chooses which node of a site dials the site's second hub (protocol B6).
//
// Say that a site has the nodes n1 and n2, and that n1 has the links with both hubs. To move a name to
// the other hub, n1 must delete the old route before it sets the new one (E15), and messages are lost
// in between. After a hub's crash it must first withdraw each name from n2. If n2 has the second link,
// n2 sets its route while n1 still has the old one.
//
// But a third node would then keep its route to n1 after a crash (E17), and lose half of the name's
// messages for good. And n2 may be a standby, or a static peer that has stopped sending its routes to
// n1. No route list shows that unless both nodes have applications (protocol N12). So the links are
// split only in a site with exactly two nodes that both have applications (see isWorkingNodePair), and
// stay at one node in all other sites.

// HubLinks returns the two links of a site that dials exactly two hubs. A site is here a group that
// cannot be dialled. The hubs must be neighbours, so that no message passes through the site and needs
// an extra hop between its nodes.
func (t *tables) HubLinks(site string) (links [2]*Link, found bool) {
	for hub := range t.LinkedGroups(site) {
		links[0], _ = t.LinkBetween(site, hub)
		links[1], found = t.linkWithOtherHub(site, hub)
		return links, found && links[0].SourceGroup == site
	}
	return links, false
}

// linkWithOtherHub returns the site's only link apart from its link with hub, which need not exist yet.
// The site must dial that link, and the topology must link the two hubs.
func (t *tables) linkWithOtherHub(site, hub string) (other *Link, found bool) {
	if group, ok := t.Group(site); !ok || group.Dialable > 0 {
		return nil, false
	}
	for peer := range t.LinkedGroups(site) {
		if peer == hub {
			continue
		}
		if found {
			return nil, false
		}
		other, found = t.LinkBetween(site, peer)
	}
	return other, found && other.SourceGroup == site && t.Allowed(hub, other.DestGroup)
}

// chooseSource picks the node that dials a new link. That is the node prefer, if it can dial. A site's
// link with its second hub goes to the node that has the first link, or to the other node if
// isWorkingNodePair is true. Any other link gets a random node.
func (a *applier) chooseSource(plan dialPlan, prefer string) *Node {
	if a.meta.ActiveSchema < placementSchema || slices.ContainsFunc(plan.sources, func(node *Node) bool { return node.ID == prefer }) {
		return a.chooseNode(plan.sources, prefer)
	}
	other, found := a.linkWithOtherHub(plan.sources[0].Group, plan.dialled[0].Group)
	switch {
	case !found:
		return a.chooseNode(plan.sources, "")
	case !a.isWorkingNodePair(plan.sources):
		return a.chooseNode(plan.sources, other.SourceNode)
	case plan.sources[0].ID == other.SourceNode:
		return plan.sources[1]
	}
	return plan.sources[0]
}

// isWorkingNodePair reports whether nodes are the only two present nodes of their group, and each has a
// sidecar, announces a name and lacks no route to the other.
func (t *tables) isWorkingNodePair(nodes []*Node) bool {
	if group, _ := t.Group(nodes[0].Group); group.Present != 2 || len(nodes) != 2 {
		return false
	}
	return !slices.ContainsFunc(nodes, func(node *Node) bool {
		lacksRoutes := node.SiblingFaults != nil && node.SiblingFaults.Missing.Count > 0
		return lacksRoutes || !node.HasSidecar() || !t.announcesAny(node.ID)
	})
}

func (t *tables) announcesAny(nodeID string) bool {
	for range t.NamesOf(nodeID) {
		return true
	}
	return false
}

package fsm

import "slices"

// This file says which node of a site dials its second hub (protocol B6).
//
// Say that n1 has both links. To move a name to the other hub, n1 must delete the old route before it sets the
// new one (E15), and messages are lost in between. After a hub's crash it must first withdraw each name from n2.
// If n2 has the second link, n2 sets its route while n1 still has the old one.
//
// But a third node would then keep its route to n1 after a crash (E17), and lose half of the name's messages for
// good. And n2 may be a standby, or a static peer that has ceased to tell n1 of its routes. No list shows that
// unless both have applications (protocol N12). So in all other sites the links stay together.

// HubLinks returns the links of a site that dials exactly two hubs. A site is a group that nobody can dial. The
// hubs are neighbours, so that no messages pass the site and need a further hop between its nodes.
func (t *tables) HubLinks(site string) (links [2]*Link, found bool) {
	for hub := range t.LinkedGroups(site) {
		links[0], _ = t.LinkBetween(site, hub)
		links[1], found = t.linkWithOtherHub(site, hub)
		return links, found && links[0].SourceGroup == site
	}
	return links, false
}

// linkWithOtherHub returns a site's only link beside that with a hub, which need not exist yet.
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

// chooseSource returns the preferred node if that can dial. Only a site's second link is not left to chance otherwise.
func (a *applier) chooseSource(w way, prefer string) *Node {
	if a.meta.ActiveSchema < PlacementSchema || slices.ContainsFunc(w.sources, func(node *Node) bool { return node.ID == prefer }) {
		return a.choose(w.sources, prefer)
	}
	other, found := a.linkWithOtherHub(w.sources[0].Group, w.dialled[0].Group)
	switch {
	case !found:
		return a.choose(w.sources, "")
	case !a.isWorkingPair(w.sources):
		return a.choose(w.sources, other.SourceNode)
	case w.sources[0].ID == other.SourceNode:
		return w.sources[1]
	}
	return w.sources[0]
}

// isWorkingPair reports whether nodes are the only two of their group, and each routes the other's applications.
func (t *tables) isWorkingPair(nodes []*Node) bool {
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

package reconciler

import "github.com/slim-cp/slim-cp/fsm"

// confirmedRoutes are the routes that a node is known to have had when it was cut off (protocol H3).
//
// The state has only the index up to which a node has confirmed its routes. A new link anywhere in the
// fleet raises the revision of all routes beyond that, though most of them stay as they are.
type confirmedRoutes map[routeKey]struct{}

func confirmedBy(view *fsm.View, node *fsm.Node) confirmedRoutes {
	confirmed := confirmedRoutes{}
	for link, record := range view.NodeRoutes(node.ID) {
		if view.RouteRevision(link, node.ID, record) <= node.Acked {
			confirmed[routeKey{link.ID, record.Key}] = struct{}{}
		}
	}
	return confirmed
}

// outdatedLinks returns the ids of the links over which the node lacks a route, or has an unwanted
// one of a name that is still announced, unless that may stay.
func (c confirmedRoutes) outdatedLinks(view *fsm.View, node *fsm.Node, mayStay func(fsm.Name, *fsm.Link) bool) map[string]bool {
	outdated := map[string]bool{}
	for link, record := range view.NodeRoutes(node.ID) {
		_, had := c[routeKey{link.ID, record.Key}]
		if (!had || link.RevisionAt(node.ID) > node.Acked) && !isPing(record.Name) {
			outdated[link.ID] = true
		}
	}
	forwarding := view.ForwardingLinks(node.ID)
	for route := range c {
		name := lookUp(view, route.name)
		link, ok := view.Link(route.linkID)
		if !ok || !link.UsedBy(node.ID) || name.record == nil || wanted(forwarding, route.linkID, name) {
			continue
		}
		if !mayStay(name.record.Name, link) {
			outdated[route.linkID] = true
		}
	}
	return outdated
}

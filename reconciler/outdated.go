package reconciler

import "github.com/slim-cp/slim-cp/fsm"

// confirmedRoutes are the routes that a node is known to have had when it was cut off (protocol H3).
//
// The state has only the index up to which a node has confirmed its routes. A new link anywhere in the
// fleet raises the revision of all routes beyond that, though most of them stay as they are.
type confirmedRoutes map[routeKey]struct{}

// confirmedBy reads the mirror of the node's last driver, which also has the routes that it could not
// delete. The state has to do if this leader has not driven the node, or has not learnt its routes.
func confirmedBy(view *fsm.View, node *fsm.Node, last *driver) confirmedRoutes {
	if last != nil {
		if mirrored, known := last.mirroredRoutes(); known {
			return mirrored
		}
	}
	confirmed := confirmedRoutes{}
	for link, record := range view.NodeRoutes(node.ID) {
		if view.RouteRevision(link, node.ID, record) <= node.Acked {
			confirmed[routeKey{link.ID, record.Key}] = struct{}{}
		}
	}
	return confirmed
}

func (d *driver) mirroredRoutes() (routes confirmedRoutes, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	routes = confirmedRoutes{}
	for id := range d.mirror.links {
		for name := range d.mirror.routesOver(id) {
			routes[routeKey{id, name}] = struct{}{}
		}
	}
	return routes, d.mirror.listed || d.mirror.assumed
}

// outdatedLinks returns the ids of the links over which a node that is cut off lacks a route, or has
// one that is worth a move.
func (l *leadership) outdatedLinks(view *fsm.View, node *fsm.Node, confirmed confirmedRoutes) map[string]bool {
	outdated := map[string]bool{}
	for link, record := range view.NodeRoutes(node.ID) {
		_, had := confirmed[routeKey{link.ID, record.Key}]
		if (!had || link.RevisionAt(node.ID) > node.Acked) && !isPing(record.Name) {
			outdated[link.ID] = true
		}
	}
	with := &comparison{view: view, node: node, forwarding: view.ForwardingLinks(node.ID)}
	for route := range confirmed {
		if l.worthAMove(with, route) {
			outdated[route.linkID] = true
		}
	}
	return outdated
}

// worthAMove judges a route of a node that is cut off like one that a node has refused to delete.
func (l *leadership) worthAMove(with *comparison, route routeKey) bool {
	name := lookUp(with.view, route.name)
	link, ok := with.view.Link(route.linkID)
	if !ok || !link.UsedBy(with.node.ID) || wanted(with.forwarding, route.linkID, name) {
		return false
	}
	if name.record == nil && link.SourceNode == with.node.ID {
		return false // The node would keep the connection that it has dialled, and the route with it.
	}
	return !l.late.mayNeed(with.view, with.node, link, name) && l.harmOf(with, route) != ""
}

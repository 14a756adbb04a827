package liveness

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// lacksRoutes reports whether an absent node should have a route that it has not confirmed.
// Confirmations are written to the Raft log at a limited rate (protocol C8). So the route of a new name
// also counts as confirmed if it is in routes, the node's last known routes.
func lacksRoutes(view *fsm.View, node *fsm.Node, routes map[mirror.Key]struct{}) bool {
	for link, record := range view.NodeRoutes(node.ID) {
		_, had := routes[mirror.Key{LinkID: link.ID, Name: record.Key}]
		if had && max(view.TreesRevision(), link.RevisionAt(node.ID)) <= node.Acked {
			continue
		}
		if view.RouteRevision(link, node.ID, record) > node.Acked && !desired.IsPing(record.Name) {
			return true
		}
	}
	return false
}

// lastKnownRoutes returns the routes that a node is known to have had when it was cut off (protocol H3).
//
// Its last mirror is the best source, and also has the routes that the node could not delete. Without a
// mirror, the routes are derived from the log index up to which the node has confirmed them. A new link
// anywhere in the fleet makes all routes look newer than that index, though most of them stay as they
// are. So a later call would find fewer routes, and the first result is cached.
func (t *Tracker) lastKnownRoutes(view *fsm.View, node *fsm.Node, away absence) map[mirror.Key]struct{} {
	routes := away.knownRoutes
	if routes == nil && away.loadRoutes != nil {
		routes = away.loadRoutes()
	}
	if routes == nil {
		routes = map[mirror.Key]struct{}{}
		for link, record := range view.NodeRoutes(node.ID) {
			if view.RouteRevision(link, node.ID, record) <= node.Acked {
				routes[mirror.Key{LinkID: link.ID, Name: record.Key}] = struct{}{}
			}
		}
	}
	t.updateAbsence(node, func(a *absence) { a.knownRoutes, a.loadRoutes = routes, nil })
	return routes
}

// linksWithWrongRoutes returns the ids of the links over which a node that is cut off lacks a route, or has an
// unwanted route that justifies moving the link.
func (t *Tracker) linksWithWrongRoutes(view *fsm.View, node *fsm.Node, routes map[mirror.Key]struct{}) map[string]bool {
	outdated := map[string]bool{}
	for link, record := range view.NodeRoutes(node.ID) {
		_, had := routes[mirror.Key{LinkID: link.ID, Name: record.Key}]
		if (!had || link.RevisionAt(node.ID) > node.Acked) && !desired.IsPing(record.Name) {
			outdated[link.ID] = true
		}
	}
	forwarding := view.ForwardingLinks(node.ID)
	for route := range routes {
		if t.isWorthMovingLink(view, node, forwarding, route) {
			outdated[route.LinkID] = true
		}
	}
	return outdated
}

// isWorthMovingLink reports whether a route of a cut-off node is unwanted and does enough harm to move
// its link. It treats the route like one that a node has refused to delete.
func (t *Tracker) isWorthMovingLink(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks, route mirror.Key) bool {
	name := desired.LookUp(view, route.Name)
	link, ok := view.Link(route.LinkID)
	if !ok || !link.UsedBy(node.ID) || desired.ShouldRouteOver(forwarding, link.ID, name) {
		return false
	}
	if name.Record == nil && link.SourceNode == node.ID {
		return false // Moving the link would not help: the node would keep the connection that it has dialled, and the route with it.
	}
	return t.Evidence.IsHarmfulRoute(view, node, forwarding, link, name)
}

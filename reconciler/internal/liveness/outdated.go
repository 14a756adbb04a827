package liveness

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// lacksRoutes reports whether the state wants a route at a node that the node has not confirmed. The
// confirmation of a new name may have been waiting (protocol C8), so for that its last routes count too.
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

// routesOf returns the routes that a node is known to have had when it was cut off (protocol H3).
//
// Its last mirror knows best, and also has the routes that it could not delete. The state has only the
// index up to which the node has confirmed its routes. A new link anywhere in the fleet raises the revision
// of all routes beyond that, though most of them stay as they are. So the first result is kept.
func (t *Tracker) routesOf(view *fsm.View, node *fsm.Node, away absence) map[mirror.Key]struct{} {
	routes := away.routes
	if routes == nil && away.lastRoutes != nil {
		routes = away.lastRoutes()
	}
	if routes == nil {
		routes = map[mirror.Key]struct{}{}
		for link, record := range view.NodeRoutes(node.ID) {
			if view.RouteRevision(link, node.ID, record) <= node.Acked {
				routes[mirror.Key{LinkID: link.ID, Name: record.Key}] = struct{}{}
			}
		}
	}
	t.update(node, func(a *absence) { a.routes, a.lastRoutes = routes, nil })
	return routes
}

// outdatedLinks returns the ids of the links over which a node that is cut off lacks a route, or has
// one that is worth a move.
func (t *Tracker) outdatedLinks(view *fsm.View, node *fsm.Node, routes map[mirror.Key]struct{}) map[string]bool {
	outdated := map[string]bool{}
	for link, record := range view.NodeRoutes(node.ID) {
		_, had := routes[mirror.Key{LinkID: link.ID, Name: record.Key}]
		if (!had || link.RevisionAt(node.ID) > node.Acked) && !desired.IsPing(record.Name) {
			outdated[link.ID] = true
		}
	}
	forwarding := view.ForwardingLinks(node.ID)
	for route := range routes {
		if t.worthAMove(view, node, forwarding, route) {
			outdated[route.LinkID] = true
		}
	}
	return outdated
}

// worthAMove treats an unwanted route of a node that is cut off like one that a node has refused to delete.
func (t *Tracker) worthAMove(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks, route mirror.Key) bool {
	name := desired.LookUp(view, route.Name)
	link, ok := view.Link(route.LinkID)
	if !ok || !link.UsedBy(node.ID) || desired.Over(forwarding, link.ID, name) {
		return false
	}
	if name.Record == nil && link.SourceNode == node.ID {
		return false // The node would keep the connection that it has dialled, and the route with it.
	}
	return t.Witnesses.Harms(view, node, forwarding, link, name)
}

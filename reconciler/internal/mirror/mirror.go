package mirror

import (
	"iter"
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Mirror has the links and routes that a node has installed in one session, according to its lists and
// its later acknowledgements (protocol C2).
type Mirror struct {
	// ListsWereRead is true once the node's connections and routes were read in this session. The
	// sidecar's ledger may have stood in for the route list.
	ListsWereRead bool
	links         map[string]*Link
	// RoutesAreGuessed is true if the routes are those that the node confirmed to an earlier leader,
	// and no route list has verified them yet. Until then, the routes of the names in UncertainNames
	// are unknown.
	RoutesAreGuessed bool
	UncertainNames   map[fsm.NameKey]struct{}
	// DigestMismatched is true if the checksums of the node's last route list did not match the mirror,
	// so the next list is read in full.
	DigestMismatched bool
	// UnprovenDeletions has routes that the node has deleted, or may have deleted, since its last route
	// list. It may still have them because they were set twice. The value is the service of the route's
	// name.
	UnprovenDeletions map[Key]string
	// UnansweredRoutes are the routes of the last command, until the node has answered it or a route
	// list has shown its effect.
	UnansweredRoutes []Key
	// routesBeingSetPinned are the new routes that the last request has set as pinned from the start.
	routesBeingSetPinned map[Key]bool
}

// Connection is a remote connection as the node's own list shows it.
type Connection struct {
	// Number is the node's own id of the connection.
	Number   uint64
	Outgoing bool
	// Peer is the node id of the other end, without its group, from the connection's negotiation.
	Peer string
}

// Link is a remote connection of the node, with the routes over it.
type Link struct {
	Connection
	// HasKeepalive is true if the node dialled with a keepalive, so it notices within seconds if the
	// connection dies.
	HasKeepalive bool
	// Revision is the link's revision at this end when the routes were last known. A higher revision in
	// the state means that the connection may be a new one, so the node's routes must be read before
	// any is set.
	Revision uint64
	Routes   map[fsm.NameKey]Route
	// HasTwoConnections is true if the node has two connections with this link's id. Routes then has the routes
	// over both, and none of them counts as installed (protocol C12).
	HasTwoConnections bool
	// DuplicateSince is when a list first showed both connections.
	DuplicateSince time.Time
	// LossReportedAt is when the node last withdrew a name that it routed over the link, which is how
	// it reports a lost link. It is zero if that has not happened since its last list was requested.
	LossReportedAt time.Time
}

// Key identifies a route of the node.
type Key struct {
	LinkID string
	Name   fsm.NameKey
}

// RoutedNames yields the names of the link's undeletable routes if undeletable is true, and otherwise
// the names of its other routes.
func (h *Link) RoutedNames(undeletable bool) iter.Seq[fsm.NameKey] {
	return func(yield func(fsm.NameKey) bool) {
		for name, route := range h.Routes {
			if route.IsUndeletable() == undeletable && !yield(name) {
				return
			}
		}
	}
}

// RemoveRoute forgets a route. A map never shrinks, so the map is replaced when it becomes empty: after a
// move to another hub each site would otherwise take twice the memory.
func (h *Link) RemoveRoute(name fsm.NameKey) {
	if delete(h.Routes, name); len(h.Routes) == 0 {
		h.Routes = map[fsm.NameKey]Route{}
	}
}

// New returns the mirror of a node of which nothing is known.
func New() *Mirror { return &Mirror{links: map[string]*Link{}} }

// Link returns the node's connection of a link, if it has one.
func (m *Mirror) Link(id string) (*Link, bool) {
	link, ok := m.links[id]
	return link, ok
}

// Links yields the node's links with their ids, in no order.
func (m *Mirror) Links() iter.Seq2[string, *Link] { return maps.All(m.links) }

// LinkCount returns the number of the node's links.
func (m *Mirror) LinkCount() int { return len(m.links) }

// LinksAfterSetting yields the links as they will be if the node sets some routes. It changes nothing.
func (m *Mirror) LinksAfterSetting(setting []Key) iter.Seq2[string, *Link] {
	if len(setting) == 0 {
		return m.Links()
	}
	links, copied := maps.Clone(m.links), map[string]bool{}
	for _, route := range setting {
		if !copied[route.LinkID] {
			link := Link{Routes: map[fsm.NameKey]Route{}}
			if before, ok := links[route.LinkID]; ok {
				link, link.Routes = *before, maps.Clone(before.Routes)
			}
			links[route.LinkID], copied[route.LinkID] = &link, true
		}
		links[route.LinkID].Routes[route.Name] = Route{}
	}
	return maps.All(links)
}

// KnownRoutes returns a copy of all routes, or nil if the node's routes have been neither read nor guessed.
func (m *Mirror) KnownRoutes() map[Key]struct{} {
	if !m.ListsWereRead && !m.RoutesAreGuessed {
		return nil
	}
	routes := map[Key]struct{}{}
	for id := range m.links {
		for name := range m.RoutesOver(id) {
			routes[Key{id, name}] = struct{}{}
		}
	}
	return routes
}

// PinnedRoutes yields the routes that are known to be pinned, in no order.
func (m *Mirror) PinnedRoutes() iter.Seq[Key] {
	return func(yield func(Key) bool) {
		for id, link := range m.links {
			for name, route := range link.Routes {
				if route.IsPinned() && !yield(Key{id, name}) {
					return
				}
			}
		}
	}
}

// RemoveLink records that the node no longer has a link.
func (m *Mirror) RemoveLink(id string) { delete(m.links, id) }

// GetOrAddLink returns the node's connection of a link, and adds an empty one if need be.
func (m *Mirror) GetOrAddLink(id string) *Link {
	link, ok := m.links[id]
	if !ok {
		link = &Link{Routes: map[fsm.NameKey]Route{}}
		m.links[id] = link
	}
	return link
}

// RoutesOver returns the routes over a link, or nil if the node has no connection of that link, or two.
func (m *Mirror) RoutesOver(linkID string) map[fsm.NameKey]Route {
	if link, ok := m.links[linkID]; ok && !link.HasTwoConnections {
		return link.Routes
	}
	return nil
}

// HasRoute reports whether the node has a route.
func (m *Mirror) HasRoute(linkID string, name fsm.NameKey) bool {
	_, ok := m.RoutesOver(linkID)[name]
	return ok
}

// Route returns the state of a route, or the zero value if the node does not have it.
func (m *Mirror) Route(key Key) Route {
	if link, ok := m.links[key.LinkID]; ok {
		return link.Routes[key.Name]
	}
	return Route{}
}

// AddUnprovenDeletion records a route that the node has deleted, but may have had twice.
func (m *Mirror) AddUnprovenDeletion(route Key, service string) {
	if m.UnprovenDeletions == nil {
		m.UnprovenDeletions = map[Key]string{}
	}
	m.UnprovenDeletions[route] = service
}

// update lets an event happen to a route, if the node has it.
func (m *Mirror) update(key Key, event func(Route) Route) {
	routes := m.RoutesOver(key.LinkID)
	if route, ok := routes[key.Name]; ok {
		routes[key.Name] = event(route)
	}
}

// RecordSet adds a route that the node has acknowledged. wasWithdrawn is true if the node has withdrawn
// its name while the command was in flight.
func (m *Mirror) RecordSet(key Key, wasWithdrawn bool) {
	var route Route
	if _, mayHaveStayed := m.UnprovenDeletions[key]; mayHaveStayed || m.RoutesAreGuessed {
		route = route.onSetUnverified()
	}
	delete(m.UnprovenDeletions, key) // No route list could show any more whether the earlier deletion worked.
	if m.IsSettingPinned(key) {
		route = route.onSetPinned()
	}
	if wasWithdrawn {
		route = route.onWithdrawal()
	}
	m.GetOrAddLink(key.LinkID).Routes[key.Name] = route
}

// RecordRefusedDeletion records that the node has a route which it has refused to delete.
func (m *Mirror) RecordRefusedDeletion(key Key) {
	routes := m.GetOrAddLink(key.LinkID).Routes
	routes[key.Name] = routes[key.Name].onDeletionRefused()
}

// RecordPin records that a route is pinned, if the node has it. acknowledged is true if the node has
// set the pinned route and deleted the plain one.
func (m *Mirror) RecordPin(key Key, acknowledged bool) {
	if acknowledged {
		m.update(key, Route.onPinAcknowledged)
	} else {
		m.update(key, Route.onPinSent)
	}
}

// RecordUnpinned records that a preexisting route is not pinned, if the node has it.
func (m *Mirror) RecordUnpinned(key Key) { m.update(key, Route.onShownPlain) }

// RecordPinnedSets records which new routes a request sets as pinned. If its answer is lost, the next
// route list shows these routes, but not that they are pinned.
func (m *Mirror) RecordPinnedSets(routes []Key) {
	m.routesBeingSetPinned = nil
	if len(routes) > 0 {
		m.routesBeingSetPinned = make(map[Key]bool, len(routes))
	}
	for _, route := range routes {
		m.routesBeingSetPinned[route] = true
	}
}

// IsSettingPinned reports whether the last request has set a new route as pinned from the start.
func (m *Mirror) IsSettingPinned(route Key) bool { return m.routesBeingSetPinned[route] }

// HasDeletableRoute reports whether the node has a route of a name that it has not refused to delete.
func (m *Mirror) HasDeletableRoute(name fsm.NameKey) bool {
	for _, link := range m.links {
		if route, ok := link.Routes[name]; ok && !route.IsUndeletable() {
			return true
		}
	}
	return false
}

// HasRouteOfName reports whether the node has any route of a name.
func (m *Mirror) HasRouteOfName(name fsm.NameKey) bool {
	for _, link := range m.links {
		if _, ok := link.Routes[name]; ok {
			return true
		}
	}
	return false
}

// MayRefuseDeletion reports whether the node may have forgotten how to delete a route (protocol N6).
func (m *Mirror) MayRefuseDeletion(key Key) bool {
	link := m.GetOrAddLink(key.LinkID)
	route := link.Routes[key.Name]
	return route.MayBeForgotten() || route.IsPreexisting() && !link.Outgoing
}

// IncludeInFullState reports whether a full state may name a route, and marks the route if that may set
// it twice. A route that is presumed undeletable is left out: the node would set it a second time, and
// could then delete only one copy. A route whose name was merely withdrawn is included, since the
// withdrawal may be older than the route, and a full state deletes what it omits. A route list then has
// to prove its later deletion.
func (m *Mirror) IncludeInFullState(linkID string, name fsm.NameKey) bool {
	link, ok := m.links[linkID]
	if !ok {
		return true
	}
	route, ok := link.Routes[name]
	if next := route.onFullState(); ok && next != route {
		link.Routes[name] = next
	}
	return !route.IsPresumedUndeletable()
}

// OnWithdrawal records that the node has withdrawn a name. It can no longer delete the routes that it
// had of that name at that time, on any link (protocol N6).
func (m *Mirror) OnWithdrawal(name fsm.NameKey) {
	for _, link := range m.links {
		if route, ok := link.Routes[name]; ok {
			link.Routes[name], link.LossReportedAt = route.onWithdrawal(), time.Now()
		}
	}
}

// RecordLossReport records that the node has reported the loss of a link, if the mirror still has that link.
func (m *Mirror) RecordLossReport(linkID string) {
	if link, ok := m.links[linkID]; ok {
		link.LossReportedAt = time.Now()
	}
}

// RouteCount counts the routes over all links.
func (m *Mirror) RouteCount() (count int) {
	for _, link := range m.links {
		count += len(link.Routes)
	}
	return count
}

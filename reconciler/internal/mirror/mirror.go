package mirror

import (
	"iter"
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Mirror is what a node holds in one session, from its lists and from what it
// acknowledged since (protocol C2).
type Mirror struct {
	// Listed says that the node's lists were read in this session.
	Listed bool
	links  map[string]*Link
	// Assumed says that the routes are those that the node confirmed to an earlier leader, and no list
	// has shown them yet. Of the unconfirmed names nothing is known until then.
	Assumed     bool
	Unconfirmed map[fsm.NameKey]struct{}
	// Mismatched says that the last digest differed, so the next list is read in full.
	Mismatched bool
	// Unproven has the routes that the node has deleted since its last list but may have had twice, each with
	// the service of its name.
	Unproven map[Key]string
	// settingPinned are the new routes that the last request has set with the pinned text.
	settingPinned map[Key]bool
}

// Connection is a remote connection as the node's own list shows it.
type Connection struct {
	// Number is the node's own for it.
	Number   uint64
	Outgoing bool
	// Peer is the other end's own id, as the connection's negotiation told it.
	Peer string
}

// Link is a remote connection that the node holds.
type Link struct {
	Connection
	// Keepalive says that the node dialled with one, so it notices in seconds if the connection dies.
	Keepalive bool
	// Revision is that of the link at this end when the routes were last known. A raised
	// one means another connection: its routes are listed before they are set.
	Revision uint64
	Routes   map[fsm.NameKey]Route
	// Duplicate says that the node has two connections with this link's id. Routes are those over
	// both, and none of them counts as held (protocol C12).
	Duplicate bool
	// DuplicateSince is when a list first showed both.
	DuplicateSince time.Time
	// Reported is when the node last withdrew a name that it routed over the link; zero if it has
	// not since its last list was asked for.
	Reported time.Time
}

// Key names a route of the node.
type Key struct {
	LinkID string
	Name   fsm.NameKey
}

// Route is a route that the node holds.
type Route struct {
	// Doubtful says that the node may have forgotten it, and could not delete it then. Only its
	// answer to a deletion tells: what it says of itself comes through the log, and
	// may be older than what it acknowledged since.
	Doubtful bool
	// Withdrawn says that nothing but such a withdrawal has caused the doubt.
	Withdrawn bool
	// Undeletable says that the node has refused to delete it (protocol N6).
	Undeletable bool
	// Found says that it was there before the driver was, or has outlived its deletion. The driver
	// does not know whether the node can still delete it.
	Found bool
	// Repeated says that a full state set it although the node may have forgotten it, or that its pin is not
	// acknowledged. There may be two, so an acknowledged deletion proves nothing.
	Repeated bool
	// SetUnread says that it was set before any list was read, or before one had proven its last deletion.
	// There are two only if an earlier leader has left a route of that name behind.
	SetUnread bool
	// Pinned says that the node knows it by another text (protocol N14). A found route may be pinned without that.
	Pinned bool
	// Plain says that the node has shown a found route not to be pinned.
	Plain bool
}

// IsForgotten reports whether the node is taken to have forgotten the route. A mere withdrawal may be older than that.
// The node does know a pin that this driver has set, even if it has forgotten the plain route.
func (r Route) IsForgotten() bool { return r.Undeletable || r.Doubtful && !r.Withdrawn && !r.Pinned }

// Names yields the names whose routes the node has refused to delete, or all others.
func (h *Link) Names(undeletable bool) iter.Seq[fsm.NameKey] {
	return func(yield func(fsm.NameKey) bool) {
		for name, route := range h.Routes {
			if route.Undeletable == undeletable && !yield(name) {
				return
			}
		}
	}
}

// Remove forgets a route. A map never shrinks, so the last route takes it along: after a move to another hub
// each site would otherwise take twice the memory.
func (h *Link) Remove(name fsm.NameKey) {
	if delete(h.Routes, name); len(h.Routes) == 0 {
		h.Routes = map[fsm.NameKey]Route{}
	}
}

// New returns the mirror of a node of which nothing is known.
func New() *Mirror { return &Mirror{links: map[string]*Link{}} }

// Link returns what the node holds of a link.
func (m *Mirror) Link(id string) (*Link, bool) {
	link, ok := m.links[id]
	return link, ok
}

// Links yields the node's links with their ids, in no order.
func (m *Mirror) Links() iter.Seq2[string, *Link] { return maps.All(m.links) }

// LinkCount counts them.
func (m *Mirror) LinkCount() int { return len(m.links) }

// LinksWith yields the links as they will be if the node sets some routes. It changes nothing.
func (m *Mirror) LinksWith(setting []Key) iter.Seq2[string, *Link] {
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

// KnownRoutes returns a copy of all routes, or nil if they are neither listed nor assumed.
func (m *Mirror) KnownRoutes() map[Key]struct{} {
	if !m.Listed && !m.Assumed {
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

// Drop records that the node no longer has a link.
func (m *Mirror) Drop(id string) { delete(m.links, id) }

// Add returns what the node holds of a link, adding it if need be.
func (m *Mirror) Add(id string) *Link {
	link, ok := m.links[id]
	if !ok {
		link = &Link{Routes: map[fsm.NameKey]Route{}}
		m.links[id] = link
	}
	return link
}

// RoutesOver returns nil for a link that the node does not hold, or holds twice.
func (m *Mirror) RoutesOver(linkID string) map[fsm.NameKey]Route {
	if link, ok := m.links[linkID]; ok && !link.Duplicate {
		return link.Routes
	}
	return nil
}

// Holds reports whether the node has a route.
func (m *Mirror) Holds(linkID string, name fsm.NameKey) bool {
	_, ok := m.RoutesOver(linkID)[name]
	return ok
}

// Route returns what is known of a route, which is nothing if the node does not have it.
func (m *Mirror) Route(key Key) Route {
	if link, ok := m.links[key.LinkID]; ok {
		return link.Routes[key.Name]
	}
	return Route{}
}

// AddUnproven records a route that the node has deleted, but may have had twice.
func (m *Mirror) AddUnproven(route Key, service string) {
	if m.Unproven == nil {
		m.Unproven = map[Key]string{}
	}
	m.Unproven[route] = service
}

// NotePin notes that a route is pinned, if the node has it. Until that is proven, the plain one may be there too.
func (m *Mirror) NotePin(key Key, proven bool) {
	routes := m.RoutesOver(key.LinkID)
	if route, ok := routes[key.Name]; ok {
		route.Pinned, route.Repeated = true, !proven
		routes[key.Name] = route
	}
}

// NotePlain notes that a found route is not pinned, if the node has it.
func (m *Mirror) NotePlain(key Key) {
	routes := m.RoutesOver(key.LinkID)
	if route, ok := routes[key.Name]; ok {
		route.Plain = true
		routes[key.Name] = route
	}
}

// SettingPinned notes which new routes a request sets with the pinned text. If its answer is lost, the next list
// shows these routes, but not their text.
func (m *Mirror) SettingPinned(routes []Key) {
	m.settingPinned = nil
	if len(routes) > 0 {
		m.settingPinned = make(map[Key]bool, len(routes))
	}
	for _, route := range routes {
		m.settingPinned[route] = true
	}
}

// IsSettingPinned reports whether a route is one of those.
func (m *Mirror) IsSettingPinned(route Key) bool { return m.settingPinned[route] }

// CanDelete reports whether the node holds a route of a name that it has not refused to delete.
func (m *Mirror) CanDelete(name fsm.NameKey) bool {
	for _, link := range m.links {
		if route, ok := link.Routes[name]; ok && !route.Undeletable {
			return true
		}
	}
	return false
}

// RoutesName reports whether the node holds any route of a name.
func (m *Mirror) RoutesName(name fsm.NameKey) bool {
	for _, link := range m.links {
		if _, ok := link.Routes[name]; ok {
			return true
		}
	}
	return false
}

// MayRefuse reports whether the node may have forgotten how to delete a route (protocol N6).
func (m *Mirror) MayRefuse(key Key) bool {
	link := m.Add(key.LinkID)
	return link.Routes[key.Name].Doubtful || link.Routes[key.Name].Found && !link.Outgoing
}

// Repeat notes that a full state is about to set a route, and reports whether it
// may. A route that the node has forgotten it would set a second time, and then
// could delete only one of the two. But a withdrawal may be older than the route, and then a full state
// without the route would delete it. So that route is set, and a list has to prove its deletion.
func (m *Mirror) Repeat(linkID string, name fsm.NameKey) bool {
	link, ok := m.links[linkID]
	if !ok {
		return true
	}
	route, ok := link.Routes[name]
	if ok && (route.Found || route.Pinned && route.Doubtful) { // SLIM does not promise that a pin outlasts a withdrawal.
		route.Repeated = true
		link.Routes[name] = route
	}
	return !route.IsForgotten()
}

// OnWithdrawal notes that the node sent a withdrawal of a name: what it held of that name
// then it can no longer delete, on any link (protocol N6).
func (m *Mirror) OnWithdrawal(name fsm.NameKey) {
	for _, link := range m.links {
		if route, ok := link.Routes[name]; ok {
			route.Withdrawn = route.Withdrawn || !route.Doubtful
			route.Doubtful, link.Reported = true, time.Now()
			link.Routes[name] = route
		}
	}
}

// NoteReported notes that the node has reported the loss of a link, if the mirror still has that.
func (m *Mirror) NoteReported(linkID string) {
	if link, ok := m.links[linkID]; ok {
		link.Reported = time.Now()
	}
}

// RouteCount counts the routes over all links.
func (m *Mirror) RouteCount() (count int) {
	for _, link := range m.links {
		count += len(link.Routes)
	}
	return count
}

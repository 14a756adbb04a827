package reconciler

import (
	"iter"
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// mirror is what a node holds in one session, from its lists and from what it
// acknowledged since (protocol C2).
type mirror struct {
	// listed: the node's lists were read in this session.
	listed bool
	links  map[string]*heldLink
	// assumed: the routes are those that the node confirmed to an earlier leader, and no list
	// has shown them yet. Of the unconfirmed names nothing is known until then.
	assumed     bool
	unconfirmed map[fsm.NameKey]struct{}
	// mismatched: the last digest differed, so the next list is read in full.
	mismatched bool
}

// connection is a remote connection as the node's own list shows it.
type connection struct {
	// number is the node's own for it.
	number   uint64
	outgoing bool
	// peer is the other end's own id, as the connection's negotiation told it.
	peer string
}

// heldLink is a remote connection that the node holds.
type heldLink struct {
	connection
	// keepalive: the node dialled the connection with one, so it notices in seconds if that dies.
	keepalive bool
	// revision of the link at this end when the routes were last known. A raised
	// one means another connection: its routes are listed before they are set.
	revision uint64
	routes   map[fsm.NameKey]heldRoute
	// duplicate: the node has two connections with this link's id. routes are those over
	// both, and none of them counts as held (protocol C12).
	duplicate bool
	// duplicateSince is when a list first showed both.
	duplicateSince time.Time
	// reported is when the node last withdrew a name that it routed over the link; zero if it has
	// not since its last list was asked for.
	reported time.Time
}

// heldRoute is a route that the node holds.
type heldRoute struct {
	// doubtful: the node may have forgotten it, and could not delete it then. Only its
	// answer to a deletion tells: what it says of itself comes through the log, and
	// may be older than what it acknowledged since.
	doubtful bool
	// undeletable: the node has refused to delete it (protocol N6).
	undeletable bool
	// found: it was there before the driver was, or has outlived its deletion. The driver
	// does not know whether the node can still delete it.
	found bool
	// repeated: a full state set it although it was found, or it was set before any list
	// was read. There may be two, so an acknowledged deletion proves nothing.
	repeated bool
}

// names yields the names whose routes the node has refused to delete, or all others.
func (h *heldLink) names(undeletable bool) iter.Seq[fsm.NameKey] {
	return func(yield func(fsm.NameKey) bool) {
		for name, route := range h.routes {
			if route.undeletable == undeletable && !yield(name) {
				return
			}
		}
	}
}

func newMirror() *mirror { return &mirror{links: map[string]*heldLink{}} }

// link returns what the node holds of a link, adding it if need be.
func (m *mirror) link(id string) *heldLink {
	held, ok := m.links[id]
	if !ok {
		held = &heldLink{routes: map[fsm.NameKey]heldRoute{}}
		m.links[id] = held
	}
	return held
}

// routesOver returns nil for a link that the node does not hold, or holds twice.
func (m *mirror) routesOver(linkID string) map[fsm.NameKey]heldRoute {
	if held, ok := m.links[linkID]; ok && !held.duplicate {
		return held.routes
	}
	return nil
}

func (m *mirror) holds(linkID string, name fsm.NameKey) bool {
	_, ok := m.routesOver(linkID)[name]
	return ok
}

// canDelete reports whether the node holds a route of a name that it has not refused to delete.
func (m *mirror) canDelete(name fsm.NameKey) bool {
	for _, held := range m.links {
		if route, ok := held.routes[name]; ok && !route.undeletable {
			return true
		}
	}
	return false
}

// routesName reports whether the node holds any route of a name.
func (m *mirror) routesName(name fsm.NameKey) bool {
	for _, held := range m.links {
		if _, ok := held.routes[name]; ok {
			return true
		}
	}
	return false
}

// mayRefuse reports whether the node may have forgotten how to delete a route (protocol N6).
func (m *mirror) mayRefuse(key routeKey) bool {
	held := m.link(key.linkID)
	return held.routes[key.name].doubtful || held.routes[key.name].found && !held.outgoing
}

// repeat notes that a full state is about to set a route, and reports whether it
// may. A route that the node has forgotten it would set a second time, and then
// could delete only one of the two.
func (m *mirror) repeat(linkID string, name fsm.NameKey) bool {
	held, ok := m.links[linkID]
	if !ok {
		return true
	}
	route, ok := held.routes[name]
	if ok && route.found {
		route.repeated = true
		held.routes[name] = route
	}
	return !route.undeletable && !route.doubtful
}

// forget notes that the node sent a withdrawal of a name: what it held of that name
// then it can no longer delete, on any link (protocol N6).
func (m *mirror) forget(name fsm.NameKey) {
	for _, held := range m.links {
		if route, ok := held.routes[name]; ok {
			route.doubtful, held.reported = true, time.Now()
			held.routes[name] = route
		}
	}
}

// noteReported notes that the node has reported the loss of a link, if the mirror still has that.
func (m *mirror) noteReported(linkID string) {
	if held, ok := m.links[linkID]; ok {
		held.reported = time.Now()
	}
}

// knowledge is what the state says of the links in a node's lists.
type knowledge struct {
	key func(fsm.Name) fsm.NameKey
	// revision of a link at the node's end.
	revision func(linkID string) uint64
	// peer is the own id of the node that should be at the other end, empty if
	// that is not known.
	peer func(linkID string) string
	// keepalive reports whether a link is dialled with one now. It stands in for settings that an
	// older follower has left out of a list.
	keepalive func(linkID string) bool
	// forgotten reports whether a route over an incoming connection that is there
	// when the node is first listed seems to be from before its stream began.
	forgotten func(linkID string, name fsm.Name) bool
}

// read returns the links in the node's own lists.
func (m *mirror) read(connections []*controllerpb.ConnectionEntry, routes []*controllerpb.RouteEntry, known knowledge) map[string]*heldLink {
	fresh := m.loadConnections(connections, known)
	for _, entry := range routes {
		name, err := fsm.ParseName(entry.GetName())
		if err != nil {
			continue
		}
		key := known.key(name)
		for _, over := range entry.GetConnections() {
			held, ok := fresh[over.GetLinkId()]
			if !ok || held.number != over.GetId() && !held.duplicate {
				continue
			}
			var route heldRoute
			if before, ok := m.links[over.GetLinkId()]; ok {
				route, ok = before.routes[key]
				route.found = route.found || !ok && before.number != 0 // The number is 0 after a dial.
			}
			if !m.listed {
				route.found = true
				route.doubtful = route.doubtful || !held.outgoing && known.forgotten(over.GetLinkId(), name)
			}
			held.routes[key] = route
		}
	}
	return fresh
}

// load replaces the mirror by what was read.
//
// It returns the ids of links over which routes have gone that the mirror knew,
// though the connection is the same.
func (m *mirror) load(fresh map[string]*heldLink) (drifted []string) {
	for id, before := range m.links {
		after, ok := fresh[id]
		if !ok || before.duplicate || after.connection != before.connection || after.revision != before.revision {
			continue
		}
		for name := range before.routes {
			if _, ok := after.routes[name]; !ok {
				drifted = append(drifted, id)
				break
			}
		}
	}
	*m = mirror{links: fresh, listed: true}
	return drifted
}

// differs reports whether a connection list shows other links than the mirror.
func (m *mirror) differs(connections []*controllerpb.ConnectionEntry, known knowledge) bool {
	return !maps.EqualFunc(m.loadConnections(connections, known), m.links, func(fresh, before *heldLink) bool {
		return fresh.connection == before.connection && fresh.duplicate == before.duplicate
	})
}

func (m *mirror) routeCount() (count int) {
	for _, held := range m.links {
		count += len(held.routes)
	}
	return count
}

func (m *mirror) loadConnections(connections []*controllerpb.ConnectionEntry, known knowledge) map[string]*heldLink {
	fresh := map[string]*heldLink{}
	for _, entry := range connections {
		id := entry.GetLinkId()
		if id == "" || entry.GetConnectionType() != controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE {
			continue
		}
		other, twice := fresh[id]
		if twice && other.peer == known.peer(id) {
			other.duplicate = true
			continue // of two connections with one id, the present source's counts (protocol C12)
		}
		outgoing, config := entry.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_OUTGOING, entry.GetConfigData()
		fresh[id] = &heldLink{
			connection: connection{number: entry.GetId(), outgoing: outgoing, peer: entry.GetPeerNodeId()},
			duplicate:  twice,
			keepalive:  push.HasKeepalive(config) || config == "" && outgoing && known.keepalive(id),
			revision:   known.revision(id),
			routes:     map[fsm.NameKey]heldRoute{},
		}
	}
	return fresh
}

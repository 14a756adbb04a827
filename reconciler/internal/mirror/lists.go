package mirror

import (
	"maps"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Knowledge is what the state says of the links in a node's lists.
type Knowledge struct {
	Key func(fsm.Name) fsm.NameKey
	// Revision returns that of a link at the node's end.
	Revision func(linkID string) uint64
	// Peer is the own id of the node that should be at the other end, empty if
	// that is not known.
	Peer func(linkID string) string
	// Keepalive reports whether a link is dialled with one now. It stands in for settings that an
	// older follower has left out of a list.
	Keepalive func(linkID string) bool
	// Forgotten reports whether a route over an incoming connection that is there
	// when the node is first listed seems to be from before its stream began.
	Forgotten func(linkID string, name fsm.Name) bool
}

// Read returns the links in the node's own lists.
func (m *Mirror) Read(connections []*controllerpb.ConnectionEntry, routes []*controllerpb.RouteEntry, known Knowledge) map[string]*Link {
	fresh := readConnections(connections, known)
	for _, entry := range routes {
		name, err := fsm.ParseName(entry.GetName())
		if err != nil {
			continue
		}
		key := known.Key(name)
		for _, over := range entry.GetConnections() {
			link, ok := fresh[over.GetLinkId()]
			if !ok || link.Number != over.GetId() && !link.Duplicate {
				continue
			}
			var route Route
			if before, ok := m.links[over.GetLinkId()]; ok {
				route, ok = before.Routes[key]
				route.Found = route.Found || !ok && before.Number != 0 // The number is 0 after a dial.
				route.Pinned = route.Pinned || !ok && m.IsSettingPinned(Key{over.GetLinkId(), key})
			}
			if !m.Listed {
				route.Found = true
				route.Doubtful = route.Doubtful || !link.Outgoing && known.Forgotten(over.GetLinkId(), name)
			}
			link.Routes[key] = route
		}
	}
	return fresh
}

// Load replaces the mirror by what was read.
//
// It returns the ids of links over which routes have gone that the mirror knew,
// though the connection is the same.
func (m *Mirror) Load(fresh map[string]*Link) (drifted []string) {
	for id, before := range m.links {
		after, ok := fresh[id]
		if !ok || before.Duplicate || after.Connection != before.Connection || after.Revision != before.Revision {
			continue
		}
		for name := range before.Routes {
			if _, ok := after.Routes[name]; !ok {
				drifted = append(drifted, id)
				break
			}
		}
	}
	*m = Mirror{links: fresh, Listed: true}
	return drifted
}

// Differs reports whether a connection list shows other links than the mirror.
func (m *Mirror) Differs(connections []*controllerpb.ConnectionEntry, known Knowledge) bool {
	return !maps.EqualFunc(readConnections(connections, known), m.links, func(fresh, before *Link) bool {
		return fresh.Connection == before.Connection && fresh.Duplicate == before.Duplicate
	})
}

func readConnections(connections []*controllerpb.ConnectionEntry, known Knowledge) map[string]*Link {
	fresh := map[string]*Link{}
	for _, entry := range connections {
		id := entry.GetLinkId()
		if id == "" || entry.GetConnectionType() != controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE {
			continue
		}
		other, twice := fresh[id]
		if twice && other.Peer == known.Peer(id) {
			other.Duplicate = true
			continue // Of two connections with one id, the present source's counts (protocol C12).
		}
		outgoing, config := entry.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_OUTGOING, entry.GetConfigData()
		fresh[id] = &Link{
			Connection: Connection{Number: entry.GetId(), Outgoing: outgoing, Peer: entry.GetPeerNodeId()},
			Duplicate:  twice,
			Keepalive:  push.HasKeepalive(config) || config == "" && outgoing && known.Keepalive(id),
			Revision:   known.Revision(id),
			Routes:     map[fsm.NameKey]Route{},
		}
	}
	return fresh
}

package inbound

import (
	"net"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/guard"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file closes the connections whose key is no longer valid (protocol H6).
//
// A node keeps a connection for years, so a site that has taken a new secret still has links that were
// dialled with the old key, and so has a thief of the old secret. Only the link's id tells them apart.
// The cluster names the links whose dialler has registered with the current secret, and such a
// connection inherits the current key. If two connections claim one id, neither can rely on that: they
// are closed when their own key ends, and only the site can dial again.

// unlinkedGrace is how long a group that is no neighbour any more keeps its connections. That is time
// for the leader to move the routes, and to have the link closed by its dialler.
const unlinkedGrace = 10 * time.Second

// connection is an admitted connection. Gate.mu guards its fields.
type connection struct {
	Neighbour
	link guard.Link // nil until the node has been dialled
	// inheritedKey is the group's current key of the last time that the cluster named the link as proven.
	inheritedKey string
	// isSpared is true while the key is missing from the list, but was not revoked.
	isSpared bool
	// unlinkedAt is since when the group has been no neighbour, or zero.
	unlinkedAt time.Time
}

// claim is a link id that a group's connection has sent.
type claim struct{ group, linkID string }

func (c *connection) claim() claim {
	if c.link == nil {
		return claim{group: c.Group}
	}
	return claim{c.Group, c.link.LinkID()}
}

func (g *Gate) setLink(conn net.Conn, link guard.Link) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c, open := g.connections[conn]; open {
		c.link = link
	}
}

// DisconnectRevoked closes the connections that rest on no key of the list. With spare, the list revokes
// nothing: such connections stay until they have had a valid key again.
func (g *Gate) DisconnectRevoked(list *slimcppb.NeighbourList, spare bool) {
	neighbours, proven := map[string]*slimcppb.Neighbour{}, map[string]bool{}
	for _, neighbour := range list.GetNeighbours() {
		neighbours[neighbour.GetGroup()] = neighbour
	}
	for _, id := range list.GetProvenLinks() {
		proven[id] = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	claims := map[claim]int{}
	for _, c := range g.connections {
		claims[c.claim()]++
	}
	for conn, c := range g.connections {
		neighbour, own := neighbours[c.Group], c.claim()
		keys, isSoleClaim := neighbour.GetKeys(), claims[own] == 1
		if isSoleClaim && proven[own.linkID] && len(keys) > 0 {
			c.inheritedKey = string(keys[0])
		}
		isValid := slices.ContainsFunc(keys, func(key []byte) bool {
			return string(key) == c.Key || isSoleClaim && string(key) == c.inheritedKey
		})
		c.isSpared = !isValid && (spare || c.isSpared)
		switch {
		case isValid, c.isSpared, neighbour.GetKeysIncomplete():
			c.unlinkedAt = time.Time{}
		case neighbour != nil:
			g.closeConn(conn, "its secret is no longer valid")
		case c.unlinkedAt.IsZero():
			c.unlinkedAt = time.Now()
		case time.Since(c.unlinkedAt) >= unlinkedGrace:
			g.closeConn(conn, "it is no neighbour any more")
		}
	}
}

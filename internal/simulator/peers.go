package simulator

import (
	"maps"
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Of two siblings, the node with the lower id dials, and redials for as long as discovery lists the
// other node. Static peers are listed for ever. Two faults of real nodes follow:
//
//   - The dialler keeps its routes while it dials again, and no withdrawal removes them later.
//   - The accepting node advertises its names only to a dialler that has not dialled its process before.
//
// Take two siblings a1 and a2, of which a1 dials. If a1 restarts, a2 never advertises a name to it
// again. If a2 restarts next, a1 has no old route to keep, and learns every name. In the opposite order
// a1 ends without a route to a2.

// CutPeers cuts the network between two siblings, given by full id, or restores it if on is false. Both
// notice the cut at once. Afterwards they connect again, with the faults of real nodes.
func (w *Network) CutPeers(a, b string, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	low, high := w.datapaths[min(a, b)], w.datapaths[max(a, b)]
	if low == nil || high == nil || low == high || low.group == "" || low.group != high.group {
		return
	}
	w.cutPeers[[2]*memoryDatapath{low, high}] = on
	switch p := low.connToSibling(high); {
	case on && p != nil && !p.silent:
		p.suspend()
		w.closeConn(p.farEnd)
	case !on && low.running && high.running && (p == nil || p.silent):
		w.connectPeers(low, high)
	}
}

// connToSibling returns the node's end of its connection with a sibling, or nil. mu is held.
func (d *memoryDatapath) connToSibling(sibling *memoryDatapath) *connEnd {
	for _, p := range d.peerConns {
		if p.sibling == sibling {
			return p
		}
	}
	return nil
}

// connectPeers connects two siblings that run, unless the network between them is cut. mu is held.
func (w *Network) connectPeers(low, high *memoryDatapath) {
	if low.fullID > high.fullID {
		low, high = high, low
	}
	if w.cutPeers[[2]*memoryDatapath{low, high}] {
		return
	}
	near, id := low.connToSibling(high), low.id+":"+high.id
	if near == nil {
		w.connectNodes(low, high, ClientConfig{Endpoint: high.internalAddr, LinkID: id, Type: peer})
		near = low.connToSibling(high)
	} else {
		far := high.addConn(Connection{Type: peer, Direction: incoming, LinkID: id, Peer: low.id, Config: "{}"})
		near.farEnd, near.silent, far.farEnd, far.sibling = far, false, near, low
	}
	near.missesPeerNames, high.dialledBy[low] = high.dialledBy[low], true
	w.peeringCount++
	near.syncPeer()
	near.farEnd.syncPeer()
}

// leavePeers updates the siblings' connections when the node's process ends. mu is held.
func (d *memoryDatapath) leavePeers() {
	for _, id := range slices.Sorted(maps.Keys(d.peerNames.members)) {
		sibling := d.peerNames.members[id]
		p := sibling.connToSibling(d)
		switch {
		case !sibling.staticPeers:
			delete(sibling.dialledBy, d)
			if p != nil && p.silent {
				d.network.closeConn(p)
			}
		case p != nil && p.info.Direction == outgoing:
			p.suspend()
		}
	}
}

// suspend makes the dialler's end of a peer connection wait for the sibling to return. The dialler
// keeps its routes to the sibling for as long as the connection lasts: no withdrawal removes them.
func (p *connEnd) suspend() {
	if !p.missesPeerNames {
		for _, name := range p.sibling.advertisedNames() {
			p.addPeerRoute(name, lostID)
		}
	}
	for _, route := range p.peerRoutes.sorted() {
		route.ids = []uint64{lostID}
	}
	p.missesPeerNames, p.silent, p.farEnd.silent = true, true, true
}

// routedNames returns the names that the node routes over this connection to a peer.
func (p *connEnd) routedNames() (names []*dataplanepb.Name) {
	if !p.missesPeerNames {
		names = slices.Clip(p.sibling.advertisedNames())
	}
	for _, t := range p.peerRoutes.sorted() {
		if advertised := p.owner.peerNames.find(t.nameKey); advertised == nil || !p.hasLearned(advertised) {
			names = append(names, t.name)
		}
	}
	return names
}

// hasLearned reports whether the peer at the far end has advertised the name to this node.
func (p *connEnd) hasLearned(t *advertisedName) bool {
	return !p.missesPeerNames && slices.Contains(t.advertisers, p.sibling)
}

// peerConnsFor returns the connections to peers over which the node routes exactly that name.
func (d *memoryDatapath) peerConnsFor(key nameKey) (ports []*connEnd) {
	t := d.peerNames.find(key)
	for _, p := range d.peerConns {
		if t != nil && p.hasLearned(t) || p.peerRoutes.find(key) != nil {
			ports = append(ports, p)
		}
	}
	return ports
}

// tableWithPeerRoutes lists the forwarding table of a node whose routes to its peers are not just those
// of the shared table. mu is held.
func (d *memoryDatapath) tableWithPeerRoutes() []TableEntry {
	all := make(table[*tableEntry])
	for _, e := range d.table.sorted() {
		all.ensure(e.nameKey, func() *tableEntry { return e })
	}
	for _, p := range d.peerConns {
		for _, name := range p.routedNames() {
			all.ensure(keyOf(name), func() *tableEntry { return &tableEntry{nameKey: keyOf(name), name: name} })
		}
	}
	var entries []TableEntry
	for _, e := range all.sorted() {
		entries = append(entries, TableEntry{Name: e.name, Connections: e.connections(d.peerConnsFor(e.nameKey))})
	}
	return entries
}

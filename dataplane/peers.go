package dataplane

import (
	"maps"
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Of two siblings, the one with the lower id dials, and dials again for as long as discovery
// lists the other. Static peers are listed for ever. Two faults of real nodes follow:
//
//   - The dialler keeps its routes while it dials again, and no withdrawal removes them later.
//   - The other sends its names only to a dialler that its process has not met before.
//
// So if a1 restarts, a2 never tells it a name again. If a2 restarts next, a1 has no old route to
// keep, and is told everything. In the opposite order a1 ends without a route to a2.

// CutPeers makes the network between two siblings, given by full id, drop everything or pass it
// again. Both notice the cut at once. After it they connect again, with the faults of real nodes.
func (w *Network) CutPeers(a, b string, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	low, high := w.datapaths[min(a, b)], w.datapaths[max(a, b)]
	if low == nil || high == nil || low == high || low.group == "" || low.group != high.group {
		return
	}
	w.cutPeers[[2]*memoryDatapath{low, high}] = on
	switch p := low.portTo(high); {
	case on && p != nil && !p.silent:
		p.suspend()
		w.close(p.other)
	case !on && low.running && high.running && (p == nil || p.silent):
		w.joinPeers(low, high)
	}
}

// portTo returns the node's end of its connection with a sibling, or nil. mu is held.
func (d *memoryDatapath) portTo(sibling *memoryDatapath) *port {
	for _, p := range d.peers {
		if p.sibling == sibling {
			return p
		}
	}
	return nil
}

// joinPeers connects two siblings that run, unless the network between them is cut. mu is held.
func (w *Network) joinPeers(low, high *memoryDatapath) {
	if low.fullID > high.fullID {
		low, high = high, low
	}
	if w.cutPeers[[2]*memoryDatapath{low, high}] {
		return
	}
	near, id := low.portTo(high), low.id+":"+high.id
	if near == nil {
		w.join(low, high, ClientConfig{Endpoint: high.internal, LinkID: id, Type: peer})
		near = low.portTo(high)
	} else {
		far := high.addPort(Connection{Type: peer, Direction: incoming, LinkID: id, Peer: low.id, Config: "{}"})
		near.other, near.silent, far.other, far.sibling = far, false, near, low
	}
	near.deaf, high.met[low] = high.met[low], true
	w.peerings++
	near.peering, near.other.peering = w.peerings, w.peerings
	low.tellNewPeer()
	high.tellNewPeer()
}

// leavePeers is what the siblings make of the end of the node's process. mu is held.
func (d *memoryDatapath) leavePeers() {
	for _, id := range slices.Sorted(maps.Keys(d.exchange.members)) {
		sibling := d.exchange.members[id]
		p := sibling.portTo(d)
		switch {
		case !sibling.staticPeers:
			delete(sibling.met, d)
			if p != nil && p.silent {
				d.network.close(p)
			}
		case p != nil && p.view.Direction == outgoing:
			p.suspend()
		}
	}
}

// suspend makes a dialler's end of a connection between peers wait for the other to return.
func (p *port) suspend() {
	if !p.deaf {
		for _, name := range p.sibling.announcedNames() {
			p.keep(name)
		}
	}
	p.deaf, p.silent, p.other.silent = true, true, true
}

// keep makes a route to a peer last as long as the connection.
func (p *port) keep(name *dataplanepb.Name) {
	if p.kept == nil {
		p.kept = make(table[*peerName])
	}
	p.kept.ensure(keyOf(name), func() *peerName { return &peerName{id: keyOf(name), name: name} })
}

// peerNames returns the names that the node routes over a connection to a peer.
func (p *port) peerNames() (names []*dataplanepb.Name) {
	if !p.deaf {
		names = slices.Clip(p.sibling.announcedNames())
	}
	for _, t := range p.kept.sorted() {
		if told := p.owner.exchange.find(t.id); told == nil || !p.heard(told) {
			names = append(names, t.name)
		}
	}
	return names
}

// heard reports whether the peer at the other end has told this one the name.
func (p *port) heard(t *peerName) bool { return !p.deaf && slices.Contains(t.by, p.sibling) }

// peersFor returns the connections to peers over which the node routes exactly that name.
func (d *memoryDatapath) peersFor(key nameKey) (ports []*port) {
	t := d.exchange.find(key)
	for _, p := range d.peers {
		if t != nil && p.heard(t) || p.kept.find(key) != nil {
			ports = append(ports, p)
		}
	}
	return ports
}

// tableWithFaults is Table for a node whose routes to peers differ from what the exchange says.
// mu is held.
func (d *memoryDatapath) tableWithFaults() []TableEntry {
	all := make(table[*entry])
	for _, e := range d.table.sorted() {
		all.ensure(e.id, func() *entry { return e })
	}
	for _, p := range d.peers {
		for _, name := range p.peerNames() {
			all.ensure(keyOf(name), func() *entry { return &entry{id: keyOf(name), name: name} })
		}
	}
	var entries []TableEntry
	for _, e := range all.sorted() {
		entries = append(entries, TableEntry{Name: e.name, Connections: e.connections(d.peersFor(e.id))})
	}
	return entries
}

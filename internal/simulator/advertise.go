package simulator

import (
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// This file is what peers tell each other under NetworkOptions.StalePeerRoutes. Without that option
// they share one table, which is always right (exchange.go).
//
// A name has two kinds of subscriptions at a node: applications, and routes over links. For each kind,
// the node advertises to its peers the id of the first subscription to be added, and withdraws the id
// of the last to be removed. A peer keeps its route to the node until each id that it has stored is
// withdrawn. So the route stays for good if the first subscription is not also the last.
//
// When a connection ends, the node withdraws nothing for a name that it still reaches, even through a
// peer. For any other name it withdraws one id: the last that it advertised under the listed name.
//
// A peer that connects gets each listed name with one of its ids. It drops its route when that id is
// withdrawn, even if the node still reaches the name.

// firstAppID is the lowest subscription id of an application. It is so high that no route's id reaches it.
const firstAppID = 1 << 63

// peerSync says which subscription id of a name a node advertises to a peer that connects.
type peerSync int

const (
	// syncAnyID draws one of the name's ids, as a real node does. NetworkOptions.Seed decides which.
	syncAnyID peerSync = iota
	// syncApplicationID takes the id of the oldest application, if the name has one.
	syncApplicationID
	// syncRouteID takes the id of a route, if the name has one.
	syncRouteID
)

// PreferApplicationIDs makes a node advertise a name to a peer that connects from now on with the id of its
// oldest application, where a real node draws one of the name's ids. It has an effect only with
// NetworkOptions.StalePeerRoutes.
func (w *Network) PreferApplicationIDs() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.peerSync = syncApplicationID
}

// peerRoute is a name that a node routes over one connection to a peer.
type peerRoute struct {
	nameKey nameKey
	name    *dataplanepb.Name // with the text that this node has for the service
	ids     []uint64          // the subscription ids that the peer has advertised and not withdrawn
}

// lostID stands for subscriptions that the peer no longer knows. No withdrawal has this id.
const lostID = 0

func (r *peerRoute) key() nameKey { return r.nameKey }

// addPeerRoute stores a subscription id that the peer at the far end has advertised.
func (p *connEnd) addPeerRoute(name *dataplanepb.Name, id uint64) {
	if p.peerRoutes == nil {
		p.peerRoutes = make(table[*peerRoute])
	}
	key := keyOf(name)
	route := p.peerRoutes.ensure(key, func() *peerRoute { return &peerRoute{nameKey: key, name: p.owner.withServiceText(name)} })
	if !slices.Contains(route.ids, id) {
		route.ids = append(route.ids, id)
	}
}

// removePeerRoute removes a subscription id that the peer has withdrawn, and the route with its last id.
func (p *connEnd) removePeerRoute(key nameKey, id uint64) {
	route := p.peerRoutes.find(key)
	if route == nil {
		return
	}
	if route.ids = slices.DeleteFunc(route.ids, func(stored uint64) bool { return stored == id }); len(route.ids) == 0 {
		p.peerRoutes.remove(key)
	}
}

// tellsPeer reports whether the node sends its subscription ids over this connection to a peer.
func (p *connEnd) tellsPeer() bool {
	return p.owner.network.stalePeerRoutes && p.owner.running && !p.farEnd.missesPeerNames
}

// advertise tells the peers a subscription's id. Call it when a name gets its first application, or its
// first route over a link. mu is held.
func (d *memoryDatapath) advertise(name *dataplanepb.Name, id uint64) {
	for _, p := range d.peerConns {
		if !p.tellsPeer() {
			continue
		}
		d.lastAdvertisedID[identityOf(name)] = id
		if !p.silent {
			p.farEnd.addPeerRoute(name, id)
		}
	}
}

// withdraw takes a subscription's id back from the peers. Call it when a name has lost its last
// application, or its last route over a link. mu is held.
func (d *memoryDatapath) withdraw(name *dataplanepb.Name, id uint64) {
	for _, p := range d.peerConns {
		if !p.tellsPeer() {
			continue
		}
		delete(d.lastAdvertisedID, identityOf(name))
		if !p.silent {
			p.farEnd.removePeerRoute(keyOf(name), id)
		}
	}
}

// withdrawAfterConnLoss withdraws from the peers the id that was last advertised for a listed name,
// after a connection that led to the name has ended. It does nothing if a message to the name still has
// a route. For a name without an instance id, the route of any instance will do. mu is held.
func (d *memoryDatapath) withdrawAfterConnLoss(listed *dataplanepb.Name) {
	id, advertised := d.lastAdvertisedID[identityOf(listed)]
	if !advertised {
		return
	}
	key := keyOf(listed)
	overPeer := slices.ContainsFunc(d.peerConns, func(p *connEnd) bool { return len(p.peerRoutes.matches(key)) > 0 })
	if !overPeer && len(d.table.matches(key)) == 0 {
		d.withdraw(listed, id)
	}
}

// syncPeer advertises all names of the node over a new connection to a peer, as the node lists them.
// mu is held.
func (p *connEnd) syncPeer() {
	if !p.tellsPeer() {
		return
	}
	d := p.owner
	for _, e := range d.table.sorted() {
		name, id := asListed(e.name), d.network.syncedID(e)
		p.farEnd.addPeerRoute(name, id)
		d.lastAdvertisedID[identityOf(name)] = id
	}
}

// syncedID returns the one subscription id of an entry that a new peer gets. mu is held.
func (w *Network) syncedID(e *tableEntry) uint64 {
	ids := slices.Clone(e.appIDs)
	for _, r := range e.subscriptions {
		if r.conn.info.Type != edge {
			ids = append(ids, r.id)
		}
	}
	switch w.peerSync {
	case syncApplicationID:
		return ids[0]
	case syncRouteID:
		return ids[len(ids)-1]
	default:
		return ids[w.chance(e.nameKey, w.peeringCount).IntN(len(ids))]
	}
}

package dataplane

import (
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// A name has up to three kinds of subscriptions at a node: applications in the process, connected
// applications, and routes over links. For each kind, the node advertises to its peers the id of the
// first subscription to be added, and withdraws the id of the last to be removed. A peer keeps its
// route to the node until each id that it has stored is withdrawn. So the route stays for good if the
// first subscription is not also the last.
//
// When a connection ends, the node withdraws nothing for a name that it still reaches, even through a
// peer. For any other name it withdraws one id: the last that it advertised under the text by which it
// lists the name.
//
// A real node advertises one id of each name to a new peer, which may therefore lose its route too
// early. That is not simulated: a new peer gets one id of each kind.

// advertisedID is the id of a subscription that some peers have stored.
type advertisedID struct {
	id uint64
	// peeringSeq is the number of connections between peers that the network had made when the id was
	// advertised. Peers that connected later do not have the id.
	peeringSeq uint64
}

// firstAppID is the lowest subscription id of an application. It is so high that no route's id reaches it.
const firstAppID = 1 << 63

// appSubscriptionID returns the id of an application's subscription. The oldest application has position 0, and is
// the next to leave.
func (e *tableEntry) appSubscriptionID(position int) uint64 {
	return firstAppID + e.departedApps + uint64(position)
}

// routeCount returns the number of subscriptions over links.
func (e *tableEntry) routeCount() int { return e.localApps + len(e.subscriptions) - e.appCount() }

// advertiseFirstOfKind advertises a subscription's id to the node's peers. Call it when a name gets its
// first application, or its first route over a link. mu is held.
func (d *memoryDatapath) advertiseFirstOfKind(e *tableEntry, name *dataplanepb.Name, id uint64) {
	if !d.network.stalePeerRoutes || len(d.peerConns) == 0 {
		return
	}
	e.withdrawID(id)
	e.advertisedIDs = append(e.advertisedIDs, advertisedID{id: id, peeringSeq: d.network.peeringCount})
	if identityOf(name) == identityOf(e.name) {
		e.lastAdvertisedID = id
	}
}

// withdrawLastOfKind withdraws a subscription's id from the node's peers. Call it when a name has lost
// its last application, or its last route over a link.
func (e *tableEntry) withdrawLastOfKind(name *dataplanepb.Name, id uint64) {
	e.withdrawID(id)
	if identityOf(name) == identityOf(e.name) {
		e.lastAdvertisedID = 0
	}
}

func (e *tableEntry) withdrawID(id uint64) {
	e.advertisedIDs = slices.DeleteFunc(e.advertisedIDs, func(t advertisedID) bool { return t.id == id })
}

// withdrawAfterConnLoss withdraws from the peers the last subscription id advertised for a name, after
// a connection that led to the name has ended. It does nothing if the node still reaches the name. mu
// is held.
func (d *memoryDatapath) withdrawAfterConnLoss(e *tableEntry) {
	if !e.hasSubscriptions() && len(d.peerConnsFor(e.nameKey)) == 0 {
		e.withdrawID(e.lastAdvertisedID)
	}
}

// advertiseAll advertises all names again, for a newly connected peer. mu is held.
func (d *memoryDatapath) advertiseAll() {
	for _, instances := range d.table {
		for _, e := range instances {
			if e.appCount() > 0 {
				d.advertiseFirstOfKind(e, e.name, e.appSubscriptionID(0))
			}
			if at := slices.IndexFunc(e.subscriptions, func(r connSubscription) bool { return r.conn != d.appConn }); at >= 0 {
				d.advertiseFirstOfKind(e, e.name, e.subscriptions[at].id)
			}
		}
	}
}

// leaveStaleRoutes gives the node's peers a stale route to it, for a name that the node has stopped
// reaching. That concerns the peers that still store a subscription id of the name. They keep the route
// for as long as their connections last. mu is held.
func (d *memoryDatapath) leaveStaleRoutes(e *tableEntry) {
	for _, p := range d.peerConns {
		hasID := slices.ContainsFunc(e.advertisedIDs, func(t advertisedID) bool { return p.peeringSeq <= t.peeringSeq })
		if hasID && !p.farEnd.missesPeerNames && !p.silent {
			p.farEnd.addStaleRoute(e.name)
		}
	}
}

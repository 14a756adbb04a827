package dataplane

import (
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// A name has up to three kinds of subscriptions at a node: applications in the process, connected applications, and
// routes over links. The node tells its peers of the first and of the last one of each kind, by that subscription's id.
// A peer keeps its route to the node until it has been told to delete each id that it holds. So the route stays for
// good if the first subscription is not also the last.
//
// When a connection ends, the node tells its peers nothing of a name that it still reaches, even through a peer.
// Of any other name it withdraws one id: the last that it has told under the text by which it lists the name.
//
// A real node tells a new peer one id of each name, and may so leave it without a route early. That is not simulated:
// a new peer gets one id of each kind.

// told is a subscription whose id some peers hold.
type told struct {
	id uint64
	// peering is the newest connection between peers that has carried it.
	peering uint64
}

// firstAppID keeps the ids of applications apart from those of routes.
const firstAppID = 1 << 63

// appID returns the id of an application's subscription. The oldest has the place 0, and is the next to leave.
func (e *entry) appID(place int) uint64 { return firstAppID + e.appsLeft + uint64(place) }

// routes is the number of subscriptions over links.
func (e *entry) routes() int { return e.local + len(e.records) - e.apps() }

// tellFirst tells the peers of the first subscription of its kind. mu is held.
func (d *memoryDatapath) tellFirst(e *entry, name *dataplanepb.Name, id uint64) {
	if !d.network.stale || len(d.peers) == 0 {
		return
	}
	e.untell(id)
	e.told = append(e.told, told{id: id, peering: d.network.peerings})
	if identityOf(name) == identityOf(e.name) {
		e.lastTold = id
	}
}

// tellLast tells the peers that the last subscription of its kind has gone.
func (e *entry) tellLast(name *dataplanepb.Name, id uint64) {
	e.untell(id)
	if identityOf(name) == identityOf(e.name) {
		e.lastTold = 0
	}
}

func (e *entry) untell(id uint64) {
	e.told = slices.DeleteFunc(e.told, func(t told) bool { return t.id == id })
}

// tellLost follows the end of a connection that had the name. mu is held.
func (d *memoryDatapath) tellLost(e *entry) {
	if !e.upstream() && len(d.peersFor(e.id)) == 0 {
		e.untell(e.lastTold)
	}
}

// tellNewPeer tells all names again. mu is held.
func (d *memoryDatapath) tellNewPeer() {
	for _, instances := range d.table {
		for _, e := range instances {
			if e.apps() > 0 {
				d.tellFirst(e, e.name, e.appID(0))
			}
			if at := slices.IndexFunc(e.records, func(r record) bool { return r.port != d.app }); at >= 0 {
				d.tellFirst(e, e.name, e.records[at].id)
			}
		}
	}
}

// strand is for a name that the node no longer reaches. The peers that still hold an id of it keep their routes for as
// long as their connections last. mu is held.
func (d *memoryDatapath) strand(e *entry) {
	for _, p := range d.peers {
		holdsID := slices.ContainsFunc(e.told, func(t told) bool { return p.peering <= t.peering })
		if holdsID && !p.other.deaf && !p.silent {
			p.other.keep(e.name)
		}
	}
}

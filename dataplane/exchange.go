package dataplane

import (
	"cmp"
	"slices"
	"sync/atomic"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// exchange holds what the nodes of one group have told their peers. Every peer
// knows the same, so it is kept once: a copy in the table of each would grow with
// the nodes of the group times the names of the fleet.
type exchange struct {
	table[*peerName]
	members map[string]*memoryDatapath // that run, by full id
	listed  atomic.Pointer[[]peerName] // nil: to be made
}

// peerName is a name that nodes of the group reach themselves.
type peerName struct {
	id   nameKey
	name *dataplanepb.Name
	by   []*memoryDatapath // by id; never written to
}

func (t *peerName) key() nameKey { return t.id }

func newExchange() *exchange {
	return &exchange{table: make(table[*peerName]), members: map[string]*memoryDatapath{}}
}

// all returns all names in order. mu is held; what is returned needs no lock.
func (x *exchange) all() []peerName {
	if listed := x.listed.Load(); listed != nil {
		return *listed
	}
	all := make([]peerName, 0, len(x.table))
	for _, t := range x.sorted() {
		all = append(all, *t)
	}
	x.listed.Store(&all)
	return all
}

// exchangeOf returns the exchange of a group. A node in none has one of its own.
// mu is held.
func (w *Network) exchangeOf(group string) *exchange {
	if group == "" {
		return newExchange()
	}
	if w.exchanges[group] == nil {
		w.exchanges[group] = newExchange()
	}
	return w.exchanges[group]
}

// tell notes that a node reaches a name itself, or no longer.
func (x *exchange) tell(d *memoryDatapath, key nameKey, name *dataplanepb.Name, present bool) {
	x.listed.Store(nil)
	if present {
		t := x.ensure(key, func() *peerName { return &peerName{id: key, name: name, by: d.alone} })
		if at, found := t.search(d); !found {
			t.by = slices.Insert(slices.Clone(t.by), at, d)
		}
		return
	}
	t := x.find(key)
	if t == nil {
		return
	}
	if at, found := t.search(d); found && len(t.by) == 1 {
		x.remove(key)
	} else if found {
		t.by = slices.Delete(slices.Clone(t.by), at, at+1)
	}
}

func (t *peerName) search(d *memoryDatapath) (at int, found bool) {
	return slices.BinarySearchFunc(t.by, d, func(a, b *memoryDatapath) int { return cmp.Compare(a.fullID, b.fullID) })
}

// announcedNames returns what a node has told its peers, in order. mu is held.
func (d *memoryDatapath) announcedNames() []*dataplanepb.Name {
	if !d.running {
		return d.lastAnnounced
	}
	var names []*dataplanepb.Name
	for _, e := range d.table.sorted() {
		if e.shared {
			names = append(names, e.name)
		}
	}
	return names
}

// peersAmong returns the connections to those of the nodes that are peers, by id.
func peersAmong(peers []*port, nodes []*memoryDatapath) []*port {
	var ports []*port
	for _, p := range peers {
		if slices.Contains(nodes, p.sibling) {
			ports = append(ports, p)
		}
	}
	return ports
}

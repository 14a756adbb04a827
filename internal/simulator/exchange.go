package simulator

import (
	"cmp"
	"slices"
	"sync/atomic"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// peerNameTable has the names that the nodes of one group have advertised to their peers. All peers
// receive the same names, so they are stored once: a copy in each node's table would grow with the
// nodes of the group times the names of the fleet.
type peerNameTable struct {
	table[*advertisedName]
	members     map[string]*memoryDatapath       // the group's running nodes, by full id
	sortedCache atomic.Pointer[[]advertisedName] // result of sortedNames; nil after a change
}

// advertisedName is a name that some nodes of a group advertise to their peers, because they reach it
// over a link or at an application of their own.
type advertisedName struct {
	id          nameKey
	name        *dataplanepb.Name
	advertisers []*memoryDatapath // sorted by full id; copied on write
}

func (t *advertisedName) key() nameKey { return t.id }

func newPeerNameTable() *peerNameTable {
	return &peerNameTable{table: make(table[*advertisedName]), members: map[string]*memoryDatapath{}}
}

// sortedNames returns all advertised names in key order. mu is held; the result may be read without it.
func (x *peerNameTable) sortedNames() []advertisedName {
	if listed := x.sortedCache.Load(); listed != nil {
		return *listed
	}
	all := make([]advertisedName, 0, len(x.table))
	for _, t := range x.sorted() {
		all = append(all, *t)
	}
	x.sortedCache.Store(&all)
	return all
}

// peerNamesOf returns the peerNameTable of a group. A node without a group gets a new one. mu is held.
func (w *Network) peerNamesOf(group string) *peerNameTable {
	if group == "" {
		return newPeerNameTable()
	}
	if w.peerNamesByGroup[group] == nil {
		w.peerNamesByGroup[group] = newPeerNameTable()
	}
	return w.peerNamesByGroup[group]
}

// setAdvertised records that node d advertises a name to its peers or, if present is false, has withdrawn it.
func (x *peerNameTable) setAdvertised(d *memoryDatapath, key nameKey, name *dataplanepb.Name, present bool) {
	x.sortedCache.Store(nil)
	if present {
		t := x.ensure(key, func() *advertisedName { return &advertisedName{id: key, name: name, advertisers: d.selfAsAdvertisers} })
		if at, found := t.findAdvertiser(d); !found {
			t.advertisers = slices.Insert(slices.Clone(t.advertisers), at, d)
		}
		return
	}
	t := x.find(key)
	if t == nil {
		return
	}
	if at, found := t.findAdvertiser(d); found && len(t.advertisers) == 1 {
		x.remove(key)
	} else if found {
		t.advertisers = slices.Delete(slices.Clone(t.advertisers), at, at+1)
	}
}

func (t *advertisedName) findAdvertiser(d *memoryDatapath) (at int, found bool) {
	return slices.BinarySearchFunc(t.advertisers, d, func(a, b *memoryDatapath) int { return cmp.Compare(a.fullID, b.fullID) })
}

// advertisedNames returns the names that the node has advertised to its peers, in key order. mu is held.
func (d *memoryDatapath) advertisedNames() []*dataplanepb.Name {
	if !d.running {
		return d.lastAdvertised
	}
	var names []*dataplanepb.Name
	for _, e := range d.table.sorted() {
		if e.advertised {
			names = append(names, e.name)
		}
	}
	return names
}

// connsLeadingTo returns those of the connections in peers that lead to one of nodes, ordered by id.
func connsLeadingTo(peers []*connEnd, nodes []*memoryDatapath) []*connEnd {
	var ports []*connEnd
	for _, p := range peers {
		if slices.Contains(nodes, p.sibling) {
			ports = append(ports, p)
		}
	}
	return ports
}

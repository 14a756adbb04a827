package dataplane

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// table holds names, those with the same strings in the order of their keys.
type table[E keyed] map[prefix][]E

// keyed is one name of a table.
type keyed interface{ key() nameKey }

// entry is one name of a node's forwarding table, reached over anything but
// peers: what those tell is in the exchange. It exists while somebody subscribes
// to it.
type entry struct {
	id      nameKey
	name    *dataplanepb.Name
	local   int      // subscriptions of in-process applications
	records []record // by connection id, then oldest first
	shared  bool     // told to the peers
	// told has the subscriptions whose ids the peers hold, and lastTold the id that the end of a connection withdraws.
	told     []told
	lastTold uint64
	// appsLeft counts the applications that have left.
	appsLeft uint64
}

// record is one subscription over a connection.
type record struct {
	port *port
	id   uint64
}

func (e *entry) key() nameKey { return e.id }

func (t table[E]) search(key nameKey) (instances []E, at int, found bool) {
	instances = t[key.prefix]
	at, found = slices.BinarySearchFunc(instances, key, func(e E, key nameKey) int { return compareKeys(e.key(), key) })
	return instances, at, found
}

// find returns nil, the zero value, for a name that is not there.
func (t table[E]) find(key nameKey) (found E) {
	if instances, at, ok := t.search(key); ok {
		return instances[at]
	}
	return found
}

// ensure returns the entry of a name, made by add if there is none.
func (t table[E]) ensure(key nameKey, add func() E) E {
	instances, at, found := t.search(key)
	if !found {
		instances = slices.Insert(instances, at, add())
		t[key.prefix] = instances
	}
	return instances[at]
}

func (t table[E]) remove(key nameKey) {
	if instances, at, found := t.search(key); found && len(instances) == 1 {
		delete(t, key.prefix)
	} else if found {
		t[key.prefix] = slices.Delete(instances, at, at+1)
	}
}

// matches returns the entries that a message to the name goes to: without an
// instance all instances of it, otherwise that one only.
func (t table[E]) matches(key nameKey) []E {
	if !key.hasInstance() {
		return t[key.prefix]
	}
	if instances, at, found := t.search(key); found {
		return instances[at : at+1]
	}
	return nil
}

// sorted returns all entries in the order of their keys.
func (t table[E]) sorted() []E {
	var all []E
	for _, p := range slices.SortedFunc(maps.Keys(t), func(a, b prefix) int { return slices.Compare(a[:], b[:]) }) {
		all = append(all, t[p]...)
	}
	return all
}

func compareEntries(a, b *entry) int { return compareKeys(a.key(), b.key()) }

// apps is the number of subscriptions of the node's own applications.
func (e *entry) apps() int {
	count := e.local
	for _, r := range e.records {
		if r.port.view.Type == edge {
			count++
		}
	}
	return count
}

// ports yields the entry's connections, each once, by their ids.
func (e *entry) ports() iter.Seq[*port] {
	return func(yield func(*port) bool) {
		var last *port
		for _, r := range e.records {
			if r.port != last && !yield(r.port) {
				return
			}
			last = r.port
		}
	}
}

// drop removes the records of a connection.
func (e *entry) drop(p *port) {
	e.records = slices.DeleteFunc(e.records, func(r record) bool { return r.port == p })
}

// upstream reports whether the node reaches the name itself: its peers must know
// such names. What a peer told is not passed on to another one.
func (e *entry) upstream() bool { return e.local > 0 || len(e.records) > 0 }

// record adds one subscription to a connection.
func (d *memoryDatapath) record(p *port, name *dataplanepb.Name, id uint64) {
	e := d.ensure(name)
	if p != d.app && e.routes() == 0 {
		d.tellFirst(e, name, id)
	}
	at := len(e.records)
	for at > 0 && e.records[at-1].port.view.ID > p.view.ID {
		at--
	}
	e.records = slices.Insert(e.records, at, record{port: p, id: id})
	p.names[e] = struct{}{}
	d.settle(e)
}

// erase removes one subscription from a connection. The entry is then to be settled.
func (d *memoryDatapath) erase(p *port, name *dataplanepb.Name, id uint64) error {
	e := cmp.Or(d.table.find(keyOf(name)), &entry{})
	at := slices.Index(e.records, record{port: p, id: id})
	if at < 0 {
		return fmt.Errorf("%w: %d", ErrNoSubscription, id)
	}
	e.records = slices.Delete(e.records, at, at+1)
	if !slices.ContainsFunc(e.records, func(r record) bool { return r.port == p }) {
		delete(p.names, e)
	}
	if p != d.app && e.routes() == 0 {
		e.tellLast(name, id)
	}
	return nil
}

// has reports whether the record of a tracked route is still there.
func (d *memoryDatapath) has(s subscription) bool {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	e := d.table.find(keyOf(s.name))
	return e != nil && slices.Contains(e.records, record{port: d.ports[s.connection], id: s.id})
}

// appLinkID is the link id of the connection of a node's applications, which
// nodes list among those of the links.
func appLinkID(fullID string) string {
	return uuid.NewSHA1(uuid.NameSpaceOID, []byte("applications of "+fullID)).String()
}

func (d *memoryDatapath) ensure(name *dataplanepb.Name) *entry {
	return d.table.ensure(keyOf(name), func() *entry { return &entry{id: keyOf(name), name: name} })
}

// settle brings the peers up to date after a change of an entry and drops the
// entry when nobody subscribes any more. A dying process tells its peers nothing:
// they see the connection end.
func (d *memoryDatapath) settle(e *entry) {
	now := e.upstream()
	if now != e.shared && d.running {
		e.shared = now
		d.exchange.tell(d, e.id, e.name, now)
	}
	if !now && d.running {
		d.strand(e)
	}
	if !now {
		d.table.remove(e.key())
	}
}

// Subscribe implements Datapath.
func (d *memoryDatapath) Subscribe(connection uint64, name *dataplanepb.Name, id uint64) error {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	p := d.ports[connection]
	if p == nil {
		return fmt.Errorf("%w: %d", ErrNoConnection, connection)
	}
	d.record(p, name, id)
	if d.network.onRoute != nil {
		d.network.onRoute(d.fullID, name)
	}
	return nil
}

// Unsubscribe implements Datapath.
func (d *memoryDatapath) Unsubscribe(connection uint64, name *dataplanepb.Name, id uint64) error {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	p := d.ports[connection]
	if p == nil {
		return fmt.Errorf("%w: %d", ErrNoConnection, connection)
	}
	if err := d.erase(p, name, id); err != nil {
		return err
	}
	d.settle(d.table.find(keyOf(name)))
	return nil
}

// AttachName implements Datapath. An in-process application is announced when
// its name becomes known on the node, one behind a connection at every call.
func (d *memoryDatapath) AttachName(name *dataplanepb.Name) {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	if !d.running {
		return
	}
	e := d.ensure(name)
	if e.apps() == 0 {
		d.tellFirst(e, name, e.appID(0))
	}
	if d.appType == local {
		known := e.upstream()
		e.local++
		d.settle(e)
		if !known {
			d.observer.NameAttached(name)
		}
		return
	}
	if d.app == nil {
		d.app = d.addPort(Connection{
			Type: edge, Direction: incoming, LinkID: appLinkID(d.fullID), Peer: "app-of-" + d.id, Config: "{}",
		})
	}
	d.record(d.app, name, 0)
	d.observer.NameAttached(name)
}

// DetachName implements Datapath. With two applications of one name behind
// connections, the first that leaves is reported although the other stays.
func (d *memoryDatapath) DetachName(name *dataplanepb.Name) { d.detach(name, false) }

// detach ends the oldest application of a name. One that is lost has not unsubscribed before its connection ended.
func (d *memoryDatapath) detach(name *dataplanepb.Name, isLost bool) {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	e := d.table.find(keyOf(name))
	if !d.running || e == nil || e.apps() == 0 {
		return
	}
	if d.appType == local {
		e.local--
	} else if d.erase(d.app, name, 0) != nil {
		return
	}
	if isLost {
		d.tellLost(e)
	} else if e.apps() == 0 {
		e.tellLast(name, e.appID(0))
	}
	e.appsLeft++
	d.settle(e)
	if d.appType != local || !e.upstream() {
		d.observer.NameDetached(name)
	}
	if d.app != nil && len(d.app.names) == 0 {
		d.network.close(d.app)
		d.app = nil
	}
}

// Table implements Datapath. The network stands still only while the node's own
// entries are read: nodes that are listed do not wait for each other.
func (d *memoryDatapath) Table() []TableEntry {
	d.network.mu.RLock()
	if slices.ContainsFunc(d.peers, func(p *port) bool { return p.deaf || len(p.kept) > 0 }) {
		defer d.network.mu.RUnlock()
		return d.tableWithFaults()
	}
	var own []TableEntry
	for _, e := range d.table.sorted() {
		var peers []*port
		if t := d.exchange.find(e.key()); t != nil && (len(t.by) > 1 || t.by[0] != d) {
			peers = peersAmong(d.peers, t.by)
		}
		own = append(own, TableEntry{Name: e.name, Connections: e.connections(peers)})
	}
	peers, shared := slices.Clone(d.peers), d.exchange.all()
	d.network.mu.RUnlock()
	entries := make([]TableEntry, 0, len(own)+len(shared))
	var by []*memoryDatapath
	var connections []Connection // to these; most names share them
	for _, t := range shared {
		for len(own) > 0 && compareKeys(keyOf(own[0].Name), t.key()) < 0 {
			entries, own = append(entries, own[0]), own[1:]
		}
		if len(own) > 0 && keyOf(own[0].Name) == t.key() {
			continue
		}
		if !slices.Equal(t.by, by) {
			by, connections = t.by, (&entry{}).connections(peersAmong(peers, t.by))
		}
		if len(connections) > 0 {
			entries = append(entries, TableEntry{Name: t.name, Connections: connections})
		}
	}
	return append(entries, own...)
}

// Served implements Datapath.
func (d *memoryDatapath) Served() (names []*dataplanepb.Name) {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	for _, instances := range d.table {
		for _, e := range instances {
			if e.apps() > 0 {
				names = append(names, e.name)
			}
		}
	}
	slices.SortFunc(names, func(a, b *dataplanepb.Name) int { return compareKeys(keyOf(a), keyOf(b)) })
	return names
}

// connections lists an entry's connections as nodes do: in-process
// applications, links, peers, applications behind connections.
func (e *entry) connections(peers []*port) []Connection {
	var connections []Connection
	if e.local > 0 {
		connections = append(connections, Connection{Type: local, Direction: outgoing, Config: "{}"})
	}
	add := func(kind controllerpb.ConnectionType) {
		for p := range e.ports() {
			if p.view.Type == kind {
				connections = append(connections, p.view)
			}
		}
	}
	add(remote)
	for _, p := range peers {
		connections = append(connections, p.view)
	}
	add(edge)
	return connections
}

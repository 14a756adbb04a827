package simulator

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

// table stores entries by name. The instances of one service share a slice, sorted by key.
type table[E keyed] map[serviceHashes][]E

// keyed is an element of a table.
type keyed interface{ key() nameKey }

// tableEntry is one name in a node's forwarding table, with its subscriptions. Those of peers are not
// here, but in the group's peerNameTable or a connection's peerRoutes. An entry exists while it has a subscription.
type tableEntry struct {
	nameKey       nameKey
	name          *dataplanepb.Name  // with the text that the node has for the service
	appName       *dataplanepb.Name  // as the applications have subscribed to it; nil if none has
	localApps     int                // subscriptions of in-process applications
	appIDs        []uint64           // the subscription ids of all applications, oldest first
	subscriptions []connSubscription // by connection id, then oldest first
	advertised    bool               // the name is in the group's peerNameTable
}

// connSubscription is one subscription over a connection.
type connSubscription struct {
	conn *connEnd
	id   uint64
}

func (e *tableEntry) key() nameKey { return e.nameKey }

func (t table[E]) search(key nameKey) (instances []E, at int, found bool) {
	instances = t[key.service]
	at, found = slices.BinarySearchFunc(instances, key, func(e E, key nameKey) int { return compareKeys(e.key(), key) })
	return instances, at, found
}

// find returns the entry of a name, or the zero value if there is none.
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
		t[key.service] = instances
	}
	return instances[at]
}

func (t table[E]) remove(key nameKey) {
	if instances, at, found := t.search(key); found && len(instances) == 1 {
		delete(t, key.service)
	} else if found {
		t[key.service] = slices.Delete(instances, at, at+1)
	}
}

// matches returns the entries that a message to the name goes to: all instances of the service if the
// name has no instance id, and otherwise that instance only.
func (t table[E]) matches(key nameKey) []E {
	if !key.hasInstance() {
		return t[key.service]
	}
	if instances, at, found := t.search(key); found {
		return instances[at : at+1]
	}
	return nil
}

// sorted returns all entries in the order of their keys.
func (t table[E]) sorted() []E {
	var all []E
	for _, p := range slices.SortedFunc(maps.Keys(t), func(a, b serviceHashes) int { return slices.Compare(a[:], b[:]) }) {
		all = append(all, t[p]...)
	}
	return all
}

func compareEntries(a, b *tableEntry) int { return compareKeys(a.key(), b.key()) }

// appCount returns the number of subscriptions of the node's own applications.
func (e *tableEntry) appCount() int { return len(e.appIDs) }

// hasRoute reports whether the entry has a subscription that the controller has set.
func (e *tableEntry) hasRoute() bool {
	return slices.ContainsFunc(e.subscriptions, func(r connSubscription) bool { return r.conn.info.Type != edge })
}

// conns yields the entry's connections, each once, by their ids.
func (e *tableEntry) conns() iter.Seq[*connEnd] {
	return func(yield func(*connEnd) bool) {
		var last *connEnd
		for _, r := range e.subscriptions {
			if r.conn != last && !yield(r.conn) {
				return
			}
			last = r.conn
		}
	}
}

// removeSubscriptionsOf removes the entry's subscriptions over one connection.
func (e *tableEntry) removeSubscriptionsOf(p *connEnd) {
	e.subscriptions = slices.DeleteFunc(e.subscriptions, func(r connSubscription) bool { return r.conn == p })
}

// hasSubscriptions reports whether the node reaches the name without a peer. Only such names are
// advertised: a name learned from one peer is not passed on to another.
func (e *tableEntry) hasSubscriptions() bool { return e.localApps > 0 || len(e.subscriptions) > 0 }

// addSubscription adds one subscription to a connection.
func (d *memoryDatapath) addSubscription(p *connEnd, name *dataplanepb.Name, id uint64) {
	e := d.ensureEntry(name)
	if p.info.Type != edge && !e.hasRoute() {
		d.advertise(name, id)
	}
	at := len(e.subscriptions)
	for at > 0 && e.subscriptions[at-1].conn.info.ID > p.info.ID {
		at--
	}
	e.subscriptions = slices.Insert(e.subscriptions, at, connSubscription{conn: p, id: id})
	p.tableEntries[e] = struct{}{}
	d.syncEntry(e)
}

// removeSubscription removes one subscription from a connection. The caller must then call syncEntry.
func (d *memoryDatapath) removeSubscription(p *connEnd, name *dataplanepb.Name, id uint64) error {
	e := cmp.Or(d.table.find(keyOf(name)), &tableEntry{})
	at := slices.Index(e.subscriptions, connSubscription{conn: p, id: id})
	if at < 0 {
		return d.noSubscription(name, id)
	}
	e.subscriptions = slices.Delete(e.subscriptions, at, at+1)
	if !slices.ContainsFunc(e.subscriptions, func(r connSubscription) bool { return r.conn == p }) {
		delete(p.tableEntries, e)
	}
	if p.info.Type != edge && !e.hasRoute() {
		d.withdraw(name, id)
	}
	return nil
}

// noSubscription returns the error for a subscription that does not exist. Its text names the first
// that the node lacks: the service, the instance or the subscription id. mu is held.
func (d *memoryDatapath) noSubscription(name *dataplanepb.Name, id uint64) error {
	key := keyOf(name)
	switch {
	case d.anyInstance(key.service) == nil:
		return unknownNameError("subscription not found: " + FormatName(name))
	case d.table.find(key) == nil && len(d.peerConnsFor(key)) == 0:
		return unknownNameError(fmt.Sprintf("id not found: %016x%016x", key.idHigh, key.idLow))
	}
	return fmt.Errorf("%w: %d", ErrNoSubscription, id)
}

// unknownNameError is ErrNoSubscription in the words that a node has for a name that it does not reach.
type unknownNameError string

func (e unknownNameError) Error() string { return string(e) }

func (unknownNameError) Unwrap() error { return ErrNoSubscription }

// hasSubscription reports whether a route that the controller tracks is still in the forwarding table.
func (d *memoryDatapath) hasSubscription(s trackedRoute) bool {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	e := d.table.find(keyOf(s.name))
	return e != nil && slices.Contains(e.subscriptions, connSubscription{conn: d.connsByID[s.connection], id: s.id})
}

// appLinkID returns the link id of the connection to a node's applications. Nodes list it among the ids
// of their links.
func appLinkID(fullID string) string {
	return uuid.NewSHA1(uuid.NameSpaceOID, []byte("applications of "+fullID)).String()
}

func (d *memoryDatapath) ensureEntry(name *dataplanepb.Name) *tableEntry {
	return d.table.ensure(keyOf(name), func() *tableEntry { return &tableEntry{nameKey: keyOf(name), name: d.withServiceText(name)} })
}

// syncEntry advertises a changed entry to the peers or withdraws it, and deletes an entry without
// subscriptions. A stopping process withdraws nothing: its peers see the connection end.
func (d *memoryDatapath) syncEntry(e *tableEntry) {
	now := e.hasSubscriptions()
	if now != e.advertised && d.running && !d.network.stalePeerRoutes {
		e.advertised = now
		d.peerNames.setAdvertised(d, e.nameKey, e.name, now)
	}
	if !now {
		d.table.remove(e.key())
	}
}

// Subscribe implements Datapath.
func (d *memoryDatapath) Subscribe(connection uint64, name *dataplanepb.Name, id uint64) error {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	p := d.connsByID[connection]
	if p == nil {
		return fmt.Errorf("%w: %d", ErrNoConnection, connection)
	}
	d.addSubscription(p, name, id)
	if d.network.onRoute != nil {
		d.network.onRoute(d.fullID, name)
	}
	return nil
}

// Unsubscribe implements Datapath.
func (d *memoryDatapath) Unsubscribe(connection uint64, name *dataplanepb.Name, id uint64) error {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	p := d.connsByID[connection]
	if p == nil {
		return fmt.Errorf("%w: %d", ErrNoConnection, connection)
	}
	if err := d.removeSubscription(p, name, id); err != nil {
		return err
	}
	d.syncEntry(d.table.find(keyOf(name)))
	return nil
}

// AttachName implements Datapath. An in-process application is announced only if its name is new to the
// node. An application behind a connection is announced at every call.
func (d *memoryDatapath) AttachName(name *dataplanepb.Name) {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	if !d.running {
		return
	}
	e := d.ensureEntry(name)
	id := firstAppID + d.attachedApps
	d.attachedApps++
	if e.appCount() == 0 {
		d.advertise(name, id)
	}
	e.appName, e.appIDs = name, append(e.appIDs, id)
	if d.appType == local {
		known := e.hasSubscriptions()
		e.localApps++
		d.syncEntry(e)
		if !known {
			d.observer.NameAttached(name)
		}
		return
	}
	d.addSubscription(d.connForApp(), name, id)
	d.observer.NameAttached(name)
}

// connForApp returns the connection over which a new application subscribes. mu is held.
func (d *memoryDatapath) connForApp() *connEnd {
	if d.appConn != nil {
		return d.appConn
	}
	p := d.addConn(Connection{Type: edge, Direction: incoming, LinkID: appLinkID(d.fullID), Peer: "app-of-" + d.id, Config: "{}"})
	if !d.connPerApp {
		d.appConn = p
	}
	return p
}

// DetachName implements Datapath. If two applications behind connections have the same name, the node
// withdraws the name when the first leaves, although the other stays.
func (d *memoryDatapath) DetachName(name *dataplanepb.Name) { d.detachApp(name, false) }

// detachApp removes the oldest application of a name. isLost is true if the application's connection ended
// before it unsubscribed.
func (d *memoryDatapath) detachApp(name *dataplanepb.Name, isLost bool) {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	e := d.table.find(keyOf(name))
	if !d.running || e == nil || e.appCount() == 0 {
		return
	}
	id := e.appIDs[0]
	var conn *connEnd
	if d.appType == local {
		e.localApps--
	} else {
		conn = e.subscriptions[slices.IndexFunc(e.subscriptions, func(r connSubscription) bool { return r.id == id })].conn
		_ = d.removeSubscription(conn, name, id) // the entry has it
	}
	e.appIDs = e.appIDs[1:]
	d.syncEntry(e)
	if isLost {
		name = asListed(e.name)
		d.withdrawAfterConnLoss(name)
	} else if e.appCount() == 0 {
		d.withdraw(name, id)
	}
	if d.appType != local || !e.hasSubscriptions() {
		d.observer.NameDetached(name)
	}
	if conn != nil && len(conn.tableEntries) == 0 {
		d.network.closeConn(conn)
		d.appConn = nil
	}
}

// Table implements Datapath. If all peers' names are in the shared table, it releases the network's read lock
// before it adds the peers' names, so that a long list does not hold up the changes of other nodes.
func (d *memoryDatapath) Table() []TableEntry {
	d.network.mu.RLock()
	if slices.ContainsFunc(d.peerConns, func(p *connEnd) bool { return p.missesPeerNames || len(p.peerRoutes) > 0 }) {
		defer d.network.mu.RUnlock()
		return d.tableWithPeerRoutes()
	}
	var own []TableEntry
	for _, e := range d.table.sorted() {
		var peers []*connEnd
		if t := d.peerNames.find(e.key()); t != nil && (len(t.advertisers) > 1 || t.advertisers[0] != d) {
			peers = connsLeadingTo(d.peerConns, t.advertisers)
		}
		own = append(own, TableEntry{Name: e.name, Connections: e.connections(peers)})
	}
	peers, shared := slices.Clone(d.peerConns), d.peerNames.sortedNames()
	d.network.mu.RUnlock()
	entries := make([]TableEntry, 0, len(own)+len(shared))
	var by []*memoryDatapath
	var connections []Connection // the connections to the peers in by, reused because most names have the same advertisers
	for _, t := range shared {
		for len(own) > 0 && compareKeys(keyOf(own[0].Name), t.key()) < 0 {
			entries, own = append(entries, own[0]), own[1:]
		}
		if len(own) > 0 && keyOf(own[0].Name) == t.key() {
			continue
		}
		if !slices.Equal(t.advertisers, by) {
			by, connections = t.advertisers, (&tableEntry{}).connections(connsLeadingTo(peers, t.advertisers))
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
			if e.appCount() > 0 {
				names = append(names, asListed(e.name))
			}
		}
	}
	slices.SortFunc(names, func(a, b *dataplanepb.Name) int { return compareKeys(keyOf(a), keyOf(b)) })
	return names
}

// connections lists an entry's connections as nodes do: in-process
// applications, links, peers, applications behind connections.
func (e *tableEntry) connections(peers []*connEnd) []Connection {
	var connections []Connection
	if e.localApps > 0 {
		connections = append(connections, Connection{Type: local, Direction: outgoing, Config: "{}"})
	}
	add := func(kind controllerpb.ConnectionType) {
		for p := range e.conns() {
			if p.info.Type == kind {
				connections = append(connections, p.info)
			}
		}
	}
	add(remote)
	for _, p := range peers {
		connections = append(connections, p.info)
	}
	add(edge)
	return connections
}

package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Network is the in-memory datapath network that simulated nodes share. Nodes
// of one group are peers of each other without a control plane's doing.
type Network struct {
	teardown     time.Duration
	dialTime     time.Duration
	stale        bool // NetworkOptions.StalePeerRoutes
	fullSettings bool
	onRoute      func(node string, name *dataplanepb.Name)
	names        nameCache
	turn         chan struct{} // holds a token while a node sets many routes
	bridge       *bridge       // nil: all nodes are in this process

	mu        sync.RWMutex // guards the following and all tables of the datapaths
	listeners map[string]*memoryDatapath
	datapaths map[string]*memoryDatapath // by full node id, running or not
	nodes     map[string]*Node
	exchanges map[string]*exchange        // by group
	sequence  uint64                      // connections made so far
	peerings  uint64                      // how often two peers have connected
	blocked   map[[2]string]bool          // pairs of groups with a firewall between them, both ways
	cutPeers  map[[2]*memoryDatapath]bool // pairs of siblings that cannot reach each other, lower id first
	powerless map[string]bool             // addresses of machines without power
}

// NetworkOptions are the settings of a Network.
type NetworkOptions struct {
	// Teardown is how long a closed connection lives on in the tables, as those
	// of real nodes do for moments. 0: it is gone at once.
	Teardown time.Duration
	// DialTime is how long a dial takes that is answered.
	DialTime time.Duration
	// StalePeerRoutes makes a node's peers keep a route to it where real ones do. That happens if the
	// name's link ends while the node still reaches the name, or if the name got a second link or a second
	// application before it lost its first. Only the end of their connection removes such a route.
	StalePeerRoutes bool
	// FullSettings makes the listed settings of a dialled connection as long as a real node's. A route
	// over it then takes about 1,100 bytes of a list.
	FullSettings bool
	// OnRoute, if not nil, is told of each route that a node sets. It must not block or call the network.
	OnRoute func(node string, name *dataplanepb.Name)
}

// NewNetwork makes an empty network.
func NewNetwork(options NetworkOptions) *Network {
	return &Network{
		teardown:     options.Teardown,
		dialTime:     options.DialTime,
		stale:        options.StalePeerRoutes,
		blocked:      make(map[[2]string]bool),
		cutPeers:     make(map[[2]*memoryDatapath]bool),
		powerless:    make(map[string]bool),
		fullSettings: options.FullSettings,
		onRoute:      options.OnRoute,
		turn:         make(chan struct{}, 1),
		listeners:    make(map[string]*memoryDatapath),
		datapaths:    make(map[string]*memoryDatapath),
		nodes:        make(map[string]*Node),
		exchanges:    make(map[string]*exchange),
	}
}

// memoryDatapath is the Datapath of one node of a Network. The network's mu
// guards everything below the options.
type memoryDatapath struct {
	network     *Network
	id, group   string
	fullID      string
	internal    string // address that only the group's own nodes can dial
	external    string // address that everybody can dial; may equal internal
	tls         bool
	appType     controllerpb.ConnectionType // EDGE or LOCAL
	keepalive   time.Duration               // of incoming links
	proxied     bool
	staticPeers bool
	peerGroup   string // whose nodes are its peers; empty: it has none

	running       bool
	refusing      bool
	distrusted    bool                     // its certificate
	met           map[*memoryDatapath]bool // siblings that have dialled this process
	missedAcks    int                      // for the next link that it loses
	observer      Observer
	ports         map[uint64]*port
	peers         []*port            // those of the siblings, by id
	links         map[string][]*port // by link id, oldest first
	freeID        uint64             // no id below it is free
	app           *port              // the applications' connection; nil: none, or LOCAL
	table         table[*entry]
	exchange      *exchange           // of the group
	alone         []*memoryDatapath   // itself, for all names that only it tells its peers
	lastAnnounced []*dataplanepb.Name // what the peers lose while the process ends
}

// port is one node's end of a connection.
type port struct {
	owner    *memoryDatapath
	other    *port     // nil: an application, or a node of another process
	wire     io.Closer // to that process
	view     Connection
	sequence uint64
	closing  bool
	// A silent connection carries nothing, its end included. keepalive is how long this end
	// takes to notice that; 0: it has none.
	silent    bool
	keepalive time.Duration
	names     map[*entry]struct{} // with records on this port
	// The routes over a connection to a peer are those that the exchange has from that peer, unless
	// this end is deaf, and the kept ones, which no withdrawal removes.
	sibling *memoryDatapath // never changes, unlike other
	peering uint64          // the network's peerings when the two last connected
	deaf    bool
	kept    table[*peerName]
}

// newDatapath adds a node's datapath to the network.
func (w *Network) newDatapath(options NodeOptions) *memoryDatapath {
	return &memoryDatapath{
		network:     w,
		id:          options.ID,
		group:       options.Group,
		fullID:      options.fullID(),
		internal:    normalizeEndpoint(options.Endpoint),
		external:    normalizeEndpoint(options.ExternalEndpoint),
		tls:         options.TLSRequired,
		appType:     options.appType(),
		keepalive:   options.ServerKeepalive,
		proxied:     options.Proxied,
		staticPeers: options.StaticPeers,
		peerGroup:   options.Group,
		exchange:    newExchange(),
	}
}

// becomeCopyOf leaves the original its peers and its addresses.
func (d *memoryDatapath) becomeCopyOf(original *memoryDatapath) {
	d.peerGroup = ""
	if d.internal == original.internal {
		d.internal = ""
	}
	if d.external == original.external {
		d.external = ""
	}
}

// Start implements Datapath. Applications attach afterwards.
func (d *memoryDatapath) Start(observer Observer) error {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, address := range []string{d.internal, d.external} {
		if other, taken := w.listeners[address]; taken && other != d {
			return fmt.Errorf("node %s: %w by %s: %s", d.fullID, ErrEndpointInUse, other.fullID, address)
		}
	}
	for _, address := range []string{d.internal, d.external} {
		if address != "" {
			w.listeners[address] = d
		}
	}
	delete(w.powerless, d.external)
	d.running, d.observer, d.alone, d.met = true, observer, []*memoryDatapath{d}, map[*memoryDatapath]bool{}
	d.ports, d.peers, d.links, d.freeID = make(map[uint64]*port), nil, make(map[string][]*port), 1
	d.app, d.table, d.exchange = nil, make(table[*entry]), w.exchangeOf(d.peerGroup)
	for _, id := range slices.Sorted(maps.Keys(d.exchange.members)) {
		w.joinPeers(d, d.exchange.members[id])
	}
	d.exchange.members[d.fullID] = d
	return nil
}

// Stop implements Datapath.
func (d *memoryDatapath) Stop() {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	if !d.running {
		return
	}
	d.lastAnnounced = d.announcedNames()
	d.running, d.observer = false, nil
	delete(d.exchange.members, d.fullID)
	d.leavePeers()
	for _, address := range []string{d.internal, d.external} {
		if w.listeners[address] == d {
			delete(w.listeners, address)
		}
	}
	for _, p := range d.sortedPorts() {
		w.close(p)
	}
	for _, name := range d.lastAnnounced {
		d.exchange.tell(d, keyOf(name), name, false)
	}
	d.app, d.table, d.lastAnnounced = nil, make(table[*entry]), nil
}

// Connect implements Datapath.
func (d *memoryDatapath) Connect(ctx context.Context, config ClientConfig) error {
	if d.network.drops(d, config) {
		sleep.For(ctx, cmp.Or(config.timeout, silenceTimeout))
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	}
	if d.network.dialTime > 0 && !sleep.For(ctx, d.network.dialTime) {
		return ctx.Err()
	}
	err := d.connectHere(config)
	if errors.Is(err, ErrUnreachable) && d.network.bridge != nil && d.network.bridge.dial(ctx, d, config) {
		return nil
	}
	return err
}

// connectHere makes a connection to a node of this process.
func (d *memoryDatapath) connectHere(config ClientConfig) error {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	target := w.listeners[config.address()]
	switch {
	case !d.running:
		return fmt.Errorf("node %s is stopped: %w", d.fullID, ErrUnreachable)
	case target == nil, target.refusing, !target.reachableFrom(d, config.address()), target.tls != config.tls():
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	case config.hasty:
		return errRequestTimeout
	case target.distrusted:
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	}
	w.join(d, target, config)
	if config.Type == remote {
		target.observer.LinkNegotiated(config.LinkID)
		d.observer.LinkNegotiated(config.LinkID)
	}
	return nil
}

// reachableFrom reports whether a node may dial the address: the internal one
// works within the group only.
func (d *memoryDatapath) reachableFrom(from *memoryDatapath, address string) bool {
	return address == d.external || from.group == d.group
}

// join makes a connection. mu is held.
func (w *Network) join(source, target *memoryDatapath, config ClientConfig) {
	w.sequence++
	near := source.addPort(Connection{
		Type: config.Type, Direction: outgoing, LinkID: config.LinkID, Peer: target.id, Config: w.describe(config),
	})
	far := target.addPort(Connection{
		Type: config.Type, Direction: incoming, LinkID: config.LinkID, Peer: source.id, Config: "{}",
	})
	near.other, far.other, near.sibling, far.sibling = far, near, target, source
	near.keepalive, far.keepalive = config.keepalive, target.keepalive
}

// addPort enters a connection under the lowest free id; ids are used again.
func (d *memoryDatapath) addPort(view Connection) *port {
	for d.ports[d.freeID] != nil {
		d.freeID++
	}
	view.ID = d.freeID
	p := &port{owner: d, view: view, sequence: d.network.sequence, names: make(map[*entry]struct{})}
	d.ports[view.ID] = p
	if view.Type == peer {
		d.peers = append(d.peers, p)
		slices.SortFunc(d.peers, comparePorts)
	}
	if view.LinkID != "" {
		d.links[view.LinkID] = append(d.links[view.LinkID], p)
	}
	return p
}

// Disconnect implements Datapath.
func (d *memoryDatapath) Disconnect(connection uint64) error {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	p := d.ports[connection]
	if p == nil {
		return fmt.Errorf("%w: %d", ErrNoConnection, connection)
	}
	// The accepting end of a link cannot close it: it says yes and nothing happens.
	if p.view.Direction == incoming || p.closing {
		return nil
	}
	if w.teardown == 0 {
		w.close(p)
		return nil
	}
	p.closing = true
	time.AfterFunc(w.teardown, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.close(p)
	})
	return nil
}

// close ends a connection at both ends, a silent one only at this end. mu is held.
func (w *Network) close(p *port) {
	if p.owner.ports[p.view.ID] != p {
		return
	}
	p.owner.dropPort(p)
	if p.wire != nil {
		_ = p.wire.Close() // does not block
	}
	if p.other != nil && !p.silent {
		p.other.owner.dropPort(p.other)
	}
}

// dropPort forgets a connection and every name that was reached over it.
func (d *memoryDatapath) dropPort(p *port) {
	delete(d.ports, p.view.ID)
	d.peers = slices.DeleteFunc(d.peers, func(other *port) bool { return other == p })
	d.freeID = min(d.freeID, p.view.ID)
	if rest := slices.DeleteFunc(d.links[p.view.LinkID], func(other *port) bool { return other == p }); len(rest) > 0 {
		d.links[p.view.LinkID] = rest
	} else {
		delete(d.links, p.view.LinkID)
	}
	var lost []*dataplanepb.Name
	if p.view.Type == peer && d.observer != nil {
		lost = p.peerNames()
	}
	slow := d.missedAcks > 0 && p.view.Type == remote
	for _, e := range slices.SortedFunc(maps.Keys(p.names), compareEntries) {
		lost = append(lost, e.name)
		e.drop(p)
		if !slow {
			d.tellLost(e)
		}
		d.settle(e)
	}
	if d.observer != nil && slow {
		d.withdrawSlowly(lost, d.missedAcks, func() { d.observer.ConnectionLost(lost) })
		d.missedAcks = 0
	} else if d.observer != nil && len(lost) > 0 {
		d.observer.ConnectionLost(lost)
	}
}

// Lookup implements Datapath.
func (d *memoryDatapath) Lookup(linkID string) (Connection, bool) {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	if ports := d.links[linkID]; linkID != "" && len(ports) > 0 {
		return ports[0].view, true
	}
	return Connection{}, false
}

// Connections implements Datapath. Number 0 is a node's connection to its own
// controller.
func (d *memoryDatapath) Connections() []Connection {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	connections := append(make([]Connection, 0, 1+len(d.ports)), Connection{Type: local, Direction: incoming, Config: "{}"})
	for _, p := range d.sortedPorts() {
		connections = append(connections, p.view)
	}
	return connections
}

func (d *memoryDatapath) sortedPorts() []*port {
	return slices.SortedFunc(maps.Values(d.ports), comparePorts)
}

func comparePorts(a, b *port) int { return cmp.Compare(a.view.ID, b.view.ID) }

// Link is one live remote connection of a Network.
type Link struct {
	ID           string
	Source, Dest string // full node ids; the source dialled
}

// Links lists the live remote connections within this process by link id, then source.
func (w *Network) Links() []Link {
	w.mu.RLock()
	defer w.mu.RUnlock()
	var links []Link
	for _, d := range w.datapaths {
		for _, p := range d.ports {
			if p.view.Type == remote && p.view.Direction == outgoing && p.other != nil && !p.silent {
				links = append(links, Link{ID: p.view.LinkID, Source: d.fullID, Dest: p.other.owner.fullID})
			}
		}
	}
	slices.SortFunc(links, func(a, b Link) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Source, b.Source)) })
	return links
}

// Node returns the node with a full id, or nil.
func (w *Network) Node(fullID string) *Node {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.nodes[fullID]
}

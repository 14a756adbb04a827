package simulator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Network is the in-memory datapath network that simulated nodes share. Nodes of one group become peers
// of each other without a control plane.
type Network struct {
	teardownDelay       time.Duration
	dialTime            time.Duration
	stalePeerRoutes     bool // NetworkOptions.StalePeerRoutes
	seed                uint64
	padsListedSettings  bool
	onRoute             func(node string, name *dataplanepb.Name)
	names               nameCache
	manyRoutesSemaphore chan struct{} // taken by the one node that is applying a delta of more than manyRoutes routes
	bridge              *bridge       // nil: all nodes are in this process

	mu                sync.RWMutex // guards the following and all tables of the datapaths
	listenerByAddr    map[string]*memoryDatapath
	datapaths         map[string]*memoryDatapath // by full node id, running or not
	nodes             map[string]*Node
	peerNamesByGroup  map[string]*peerNameTable // by group
	connectionCount   uint64                    // number of connections made so far
	peeringCount      uint64                    // number of connections made between peers so far
	peerSync          peerSync
	blockedGroupPairs map[[2]string]bool          // pairs of groups with a firewall between them, stored in both orders
	cutPeers          map[[2]*memoryDatapath]bool // pairs of siblings that cannot reach each other, lower id first
	poweredOffAddrs   map[string]bool             // addresses of machines without power
}

// NetworkOptions are the settings of a Network.
type NetworkOptions struct {
	// Teardown is how long a closed connection stays in the tables, as it briefly does in a real node.
	// 0: it is gone at once.
	Teardown time.Duration
	// DialTime is how long a dial takes if the endpoint answers.
	DialTime time.Duration
	// StalePeerRoutes makes a node's peers keep their route to it for a name that it no longer reaches,
	// in the cases where real peers do: if the link over which the node routes the name ends while the
	// node still reaches the name otherwise, or if the name got a second link or a second application
	// before it lost its first. Only the end of the connection between the peers removes such a route.
	// A peer that connects later can also lack a route, or lose it too early. Each node then stores its
	// peers' names itself, which takes more memory.
	StalePeerRoutes bool
	// Seed decides what a real node leaves to chance.
	Seed uint64
	// FullSettings pads the settings that a node lists for a dialled connection to the size of a real
	// node's. A route over that connection then takes about 1,100 bytes in the node's route list.
	FullSettings bool
	// OnRoute, if not nil, is called for each route that a node sets. It must not block or call the network.
	OnRoute func(node string, name *dataplanepb.Name)
}

// NewNetwork makes an empty network.
func NewNetwork(options NetworkOptions) *Network {
	return &Network{
		teardownDelay:       options.Teardown,
		dialTime:            options.DialTime,
		stalePeerRoutes:     options.StalePeerRoutes,
		seed:                options.Seed,
		blockedGroupPairs:   make(map[[2]string]bool),
		cutPeers:            make(map[[2]*memoryDatapath]bool),
		poweredOffAddrs:     make(map[string]bool),
		padsListedSettings:  options.FullSettings,
		onRoute:             options.OnRoute,
		manyRoutesSemaphore: make(chan struct{}, 1),
		listenerByAddr:      make(map[string]*memoryDatapath),
		datapaths:           make(map[string]*memoryDatapath),
		nodes:               make(map[string]*Node),
		peerNamesByGroup:    make(map[string]*peerNameTable),
	}
}

// chance returns a generator for what a real node leaves to chance about a name, on some occasion. It
// does not depend on earlier draws, whose order differs from run to run, so a seed can be replayed.
func (w *Network) chance(key nameKey, occasion uint64) *rand.Rand {
	return rand.New(rand.NewPCG(w.seed^key.service[2]^key.idLow, occasion))
}

// memoryDatapath is the Datapath of one node of a Network. The network's mu guards the field running
// and all fields after it.
type memoryDatapath struct {
	network      *Network
	id, group    string
	fullID       string
	internalAddr string // address that only the group's own nodes can dial
	externalAddr string // address that everybody can dial; may equal internalAddr
	tls          bool
	appType      controllerpb.ConnectionType // EDGE or LOCAL
	keepalive    time.Duration               // time to notice that an incoming link is silent
	connPerApp   bool
	proxied      bool
	staticPeers  bool
	peerGroup    string // the group whose nodes are this node's peers; empty: it has none

	running            bool
	refusesConnections bool
	certUntrusted      bool                     // no other node trusts this node's certificate
	dialledBy          map[*memoryDatapath]bool // siblings that have dialled this process
	peerAcksToMiss     int                      // number of peer acknowledgements to miss when the next link is lost
	observer           Observer
	connsByID          map[uint64]*connEnd
	peerConns          []*connEnd            // the connections to siblings, sorted by id
	connsByLinkID      map[string][]*connEnd // by link id, oldest first
	freeConnIDs        []uint64              // the ids of connections that have ended, oldest first
	appConn            *connEnd              // the connection that the node's applications share; nil if there is none
	table              table[*tableEntry]
	peerNames          *peerNameTable          // shared by the nodes of peerGroup
	selfAsAdvertisers  []*memoryDatapath       // a slice of just this datapath, shared by all names that only this node advertises
	attachedApps       uint64                  // number of applications so far
	lastAdvertisedID   map[nameIdentity]uint64 // the subscription id that the node withdraws when it loses a name with a connection
	lastAdvertised     []*dataplanepb.Name     // set during Stop: the names that the peers lose
}

// connEnd is one node's end of a connection.
type connEnd struct {
	owner       *memoryDatapath
	farEnd      *connEnd  // nil if the far end is an application, or a node of another process
	bridgeConn  io.Closer // the connection to the other process, for a bridged link
	info        Connection
	creationSeq uint64
	closing     bool
	// silent is true if the connection carries nothing, not even its own close. keepalive is how long
	// this end takes to notice that; 0: it has no keepalive.
	silent       bool
	keepalive    time.Duration
	tableEntries map[*tableEntry]struct{} // the forwarding table's entries that have a subscription over this connection
	// The following fields are for a connection to a peer. The node routes over it the peer's
	// names in the group's peerNameTable (unless missesPeerNames is set), and peerRoutes.
	sibling         *memoryDatapath // the node at the far end; unlike farEnd it never changes
	missesPeerNames bool
	peerRoutes      table[*peerRoute]
}

// newDatapath adds a node's datapath to the network.
func (w *Network) newDatapath(options NodeOptions) *memoryDatapath {
	return &memoryDatapath{
		network:      w,
		id:           options.ID,
		group:        options.Group,
		fullID:       options.fullID(),
		internalAddr: normalizeEndpoint(options.Endpoint),
		externalAddr: normalizeEndpoint(options.ExternalEndpoint),
		tls:          options.TLSRequired,
		appType:      options.appType(),
		keepalive:    options.ServerKeepalive,
		connPerApp:   options.ConnectionPerApplication,
		proxied:      options.Proxied,
		staticPeers:  options.StaticPeers,
		peerGroup:    options.Group,
		peerNames:    newPeerNameTable(),
	}
}

// becomeCopyOf makes d the datapath of a cloned node (NodeOptions.Copy): it has no peers, and does not
// listen on addresses that the original has too.
func (d *memoryDatapath) becomeCopyOf(original *memoryDatapath) {
	d.peerGroup = ""
	if d.internalAddr == original.internalAddr {
		d.internalAddr = ""
	}
	if d.externalAddr == original.externalAddr {
		d.externalAddr = ""
	}
}

// Start implements Datapath. The forwarding table starts empty: the caller adds the applications with AttachName.
func (d *memoryDatapath) Start(observer Observer) error {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, address := range []string{d.internalAddr, d.externalAddr} {
		if other, taken := w.listenerByAddr[address]; taken && other != d {
			return fmt.Errorf("node %s: %w by %s: %s", d.fullID, ErrEndpointInUse, other.fullID, address)
		}
	}
	for _, address := range []string{d.internalAddr, d.externalAddr} {
		if address != "" {
			w.listenerByAddr[address] = d
		}
	}
	delete(w.poweredOffAddrs, d.externalAddr)
	d.running, d.observer, d.selfAsAdvertisers, d.dialledBy = true, observer, []*memoryDatapath{d}, map[*memoryDatapath]bool{}
	d.connsByID, d.peerConns, d.connsByLinkID, d.freeConnIDs = make(map[uint64]*connEnd), nil, make(map[string][]*connEnd), nil
	d.appConn, d.table, d.peerNames = nil, make(table[*tableEntry]), w.peerNamesOf(d.peerGroup)
	d.lastAdvertisedID = make(map[nameIdentity]uint64)
	for _, id := range slices.Sorted(maps.Keys(d.peerNames.members)) {
		w.connectPeers(d, d.peerNames.members[id])
	}
	d.peerNames.members[d.fullID] = d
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
	d.lastAdvertised = d.advertisedNames()
	d.running, d.observer = false, nil
	delete(d.peerNames.members, d.fullID)
	d.leavePeers()
	for _, address := range []string{d.internalAddr, d.externalAddr} {
		if w.listenerByAddr[address] == d {
			delete(w.listenerByAddr, address)
		}
	}
	for _, p := range d.sortedConns() {
		w.closeConn(p)
	}
	for _, name := range d.lastAdvertised {
		d.peerNames.setAdvertised(d, keyOf(name), name, false)
	}
	d.appConn, d.table, d.lastAdvertised = nil, make(table[*tableEntry]), nil
}

// Connect implements Datapath.
func (d *memoryDatapath) Connect(ctx context.Context, config ClientConfig) error {
	if d.network.dropsDial(d, config) {
		sleep.For(ctx, cmp.Or(config.timeout, silenceTimeout))
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	}
	if d.network.dialTime > 0 && !sleep.For(ctx, d.network.dialTime) {
		return ctx.Err()
	}
	err := d.connectInProcess(config)
	if errors.Is(err, ErrUnreachable) && d.network.bridge != nil && d.network.bridge.dial(ctx, d, config) {
		return nil
	}
	return err
}

// connectInProcess makes a connection to a node of this process.
func (d *memoryDatapath) connectInProcess(config ClientConfig) error {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	target := w.listenerByAddr[config.address()]
	switch {
	case !d.running:
		return fmt.Errorf("node %s is stopped: %w", d.fullID, ErrUnreachable)
	case target == nil, target.refusesConnections, !target.reachableFrom(d, config.address()), target.tls != config.usesTLS():
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	case config.requestTimesOut:
		return errRequestTimeout
	case target.certUntrusted:
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	}
	w.connectNodes(d, target, config)
	if config.Type == remote {
		target.observer.LinkNegotiated(config.LinkID)
		d.observer.LinkNegotiated(config.LinkID)
	}
	return nil
}

// reachableFrom reports whether the node from can dial d at the given address. The internal address
// works only within d's group.
func (d *memoryDatapath) reachableFrom(from *memoryDatapath, address string) bool {
	return address == d.externalAddr || from.group == d.group
}

// connectNodes connects two nodes by adding a connection end to each. mu is held.
func (w *Network) connectNodes(source, target *memoryDatapath, config ClientConfig) {
	w.connectionCount++
	near := source.addConn(Connection{
		Type: config.Type, Direction: outgoing, LinkID: config.LinkID, Peer: target.id, Config: w.listedConfigData(config),
	})
	far := target.addConn(Connection{
		Type: config.Type, Direction: incoming, LinkID: config.LinkID, Peer: source.id, Config: "{}",
	})
	near.farEnd, far.farEnd, near.sibling, far.sibling = far, near, target, source
	near.keepalive, far.keepalive = config.keepalive, target.keepalive
}

// addConn adds a connection under the id that was freed last, or else under a new one.
func (d *memoryDatapath) addConn(view Connection) *connEnd {
	view.ID = uint64(len(d.connsByID)) + 1
	if last := len(d.freeConnIDs) - 1; last >= 0 {
		view.ID, d.freeConnIDs = d.freeConnIDs[last], d.freeConnIDs[:last]
	}
	p := &connEnd{owner: d, info: view, creationSeq: d.network.connectionCount, tableEntries: make(map[*tableEntry]struct{})}
	d.connsByID[view.ID] = p
	if view.Type == peer {
		d.peerConns = append(d.peerConns, p)
		slices.SortFunc(d.peerConns, compareConnIDs)
	}
	if view.LinkID != "" {
		d.connsByLinkID[view.LinkID] = append(d.connsByLinkID[view.LinkID], p)
	}
	return p
}

// Disconnect implements Datapath.
func (d *memoryDatapath) Disconnect(connection uint64) error {
	w := d.network
	w.mu.Lock()
	defer w.mu.Unlock()
	p := d.connsByID[connection]
	if p == nil {
		return fmt.Errorf("%w: %d", ErrNoConnection, connection)
	}
	// The accepting end of a link cannot close it: the call succeeds and has no effect.
	if p.info.Direction == incoming || p.closing {
		return nil
	}
	if w.teardownDelay == 0 {
		w.closeConn(p)
		return nil
	}
	p.closing = true
	time.AfterFunc(w.teardownDelay, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.closeConn(p)
	})
	return nil
}

// closeConn closes a connection at both ends, or only at this end if the connection is silent. mu is held.
func (w *Network) closeConn(p *connEnd) {
	if p.owner.connsByID[p.info.ID] != p {
		return
	}
	p.owner.dropConn(p)
	if p.bridgeConn != nil {
		_ = p.bridgeConn.Close() // does not block
	}
	if p.farEnd != nil && !p.silent {
		p.farEnd.owner.dropConn(p.farEnd)
	}
}

// dropConn forgets a connection and every name that was reached over it.
func (d *memoryDatapath) dropConn(p *connEnd) {
	delete(d.connsByID, p.info.ID)
	d.peerConns = slices.DeleteFunc(d.peerConns, func(other *connEnd) bool { return other == p })
	d.freeConnIDs = append(d.freeConnIDs, p.info.ID)
	if rest := slices.DeleteFunc(d.connsByLinkID[p.info.LinkID], func(other *connEnd) bool { return other == p }); len(rest) > 0 {
		d.connsByLinkID[p.info.LinkID] = rest
	} else {
		delete(d.connsByLinkID, p.info.LinkID)
	}
	var lost []*dataplanepb.Name
	if p.info.Type == peer && d.observer != nil {
		for _, name := range p.routedNames() {
			lost = append(lost, asListed(name))
		}
	}
	for _, e := range slices.SortedFunc(maps.Keys(p.tableEntries), compareEntries) {
		lost = append(lost, asListed(e.name))
		e.removeSubscriptionsOf(p)
		d.syncEntry(e)
	}
	slow := d.peerAcksToMiss > 0 && p.info.Type == remote
	if !slow {
		for _, name := range lost {
			d.withdrawAfterConnLoss(name)
		}
	}
	if d.observer != nil && slow {
		d.withdrawSlowly(lost, d.peerAcksToMiss, func() { d.observer.ConnectionLost(lost) })
		d.peerAcksToMiss = 0
	} else if d.observer != nil && len(lost) > 0 {
		d.observer.ConnectionLost(lost)
	}
}

// Lookup implements Datapath.
func (d *memoryDatapath) Lookup(linkID string) (Connection, bool) {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	if ports := d.connsByLinkID[linkID]; linkID != "" && len(ports) > 0 {
		return ports[0].info, true
	}
	return Connection{}, false
}

// Connections implements Datapath. Connection 0 is a node's connection to its own controller.
func (d *memoryDatapath) Connections() []Connection {
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	connections := append(make([]Connection, 0, 1+len(d.connsByID)), Connection{Type: local, Direction: incoming, Config: "{}"})
	for _, p := range d.sortedConns() {
		connections = append(connections, p.info)
	}
	return connections
}

func (d *memoryDatapath) sortedConns() []*connEnd {
	return slices.SortedFunc(maps.Values(d.connsByID), compareConnIDs)
}

func compareConnIDs(a, b *connEnd) int { return cmp.Compare(a.info.ID, b.info.ID) }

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
		for _, p := range d.connsByID {
			if p.info.Type == remote && p.info.Direction == outgoing && p.farEnd != nil && !p.silent {
				links = append(links, Link{ID: p.info.LinkID, Source: d.fullID, Dest: p.farEnd.owner.fullID})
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

package simulator

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Errors of a Node.
var (
	// ErrStopped means that the node's process is not running.
	ErrStopped = errors.New("node is stopped")
	// ErrRunning means that the node's process is already running.
	ErrRunning = errors.New("node is running")
	// ErrStart means that, at process start, the control plane accepted the connection but not the
	// stream. A real node's process then exits.
	ErrStart = errors.New("failed to start")
	// ErrReconnect means that, at a reconnect, the control plane accepted the connection but not the stream.
	ErrReconnect = errors.New("failed to reconnect to control plane")
	// ErrHandshake means that the stream ended, or the wait timed out, before the response to the registration.
	ErrHandshake = errors.New("registration handshake failed")
	// ErrRejected means that the control plane refused the registration.
	ErrRejected = errors.New("registration rejected by control plane")
	// ErrPanicked means that the node got a route whose name lacks its hashed or text form. That makes
	// the task that executes commands panic.
	ErrPanicked = errors.New("control task panicked")
	// ErrStreamEnded means that the stream ended before a response arrived.
	ErrStreamEnded = errors.New("control stream ended")
)

// NodeOptions describe one node.
type NodeOptions struct {
	ID    string
	Group string // empty: the node has no group

	Endpoint         string // "host:port" that nodes of the group can dial
	ExternalEndpoint string // the endpoint for nodes of other groups; empty: none; may equal Endpoint
	TLSRequired      bool   // links to this node use TLS
	AuthMethod       controllerpb.AuthMethod
	// LocalApplications puts the applications into the node's process (LOCAL) instead of behind
	// connections (EDGE).
	LocalApplications bool
	// ConnectionPerApplication gives each application a connection of its own, as separate processes
	// have. By default all share one, which keeps the connection lists of a large fleet short.
	ConnectionPerApplication bool
	// Credentials returns the text of a registration's credentials; nil: none.
	Credentials func() string
	// OutboundCredentials lists the endpoints, with scheme, for which the node has credentials, should
	// a link require them.
	OutboundCredentials []string
	// Proxied is true if the node reaches other groups only through a proxy that its own configuration
	// names. Only a dial that a full state requests uses that configuration; other dials get no answer.
	Proxied bool
	// ServerKeepalive is how long the node takes to notice that an incoming link is silent;
	// 0: 140 s, as without a keepalive.
	ServerKeepalive time.Duration
	// LookupTime is how long the node's name server takes to answer before each dial. It counts
	// against the dial's timeout.
	LookupTime time.Duration
	// TLS12 makes the node use TLS 1.2 instead of 1.3, in its server and in the dials that a full state requests.
	TLS12 bool
	// BoundedDials makes a dial that a full state requests give up after two attempts of 2 s, as
	// deploy/node/node.yaml advises.
	BoundedDials bool
	// ForgetsByHashes makes a node that withdraws a name forget all routes with the same hashes,
	// whatever their text, so that pins are of no use. No release of SLIM does that, but none rules it
	// out.
	ForgetsByHashes bool
	// NoPeerKeepalive makes each change of routes wait 5 s for a sibling that has lost power, as under
	// Kubernetes discovery. This lasts until the sibling is started again or 50 s have passed.
	NoPeerKeepalive bool
	// StaticPeers gives the node a fixed list of its siblings instead of Kubernetes discovery. The node
	// then keeps its routes to a dead sibling with a higher id, and advertises no names to a sibling
	// with a lower id that connects again.
	StaticPeers bool
	// Copy makes the node a clone of the node with the same ID and Group, which must exist, as if
	// restored from a disk image. It registers with that id, but has no peers, and the endpoints that
	// both announce lead to the original. The network knows it as "GROUP/ID (copy)".
	Copy bool

	// Servers are the control planes. The node registers with each of them, sends its claims and
	// announcements to all, and executes the commands of all.
	Servers []Server
	TLS     *tls.Config // nil: plain TCP
	// Dialer, if set, opens the connections to Servers in place of TCP. TLS still runs on top of them.
	Dialer      func(ctx context.Context, address string) (net.Conn, error)
	DialOptions []grpc.DialOption
	// DialTimeout bounds one attempt to reach one address, TLS included; 0: 3 s.
	DialTimeout time.Duration
	// Retries, unless it is zero, makes the node one of SLIM 3.6.1 or later.
	Retries Retries

	Logger hclog.Logger // nil: silent
}

// Server is the endpoint of one control plane: the addresses behind its name,
// "host:port" each, tried in order at every connect.
type Server []string

func (o NodeOptions) fullID() string {
	if o.Copy {
		o.ID += " (copy)"
	}
	if o.Group == "" {
		return o.ID
	}
	return o.Group + "/" + o.ID
}

func (o NodeOptions) appType() controllerpb.ConnectionType {
	if o.LocalApplications {
		return local
	}
	return edge
}

// Node is a data-plane node of a Network. It outlives its process: Kill and
// Start are a crash and a restart, and its applications come back with it.
type Node struct {
	options  NodeOptions
	datapath *memoryDatapath
	logger   hclog.Logger

	poweredOffAt time.Time // when the node last lost power; guarded by the network's mu

	dropAcks   atomic.Bool
	loseClaims atomic.Bool
	// withdrawalDelays is nil for a node that reports a lost link at once.
	withdrawalDelays atomic.Pointer[Lateness]
	// routesRemovedByDials counts the routes that the node has deleted because a full state with a new
	// link did not list them.
	routesRemovedByDials atomic.Int64
	commandGate          gate
	// datapathGate is shut while the datapath does not answer its controller.
	datapathGate gate

	lifecycleMu sync.Mutex // serialises Start, Kill and changes of the names
	appNames    []*dataplanepb.Name
	process     atomic.Pointer[controller] // nil: stopped
}

// NewNode adds a stopped node to the network.
func (w *Network) NewNode(options NodeOptions) (*Node, error) {
	if options.ID == "" {
		return nil, errors.New("a node needs an id")
	}
	if slices.ContainsFunc(options.Servers, func(s Server) bool { return len(s) == 0 }) {
		return nil, fmt.Errorf("node %s: a control plane without an address: want at least one, \"host:port\"", options.fullID())
	}
	options.Logger = cmp.Or(options.Logger, hclog.NewNullLogger())
	node := &Node{
		options:  options,
		datapath: w.newDatapath(options),
		logger:   options.Logger.With("node", options.fullID()),
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes[options.fullID()] != nil {
		return nil, fmt.Errorf("there is a node %s already", options.fullID())
	}
	if options.Copy {
		options.Copy = false
		original := w.datapaths[options.fullID()]
		if original == nil {
			return nil, fmt.Errorf("there is no node %s to copy", options.fullID())
		}
		node.datapath.becomeCopyOf(original)
	}
	w.nodes[node.ID()] = node
	w.datapaths[node.ID()] = node.datapath
	return node, nil
}

// ID is the node's full id, GROUP/ID.
func (n *Node) ID() string { return n.options.fullID() }

// Group is the node's group.
func (n *Node) Group() string { return n.options.Group }

// Start starts the node's process. It returns at once; the node connects and
// registers by itself.
func (n *Node) Start() error {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	if n.process.Load() != nil {
		return fmt.Errorf("node %s: %w", n.ID(), ErrRunning)
	}
	c := newController(n, n.datapath)
	if err := n.datapath.Start(c); err != nil {
		c.cancel()
		return err
	}
	for _, name := range n.appNames {
		n.datapath.AttachName(name)
	}
	// Attaching the names has queued an announcement for each. Drop these: a real node does not send
	// them, and announceAllNames reports the names after the registration.
	c.clearQueuedNotices()
	n.process.Store(c)
	go c.run()
	return nil
}

// Kill ends the node's process as SIGKILL does: its connections end, and it sends no last message. Kill
// returns when all goroutines of the process have ended.
func (n *Node) Kill() {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	if c := n.process.Swap(nil); c != nil {
		c.stop()
		n.datapath.Stop()
		<-c.done
	}
}

// Announce adds an application with that name to the node.
func (n *Node) Announce(name *dataplanepb.Name) {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	n.appNames = append(n.appNames, name)
	n.datapath.AttachName(name)
}

// Withdraw ends one application with that name and reports whether there was one.
func (n *Node) Withdraw(name *dataplanepb.Name) bool { return n.removeApp(name, false) }

func (n *Node) removeApp(name *dataplanepb.Name, isLost bool) bool {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	at := slices.IndexFunc(n.appNames, func(other *dataplanepb.Name) bool { return keyOf(other) == keyOf(name) })
	if at < 0 {
		return false
	}
	n.appNames = slices.Delete(n.appNames, at, at+1)
	n.datapath.detachApp(name, isLost)
	return true
}

// Names returns the names of the node's applications.
func (n *Node) Names() []*dataplanepb.Name {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	return slices.Clone(n.appNames)
}

// Deregister sends a deregistration on each of the node's streams, and executes commands until the
// responses arrive. It then ends the process, even if a response is missing.
func (n *Node) Deregister(ctx context.Context) error {
	c := n.process.Load()
	if c == nil {
		return fmt.Errorf("node %s: %w", n.ID(), ErrStopped)
	}
	err := c.deregister(ctx)
	n.Kill()
	if err != nil {
		return fmt.Errorf("node %s: deregister: %w", n.ID(), err)
	}
	return nil
}

// Phase is the state of a node's connection to its control plane. With several control planes it is the
// worst of their states.
type Phase string

// The phases of a node.
const (
	Stopped    Phase = "stopped"    // no process
	Connecting Phase = "connecting" // the network connection, or the stream, is not up
	Joining    Phase = "joining"    // the answer to the registration is awaited
	Registered Phase = "registered"
	Lost       Phase = "lost" // gave up for good; see GaveUp
)

// Phase returns the node's phase.
func (n *Node) Phase() Phase {
	if c := n.process.Load(); c != nil {
		phase, _, _ := c.status()
		return phase
	}
	return Stopped
}

// GaveUp returns why the node has given up for good on one of its control planes (ErrStart,
// ErrReconnect, ErrHandshake, ErrRejected or ErrPanicked), or nil.
func (n *Node) GaveUp() error {
	if c := n.process.Load(); c != nil {
		_, _, failure := c.status()
		return failure
	}
	return nil
}

// Panicked reports whether a malformed route has crashed the node's task that executes commands.
func (n *Node) Panicked() bool {
	return errors.Is(n.GaveUp(), ErrPanicked)
}

// WaitRegistered waits until the node is registered with every control plane. It fails at once when the
// node gives up or is stopped.
func (n *Node) WaitRegistered(ctx context.Context) error {
	c := n.process.Load()
	if c == nil {
		return fmt.Errorf("node %s: %w", n.ID(), ErrStopped)
	}
	for {
		phase, changed, failure := c.status()
		switch phase {
		case Registered:
			return nil
		case Lost:
			return fmt.Errorf("node %s: %w", n.ID(), failure)
		}
		select {
		case <-changed:
		case <-c.done:
			return fmt.Errorf("node %s: %w", n.ID(), ErrStopped)
		case <-ctx.Done():
			return fmt.Errorf("node %s is %s: %w", n.ID(), phase, ctx.Err())
		}
	}
}

// Connections returns the node's connection table.
func (n *Node) Connections() []Connection { return n.datapath.Connections() }

// Table returns the node's forwarding table.
func (n *Node) Table() []TableEntry { return n.datapath.Table() }

// CloseStream cuts the node's control streams, as a broken network does. A registered node
// reconnects, after the wait of its Retries.
func (n *Node) CloseStream() {
	if c := n.process.Load(); c != nil {
		c.cutStreams()
	}
}

// Stall makes the node stop reading and answering control messages, or resume. Its traffic and its
// announcements continue.
func (n *Node) Stall(on bool) { n.commandGate.setShut(on) }

// DropAcks makes the node execute commands without acknowledging them.
func (n *Node) DropAcks(on bool) { n.dropAcks.Store(on) }

// LoseClaims makes the node send no claim to its control planes when one of its links comes up.
func (n *Node) LoseClaims(on bool) { n.loseClaims.Store(on) }

// RefuseConnections makes the node's endpoints refuse new links.
func (n *Node) RefuseConnections(on bool) {
	n.datapath.network.mu.Lock()
	defer n.datapath.network.mu.Unlock()
	n.datapath.refusesConnections = on
}

// gate is an open or shut switch. Goroutines can wait for it to open.
type gate struct {
	mu     sync.Mutex
	opened chan struct{} // nil while the gate is open; otherwise closed when the gate opens
}

func (g *gate) setShut(shut bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case shut && g.opened == nil:
		g.opened = make(chan struct{})
	case !shut && g.opened != nil:
		close(g.opened)
		g.opened = nil
	}
}

func (g *gate) isOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.opened == nil
}

// waitOpen blocks while the gate is shut. It returns the context's error if ctx has ended.
func (g *gate) waitOpen(ctx context.Context) error {
	for {
		g.mu.Lock()
		opened := g.opened
		g.mu.Unlock()
		if opened == nil {
			return ctx.Err()
		}
		select {
		case <-opened:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

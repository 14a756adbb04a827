package simulator

import (
	"context"
	"errors"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Errors of a Datapath.
var (
	// ErrUnreachable means that nothing accepted the connection. A retry may succeed.
	ErrUnreachable = errors.New("connection refused")
	// ErrNoConnection means that the connection does not exist, or has ended.
	ErrNoConnection = errors.New("connection not found")
	// ErrNoSubscription means that no subscription has the given id.
	ErrNoSubscription = errors.New("subscription id not found")
	// ErrEndpointInUse means that another running node listens on the endpoint.
	ErrEndpointInUse = errors.New("endpoint in use")
)

// Datapath is the message-forwarding half of a node, as its controller needs it.
// Methods may be called from several goroutines.
type Datapath interface {
	// Start binds the node's endpoints and its applications' names. Later events are reported to the observer.
	Start(Observer) error
	// Stop drops every connection without notice, as the end of a process does.
	Stop()
	// Connect makes one attempt to open a connection. After ErrUnreachable a retry may succeed.
	Connect(ctx context.Context, config ClientConfig) error
	// Disconnect ends a connection, maybe some time later.
	Disconnect(connection uint64) error
	// Lookup finds the oldest connection with a link id.
	Lookup(linkID string) (Connection, bool)
	// Subscribe adds a subscription: messages to the name go over the connection. Subscriptions are
	// counted: two for one name and connection need two calls of Unsubscribe.
	Subscribe(connection uint64, name *dataplanepb.Name, id uint64) error
	// Unsubscribe removes the subscription with the given id.
	Unsubscribe(connection uint64, name *dataplanepb.Name, id uint64) error
	// AttachName subscribes an application of the node to a name, and DetachName unsubscribes it.
	AttachName(name *dataplanepb.Name)
	DetachName(name *dataplanepb.Name)
	// Connections lists the node's connections, sorted by id.
	Connections() []Connection
	// Served lists the names to which the node's applications subscribe, in the order of Table.
	Served() []*dataplanepb.Name
	// Table lists the forwarding table in a fixed order.
	Table() []TableEntry
}

// Observer receives the events of a Datapath. Calls come in order, possibly with locks of the datapath
// held, so they must not block or call the datapath.
type Observer interface {
	// LinkNegotiated is called at both ends when a remote connection comes up.
	LinkNegotiated(linkID string)
	// NameAttached and NameDetached are called when an application subscribes to a name or leaves.
	NameAttached(name *dataplanepb.Name)
	NameDetached(name *dataplanepb.Name)
	// ConnectionLost is called when a connection ends, with the names that were routed over it.
	ConnectionLost(names []*dataplanepb.Name)
}

// Connection is one entry of a node's connection table.
type Connection struct {
	ID        uint64
	Type      controllerpb.ConnectionType
	Direction controllerpb.ConnectionDirection
	LinkID    string // empty: none
	Peer      string // node id of the other end without its group; empty: unknown
	Config    string // JSON; {} for a connection that this node did not dial
}

// TableEntry is one name of a forwarding table, with the connections over which the name is reached. An
// application appears as a connection of type LOCAL (in the node's process) or EDGE (outside it).
type TableEntry struct {
	Name        *dataplanepb.Name
	Connections []Connection
}

func (c Connection) toProto() *controllerpb.ConnectionEntry {
	entry := &controllerpb.ConnectionEntry{
		Id:             c.ID,
		ConnectionType: c.Type,
		ConfigData:     c.Config,
		Direction:      c.Direction,
	}
	if c.LinkID != "" {
		entry.LinkId = &c.LinkID
	}
	if c.Peer != "" {
		entry.PeerNodeId = &c.Peer
	}
	return entry
}

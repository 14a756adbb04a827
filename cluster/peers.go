package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/tap"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Pings on the cluster port (protocol X8). The client's own are raised to
	// 10 s by gRPC; the server's are not.
	peerPing        = 5 * time.Second
	peerPingTimeout = 3 * time.Second
	// reconnectPause bounds the wait between two attempts to reach a replica.
	reconnectPause = time.Second
)

// Peers connect a replica with the others of its cluster.
type Peers struct {
	// Listener is that of the cluster port. The replica closes it.
	Listener net.Listener
	// Advertise is the HOST:PORT at which the others reach this replica: a name
	// rather than an address, since it is resolved for each connection.
	Advertise string
	// ServerTLS and ClientTLS are mutual; both nil: plaintext. ClientTLS returns the
	// settings of the next connection, nil while there is no certificate to show.
	ServerTLS *tls.Config
	ClientTLS func() *tls.Config
	// Identity binds the certificates to the replicas that use them.
	Identity PeerIdentity
	// BootstrapExpect replicas, found through Join, form a cluster on their own.
	// 0: the replica waits for Init or Join.
	BootstrapExpect int
	// Join are HOST:PORT of members or members to be.
	Join      []string
	Autopilot Autopilot
	// Dial opens a TCP connection; nil: the system's.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Memory is for the calls of other replicas; nil: as much as without a limit of memory.
	Memory *budget.Memory
	// MaxHandshakes bounds the connections that nobody has been recognised on yet; 0:
	// 1024.
	MaxHandshakes int
}

// network is a replica's end of the cluster port. A lone replica has none.
type network struct {
	advertise  string
	port       *peer.Port
	server     *grpc.Server
	nonMembers *grpc.Server // for callers that are no members
	older      *grpc.Server // for members that send nothing in parts
	// ofNonMembers are the connections of these.
	ofNonMembers  *callers.Table
	maxNonMembers int
	sendsLong     func(*slimcppb.Hello) bool
	serving       sync.WaitGroup

	mu     sync.Mutex
	closed bool
	conns  map[connKey]*grpc.ClientConn
}

// connKey names a connection: to a replica, by its id, or to whoever is at an
// address. Bulk transfers have one of their own: they would hold up what waits behind
// them (etcd-io/etcd#15402).
type connKey struct {
	replica string
	address string
	via     string
	bulk    bool
}

// openNetwork starts the cluster port. Its gRPC server begins with serve.
func (r *Replica) openNetwork(peers *Peers) *network {
	n := &network{advertise: peers.Advertise, conns: map[connKey]*grpc.ClientConn{}, ofNonMembers: callers.NewTable(callers.NonMembersLimit(peers.MaxHandshakes)), maxNonMembers: callers.NonMembersLimit(peers.MaxHandshakes), sendsLong: r.sendsLong}
	n.port = peer.NewPort(peer.Options{
		Listener:      peers.Listener,
		ServerTLS:     peers.ServerTLS,
		ClientTLS:     peers.ClientTLS,
		Dial:          peers.Dial,
		Hello:         r.hello,
		LastIndex:     r.gate.LastIndex,
		Admit:         r.admit,
		Keys:          r.keys,
		AdmitUnproven: r.admitUnproven,
		Refused:       r.refused,
		Certificate:   r.certificates.judge,
		Met:           r.met,
		MaxHandshakes: peers.MaxHandshakes,
		Logger:        r.logger.Named("port"),
	})
	options := []grpc.ServerOption{
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: peerPing, Timeout: peerPingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.MaxHeaderListSize(maxPeerHeaders),
	}
	memory := cmp.Or(peers.Memory, budget.NewCallsMemory(0))
	n.server = newMembersServer(r.guard, memory, slices.Clip(options)...)
	n.older = grpc.NewServer(append(slices.Clip(options), grpc.ForceServerCodecV2(budget.Codec()),
		grpc.MaxRecvMsgSize(maxOlderMessage), grpc.InTapHandle(r.guard))...)
	n.nonMembers = r.newNonMembersServer(memory, slices.Clip(options)...)
	return n
}

// sendsLong reports whether a member may be of a version that sends nothing in parts.
func (r *Replica) sendsLong(hello *slimcppb.Hello) bool {
	return !hello.GetSendsParts() && r.store.View().ActiveSchema() < partsSchema
}

// newMembersServer returns the gRPC server for members. What each call may take is taken
// from the memory before anything of it is read.
func newMembersServer(guard tap.ServerInHandle, memory *budget.Memory, options ...grpc.ServerOption) *grpc.Server {
	calls := callMemory{memory: memory, message: maxPeerMessage}
	return grpc.NewServer(append(options,
		grpc.ForceServerCodecV2(budget.LimitedCodec(requestLimit)),
		grpc.MaxRecvMsgSize(maxPeerMessage),
		grpc.MaxConcurrentStreams(maxPeerStreams),
		grpc.InitialWindowSize(peerWindow), // fixed, or it grows to what the network carries
		grpc.InTapHandle(func(ctx context.Context, call *tap.Info) (context.Context, error) {
			if _, err := guard(ctx, call); err != nil {
				return nil, err
			}
			return calls.take(ctx, call)
		}),
		grpc.StatsHandler(calls),
	)...)
}

// serve begins to answer members, and all others apart from them.
func (n *network) serve(member func(*slimcppb.Hello) bool, logger hclog.Logger) {
	members, older, nonMembers := n.divide(member, logger)
	for server, listener := range map[*grpc.Server]net.Listener{n.server: members, n.older: older, n.nonMembers: nonMembers} {
		n.serving.Go(func() {
			if err := server.Serve(listener); err != nil && !errors.Is(err, peer.ErrClosed) {
				logger.Error("cluster port failed: restart this replica", "error", err)
			}
		})
	}
}

// connTo returns the connection to a replica, wherever it is. It is made when it is
// used first, and again whenever it breaks.
func (r *Replica) connTo(id string, bulk bool) (*grpc.ClientConn, error) {
	return r.network.conn(connKey{replica: id, bulk: bulk}, id, func(ctx context.Context, id string) (net.Conn, error) {
		return r.dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, id)
	})
}

// connAt returns the connection to whoever is at an address: for a replica that knows
// nobody by id yet.
func (r *Replica) connAt(address string) (*grpc.ClientConn, error) {
	return r.connVia(address, address)
}

// connVia is connAt to one IP:PORT of those that the name in an address stands for.
func (r *Replica) connVia(address, via string) (*grpc.ClientConn, error) {
	return r.network.conn(connKey{address: address, via: via}, address, func(ctx context.Context, address string) (net.Conn, error) {
		conn, _, err := r.network.port.DialVia(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, address, via)
		return conn, err
	})
}

// conn returns a connection that dial makes.
func (n *network) conn(key connKey, target string, dial func(context.Context, string) (net.Conn, error)) (*grpc.ClientConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, ErrShutdown
	}
	if conn, ok := n.conns[key]; ok {
		return conn, nil
	}
	conn, err := grpc.NewClient("passthrough:///"+target, append(limitAnswers(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // TLS is the port's
		grpc.WithContextDialer(dial),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: reconnectPause},
			MinConnectTimeout: raftnet.Timeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: peerPing, Timeout: peerPingTimeout, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(budget.Codec())),
		grpc.WithMaxHeaderListSize(maxPeerHeaders), // an error is in the headers
		grpc.WithNoProxy(),
	)...)
	if err != nil {
		return nil, fmt.Errorf("replica %s: %w", target, err)
	}
	n.conns[key] = conn
	return conn, nil
}

// forget closes the connections to replicas that are not kept, and those to mere
// addresses.
func (n *network) forget(keep func(id string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for key, conn := range n.conns {
		if !keep(key.replica) {
			_ = conn.Close()
			delete(n.conns, key)
		}
	}
}

// stopServing ends the gRPC server: calls under way are cut off.
func (n *network) stopServing() {
	n.server.Stop()
	n.older.Stop()
	n.nonMembers.Stop()
	n.mu.Lock()
	n.closed = true
	for key, conn := range n.conns {
		_ = conn.Close()
		delete(n.conns, key)
	}
	n.mu.Unlock()
}

// close closes the port. Raft has ended.
func (n *network) close() error {
	err := n.port.Close()
	n.serving.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// hello is what this replica says at the start of a connection.
func (r *Replica) hello() *slimcppb.Hello {
	return &slimcppb.Hello{
		ClusterId: r.dir.OwnCluster(),
		ReplicaId: r.ReplicaID(),
		BootId:    r.bootID,
		Advertise: r.options.Peers.Advertise,
		Version:   r.options.Version,
		Schema:    r.store.Schema(),
		Boots:     r.dir.Boots(),

		SendsParts: true,
	}
}

// refusalTime is how long a new attempt to connect may take to fail unseen.
const refusalTime = 200 * time.Millisecond

// WaitConnected waits until a connection stands, for at most one attempt: what is
// called on one that does not stand surely did not arrive. The error is ErrNoLeader, or
// ErrShutdown if the connection was closed.
func WaitConnected(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, raftnet.Timeout)
	defer cancel()
	attempted := false
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready:
			return nil
		case connectivity.Shutdown:
			return ErrShutdown
		case connectivity.Connecting:
			attempted = true
		case connectivity.TransientFailure:
			if attempted {
				return fmt.Errorf("%w: the leader cannot be reached", ErrNoLeader)
			}
			conn.ResetConnectBackoff()
			// The attempt may be over before it is seen.
			var stop context.CancelFunc
			ctx, stop = context.WithTimeout(ctx, refusalTime)
			defer stop()
			attempted = true
		case connectivity.Idle:
			conn.Connect()
		}
		if !conn.WaitForStateChange(ctx, state) {
			return fmt.Errorf("%w: the leader cannot be reached", ErrNoLeader)
		}
	}
}

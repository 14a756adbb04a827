package rpcnet

import (
	"cmp"
	"context"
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
	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Pings on the cluster port (protocol X8). The client's own are raised to
	// 10 s by gRPC; the server's are not.
	peerPing        = 5 * time.Second
	peerPingTimeout = 3 * time.Second
	// connectTimeout bounds one attempt to connect, as it does for Raft.
	connectTimeout = time.Second
	// reconnectPause bounds the wait between two attempts to reach a replica.
	reconnectPause = time.Second
)

// Trust judges callers by what they said when they connected.
type Trust interface {
	IsMember(*slimcppb.Hello) bool
	// SendsLong reports whether a member may be of a version that sends nothing in parts.
	SendsLong(*slimcppb.Hello) bool
}

// Options configure a network.
type Options struct {
	Port    *peer.Port // The network closes it.
	Trust   Trust
	Cluster func() string // the id of this replica's cluster
	// Dial opens a connection to a replica, wherever it is.
	Dial          func(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, error)
	Memory        *budget.Memory // for calls of other replicas; nil: as much as without a limit of memory
	MaxHandshakes int            // of the port
	Logger        hclog.Logger
}

// Network is a replica's end of the calls between replicas.
type Network struct {
	// OfNonMembers are the connections of callers that are no members.
	OfNonMembers *callers.Table

	options    Options
	server     *grpc.Server
	nonMembers *grpc.Server // for callers that are no members
	older      *grpc.Server // for members that send nothing in parts
	serving    sync.WaitGroup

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

// New returns a network that can call others. It answers them from Serve on.
func New(o Options) *Network {
	n := &Network{options: o, conns: map[connKey]*grpc.ClientConn{}, OfNonMembers: callers.NewTable(callers.NonMembersLimit(o.MaxHandshakes))}
	options := []grpc.ServerOption{
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: peerPing, Timeout: peerPingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.MaxHeaderListSize(maxPeerHeaders),
	}
	memory := cmp.Or(o.Memory, budget.NewCallsMemory(0))
	n.server = newMembersServer(n.guard, memory, slices.Clip(options)...)
	n.older = grpc.NewServer(append(slices.Clip(options), grpc.ForceServerCodecV2(budget.Codec()),
		grpc.MaxRecvMsgSize(maxOlderMessage), grpc.InTapHandle(n.guard))...)
	n.nonMembers = n.newNonMembersServer(memory, slices.Clip(options)...)
	return n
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

// Register adds a service for members. It must come before Serve.
func (n *Network) Register(register func(grpc.ServiceRegistrar)) {
	register(n.server)
	register(n.older)
}

// RegisterReplica is Register for the one service of which others may use a part.
func (n *Network) RegisterReplica(service slimcppb.ReplicaServiceServer) {
	for _, server := range []*grpc.Server{n.server, n.older, n.nonMembers} {
		slimcppb.RegisterReplicaServiceServer(server, service)
	}
}

// Serve begins to answer members, and all others apart from them.
func (n *Network) Serve() {
	members, older, nonMembers := n.divide()
	for server, listener := range map[*grpc.Server]net.Listener{n.server: members, n.older: older, n.nonMembers: nonMembers} {
		n.serving.Go(func() {
			if err := server.Serve(listener); err != nil && !errors.Is(err, peer.ErrClosed) {
				n.options.Logger.Error("cluster port failed: restart this replica", "error", err)
			}
		})
	}
}

// ConnTo returns the connection to a replica, wherever it is. It is made when it is
// used first, and again whenever it breaks.
func (n *Network) ConnTo(id string, bulk bool) (*grpc.ClientConn, error) {
	return n.conn(connKey{replica: id, bulk: bulk}, id, func(ctx context.Context, id string) (net.Conn, error) {
		return n.options.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, id)
	})
}

// ConnVia returns the connection to whoever is at an address, for a replica that knows
// nobody by id yet. via is the address, or one IP:PORT of those that its name stands for.
func (n *Network) ConnVia(address, via string) (*grpc.ClientConn, error) {
	return n.conn(connKey{address: address, via: via}, address, func(ctx context.Context, address string) (net.Conn, error) {
		conn, _, err := n.options.Port.DialVia(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, address, via)
		return conn, err
	})
}

// conn returns a connection that dial makes.
func (n *Network) conn(key connKey, target string, dial func(context.Context, string) (net.Conn, error)) (*grpc.ClientConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, errs.ErrShutdown
	}
	if conn, ok := n.conns[key]; ok {
		return conn, nil
	}
	conn, err := grpc.NewClient("passthrough:///"+target, append(limitAnswers(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // TLS is the port's
		grpc.WithContextDialer(dial),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: reconnectPause},
			MinConnectTimeout: connectTimeout,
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

// Forget closes the connections to replicas that are not kept, and those to mere
// addresses.
func (n *Network) Forget(keep func(id string) bool) {
	var forgotten []*grpc.ClientConn
	n.mu.Lock()
	for key, conn := range n.conns {
		if !keep(key.replica) {
			forgotten = append(forgotten, conn)
			delete(n.conns, key)
		}
	}
	n.mu.Unlock()
	for _, conn := range forgotten {
		_ = conn.Close() // This takes seconds if the replica is silent, and must not hold up calls to others.
	}
}

// StopServing ends the gRPC server: calls under way are cut off.
func (n *Network) StopServing() {
	n.server.Stop()
	n.older.Stop()
	n.nonMembers.Stop()
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.Forget(func(string) bool { return false })
}

// Close closes the port. Raft has ended.
func (n *Network) Close() error {
	err := n.options.Port.Close()
	n.serving.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// refusalTime is how long a new attempt to connect may take to fail unseen.
const refusalTime = 200 * time.Millisecond

// WaitConnected is cluster.WaitConnected.
func WaitConnected(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	attempted := false
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready:
			return nil
		case connectivity.Shutdown:
			return errs.ErrShutdown
		case connectivity.Connecting:
			attempted = true
		case connectivity.TransientFailure:
			if attempted {
				return fmt.Errorf("%w: the leader cannot be reached", errs.ErrNoLeader)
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
			return fmt.Errorf("%w: the leader cannot be reached", errs.ErrNoLeader)
		}
	}
}

package rpcnet

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/tap"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/logging"
)

const (
	// maxNonMemberMessage bounds a message of a caller that is no member: it describes
	// itself and asks to join.
	maxNonMemberMessage = 64 << 10
	// maxNonMemberStreams bounds its calls at a time.
	maxNonMemberStreams = 16
	// nonMembersQueue is how many connections of such callers wait to be served.
	nonMembersQueue = 16
	// nonMemberIdle is after how long without a call one of their connections ends, and
	// nonMemberSetup how long it may take to begin HTTP/2.
	nonMemberIdle  = time.Minute
	nonMemberSetup = 10 * time.Second
	// maxMemberConns bounds the connections for calls of one member. It has two; of
	// earlier ones the end may not be known yet.
	maxMemberConns = 8
)

// divide hands the connections of members to one gRPC server, those of members of an
// older version, which send very long messages, to a second one, and those of all others
// to a third one with narrow bounds. gRPC decompresses a request and keeps it before
// anything is asked about its caller.
func (n *Network) divide() (members, older, nonMembers net.Listener) {
	in := n.options.Port.RPC()
	queue := func() *peer.Queue { return peer.NewQueue(context.Background(), in.Addr(), nonMembersQueue) }
	toMembers, toOlder, toNonMembers := queue(), queue(), queue()
	n.serving.Go(func() {
		defer func() { _, _, _ = toMembers.Close(), toOlder.Close(), toNonMembers.Close() }()
		ofMembers, log := callers.NewTable(maxMemberConns), logging.Limit(n.options.Logger, hclog.Warn)
		for {
			conn, err := in.Accept()
			if err != nil {
				return // the port is closed
			}
			address, ok := conn.RemoteAddr().(peer.Addr)
			if ok && n.options.Trust.IsMember(address.Hello) {
				kept, excess := ofMembers.Add(conn, address.Hello.GetReplicaId())
				n.closeExcess(excess)
				if n.options.Trust.SendsLong(address.Hello) {
					toOlder.Put(kept)
				} else {
					toMembers.Put(kept)
				}
				continue
			}
			kept, excess := n.OfNonMembers.Add(conn, "")
			if excess != nil {
				log.Warn("too many connections from non-members: closing the oldest", "limit", callers.NonMembersLimit(n.options.MaxHandshakes))
			}
			n.closeExcess(excess)
			toNonMembers.Offer(&nonMemberConn{kept}) // Nobody waits for strangers.
		}
	})
	return toMembers, toOlder, toNonMembers
}

// newNonMembersServer returns the gRPC server for callers that are no members. Beside
// its bounds it is as the members' one.
func (n *Network) newNonMembersServer(memory *budget.Memory, options ...grpc.ServerOption) *grpc.Server {
	calls := callMemory{memory: memory, message: maxNonMemberMessage}
	return grpc.NewServer(append(options,
		grpc.ForceServerCodecV2(budget.LimitedCodec(requestLimit)),
		grpc.MaxRecvMsgSize(maxNonMemberMessage),
		grpc.MaxConcurrentStreams(maxNonMemberStreams),
		budget.NoCompression(),
		grpc.InTapHandle(func(ctx context.Context, call *tap.Info) (context.Context, error) {
			if _, err := n.guardNonMembers(ctx, call); err != nil {
				return nil, err
			}
			return calls.takeFor(ctx, call, "") // its id may be any
		}),
		grpc.StatsHandler(nonMembersCalls{calls}),
		grpc.ConnectionTimeout(nonMemberSetup),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: peerPing, Timeout: peerPingTimeout, MaxConnectionIdle: nonMemberIdle}),
	)...)
}

// closeExcess closes a connection that made room, which may take a while with TLS.
func (n *Network) closeExcess(conn net.Conn) {
	if conn != nil {
		n.serving.Go(func() { _ = conn.Close() })
	}
}

// nonMemberConn is the connection of a caller that was no member when it connected.
type nonMemberConn struct{ *callers.Conn }

// RemoteAddr returns a nonMemberAddr.
func (c *nonMemberConn) RemoteAddr() net.Addr {
	address, _ := c.Conn.RemoteAddr().(peer.Addr)
	return nonMemberAddr{Addr: address, conn: c.Conn}
}

// nonMemberAddr also leads to the connection, which gRPC shows to nobody.
type nonMemberAddr struct {
	peer.Addr
	conn *callers.Conn
}

// nonMembersCalls counts the calls on the connections of strangers.
type nonMembersCalls struct{ callMemory }

// HandleRPC implements stats.Handler.
func (c nonMembersCalls) HandleRPC(ctx context.Context, event stats.RPCStats) {
	defer c.callMemory.HandleRPC(ctx, event)
	address, ok := callerAddr(ctx).(nonMemberAddr)
	if !ok {
		return
	}
	switch event.(type) {
	case *stats.Begin:
		address.conn.CountCall(1)
	case *stats.End:
		address.conn.CountCall(-1)
	}
}

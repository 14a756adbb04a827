package sidecar

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/internal/sidecar/links"
	"github.com/slim-cp/slim-cp/internal/sidecar/outbound"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping"
	"github.com/slim-cp/slim-cp/internal/sidecar/routewait"
	"github.com/slim-cp/slim-cp/internal/sidecar/traffic"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxNodeMessage bounds a message of the node, as a replica does.
	maxNodeMessage = 64 << 20
	// windowBytes is fixed on both sides of the sidecar. Left to gRPC, the window grows with the path,
	// which gRPC measures by a ping for each message.
	windowBytes = 4 << 20
	// A frozen node is given up as soon as a replica would (protocol X8).
	nodePingAfter, nodePingTimeout = 10 * time.Second, 5 * time.Second
)

// Options are what a Sidecar needs.
type Options struct {
	// Connect prepares a connection to some replica. It is called for each attempt, so that it can
	// read files that were renewed. Several probes may call it at once.
	Connect func(ctx context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error)
	// Token makes the credentials of one registration. If it is nil there are none: the node's own
	// token would open only the first session.
	Token  func(ctx context.Context, group, node string) (string, error)
	Logger hclog.Logger
	// OpenPing is how a ping reaches a simulated node. If it is nil, a ping dials the node's listeners.
	OpenPing ping.Opener
	// Reach connects to the URL of a link by the way that the node takes, and hangs up. Only the context
	// bounds it. If it is nil, the sidecar cannot tell the leader whether a hub answers.
	Reach func(ctx context.Context, endpoint string) error
	// Links gives the node's links mTLS. If it is nil, the node secures them by itself.
	Links *links.Trust
	// Traffic returns what passes the links that the sidecar accepts. It is nil if it accepts none.
	Traffic func() *slimcppb.TrafficReport
	// Transit and IsWell are the methods of the gate that accepts those links, or nil.
	Transit func(own traffic.Services) map[string]traffic.Transit
	IsWell  func(silentAfter time.Duration) bool
	// RouteWait is the stage of that gate which delays first messages, or nil.
	RouteWait *routewait.Stage
	// Unreached returns the addresses of the other replicas if only one is reached. It may be nil.
	Unreached func() string
	// Dials examines and tunnels the dials of the node. It is nil for a simulated one.
	Dials *outbound.Dials
	// Version is what the cluster is told. Without one the sidecar says nothing of itself, and gets no list of replicas.
	Version string
	// Learn takes each list of replicas. It may be nil.
	Learn func(*slimcppb.ReplicaList)
	// Flush tries the caller's failed writes again, and returns the note.WriteFailure of each file. It may be nil.
	Flush func() []string
}

// Sidecar serves one node at a time.
type Sidecar struct {
	options Options
	// turn is taken by the stream that is served.
	turn chan struct{}
	node atomic.Pointer[node] // It is nil while no node is served.
	// wrote holds a token when a file may have been written.
	wrote chan struct{}
	// stopping says that the sidecar itself is ending the node's stream.
	stopping atomic.Bool

	attachments, failures, releases, nodesEnded atomic.Uint64
}

// New returns a sidecar that does not serve yet.
func New(options Options) *Sidecar {
	return &Sidecar{options: options, turn: make(chan struct{}, 1), wrote: make(chan struct{}, 1)}
}

// Serve serves nodes until the context ends. It returns when the cluster has been told that the node
// is gone, or after a second. A sidecar that is alone may take withdrawTimeout more, and that of a hub
// first steps aside, since the node's links end with the sidecar.
// The caller chooses how the node proves itself.
func (s *Sidecar) Serve(ctx context.Context, listener net.Listener, security grpc.ServerOption, more ...grpc.ServerOption) error {
	server := grpc.NewServer(append(more, security, grpc.MaxRecvMsgSize(maxNodeMessage), grpc.MaxConcurrentStreams(1), grpc.WaitForHandlers(true),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(windowBytes),
		grpc.ConnectionTimeout(nodePingAfter), grpc.ForceServerCodecV2(budget.Codec()),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: nodePingAfter, Timeout: nodePingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Nanosecond, PermitWithoutStream: true}))...)
	controllerpb.RegisterControllerServiceServer(server, service{sidecar: s})
	defer s.disconnectLinks("the sidecar stops")
	defer server.Stop()
	defer context.AfterFunc(ctx, func() {
		if n := s.node.Load(); n != nil {
			_, _ = s.StepAside(context.Background()) // It logs the outcome, and the sidecar stops in any case.
			n.withdrawMoved()
		}
		s.stopping.Store(true)
		server.Stop()
	})()
	if err := server.Serve(listener); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

type service struct {
	controllerpb.UnimplementedControllerServiceServer
	sidecar *Sidecar
}

// OpenControlChannel implements controllerpb.ControllerServiceServer.
func (v service) OpenControlChannel(stream nodeStream) error {
	s := v.sidecar
	n, err := greet(stream, s)
	if err != nil {
		return err
	}
	defer n.end(nil)
	select {
	case s.turn <- struct{}{}:
	case <-time.After(2 * partingTimeout):
		// To refuse this node would lose it for good, and to serve it would cut the links of the other.
		n.log.Error("this node waits, since the sidecar serves another one: give each node a sidecar of its own")
		select {
		case s.turn <- struct{}{}:
		case <-n.ctx.Done():
			return nil
		}
	}
	defer func() { s.node.Store(nil); s.nodesEnded.Add(1); <-s.turn }()
	s.node.Store(n)
	n.log.Info("node connected")
	s.resetWaits(n.ledger)
	n.stayAttached()
	s.resetWaits(nil)
	s.shutLinks()
	n.log.Info("the node's stream ended", "reason", context.Cause(n.ctx))
	return status.Error(codes.Unavailable, context.Cause(n.ctx).Error())
}

// Status is where a sidecar stands.
type Status struct {
	NodeConnected bool
	Attached      bool
	// Alone is for how long the node has been connected, and the sidecar not attached.
	Alone time.Duration
	// Hold is how long it may be alone; 0 means without a limit.
	Hold time.Duration
	// These count since the start. A release takes the node's links and routes away.
	Attachments, Failures, Releases, NodesEnded uint64
}

// Status never blocks.
func (s *Sidecar) Status() Status {
	status := Status{Attachments: s.attachments.Load(), Failures: s.failures.Load(), Releases: s.releases.Load(), NodesEnded: s.nodesEnded.Load()}
	if n := s.node.Load(); n != nil {
		status.NodeConnected = true
		status.Attached, status.Alone, status.Hold = n.hold.status()
	}
	return status
}

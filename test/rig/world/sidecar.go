package world

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
)

const sidecarAddress = "sidecar"

// WithSidecar gives a node the real sidecar as its control plane.
func WithSidecar(options *simulator.NodeOptions) {
	options.Servers = []simulator.Server{{sidecarAddress}}
}

type dialer = func(context.Context, string) (net.Conn, error)

// sidecarMachine is the place beside a node where its sidecar runs.
type sidecarMachine struct {
	dial    dialer // It leads to the control plane.
	process atomic.Pointer[sidecarProcess]
	// routeLists counts those that the node has been asked for.
	routeLists atomic.Int64
	hung       atomic.Bool
}

// sidecarProcess is one life of a sidecar.
type sidecarProcess struct {
	*sidecar.Sidecar
	waits    *routewait.Delayer
	listener *bufconn.Listener
	stop     context.CancelFunc
	stopped  chan struct{}

	mu      sync.Mutex
	uplinks []*uplink
	dead    bool
}

// uplink is a connection to the control plane. Once it is silent, nothing passes, not even its end.
type uplink struct {
	net.Conn
	silent atomic.Bool
	closed chan struct{}
	close  func()
}

func (u *uplink) Read(p []byte) (int, error) {
	n, err := u.Conn.Read(p)
	if u.silent.Load() {
		<-u.closed
		return 0, net.ErrClosed
	}
	return n, err
}

func (u *uplink) Write(p []byte) (int, error) {
	if u.silent.Load() {
		return len(p), nil
	}
	return u.Conn.Write(p)
}

func (u *uplink) Close() error {
	if u.close(); u.silent.Load() {
		return nil
	}
	return u.Conn.Close()
}

// accept is how the node connects.
func (m *sidecarMachine) accept(ctx context.Context, _ string) (net.Conn, error) {
	if p := m.process.Load(); p != nil {
		return p.listener.DialContext(ctx)
	}
	return nil, errRefused
}

// StartSidecar starts a node's sidecar, unless it has none or that runs.
func (w *World) StartSidecar(node *simulator.Node) {
	m := w.sidecars[node.ID()]
	if m == nil || m.process.Load() != nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	p := &sidecarProcess{listener: bufconn.Listen(64 << 10), stop: stop, stopped: make(chan struct{})}
	plain, dial := insecure.NewCredentials(), p.over(delayed(m.dial, w.options.UplinkDelay))
	if w.options.RouteWaits {
		p.waits = routewait.New()
	}
	p.Sidecar = sidecar.New(sidecar.Options{
		Logger: w.logger.Named("sidecar"), ProbeEndpoint: node.Reach, RouteWait: p.waits,
		IsHealthy: func(time.Duration) bool { return !m.hung.Load() },
		Connect: func(_ context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///control-plane", append(options, grpc.WithTransportCredentials(plain), grpc.WithContextDialer(dial))...)
		},
	})
	m.process.Store(p)
	go func() {
		defer close(p.stopped)
		if err := p.Serve(ctx, p.listener, grpc.Creds(plain), grpc.ChainStreamInterceptor(m.watchNode)); err != nil && m.process.Load() == p {
			w.t.Errorf("the sidecar of %s: %v", node.ID(), err)
		}
	}()
}

// watchNode sees what the sidecar sends to its node.
func (m *sidecarMachine) watchNode(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	return handle(server, watchedStream{stream, m})
}

type watchedStream struct {
	grpc.ServerStream
	machine *sidecarMachine
}

func (s watchedStream) SendMsg(m any) error {
	if message, ok := m.(*controllerpb.ControlMessage); ok && message.GetRouteListRequest() != nil {
		s.machine.routeLists.Add(1)
	}
	return s.ServerStream.SendMsg(m)
}

// RouteLists counts those that a node with a sidecar has been asked for, by a replica or by the sidecar itself.
func (w *World) RouteLists(node *simulator.Node) int {
	return int(w.sidecars[node.ID()].routeLists.Load())
}

// over returns a dialer whose connections the world can cut.
func (p *sidecarProcess) over(dial dialer) dialer {
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		u := &uplink{Conn: conn, closed: make(chan struct{})}
		u.close = sync.OnceFunc(func() { close(u.closed) })
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.dead {
			_ = conn.Close()
			return nil, errRefused
		}
		p.uplinks = append(p.uplinks, u)
		return u, nil
	}
}

// cut ends the connections to the control plane, or makes them silent.
func (p *sidecarProcess) cut(silently bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, u := range p.uplinks {
		if silently {
			u.silent.Store(true)
		} else {
			_ = u.Close()
		}
	}
	p.uplinks = nil
}

func (w *World) sidecarOf(node *simulator.Node) *sidecarProcess {
	if m := w.sidecars[node.ID()]; m != nil {
		return m.process.Load()
	}
	return nil
}

// HasSidecar reports whether a node was added WithSidecar.
func (w *World) HasSidecar(node *simulator.Node) bool { return w.sidecars[node.ID()] != nil }

// SidecarStatus is that of a node's sidecar, which must run.
func (w *World) SidecarStatus(node *simulator.Node) sidecar.Status { return w.sidecarOf(node).Status() }

// SidecarStream kills a node, and opens a stream to its sidecar on which a test speaks in its place.
func (w *World) SidecarStream(node *simulator.Node) controllerpb.ControllerService_OpenControlChannelClient {
	w.t.Helper()
	node.Kill()
	connection, err := grpc.NewClient("passthrough:///"+sidecarAddress, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(w.sidecars[node.ID()].accept))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = connection.Close() })
	stream, err := controllerpb.NewControllerServiceClient(connection).OpenControlChannel(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return stream
}

// KillSidecar ends a node's sidecar, if one runs, as SIGKILL does.
func (w *World) KillSidecar(node *simulator.Node) {
	p := w.sidecarOf(node)
	if p == nil {
		return
	}
	w.sidecars[node.ID()].process.Store(nil)
	p.mu.Lock()
	p.dead = true
	p.mu.Unlock()
	p.cut(false)
	_ = p.listener.Close() // Unlike the end of its context, this leaves the sidecar no last word.
	<-p.stopped
	p.stop()
}

// StopSidecar ends a node's sidecar, which must run, as SIGTERM does.
func (w *World) StopSidecar(node *simulator.Node) {
	p := w.sidecarOf(node)
	p.stop()
	<-p.stopped
	w.sidecars[node.ID()].process.Store(nil)
}

// StepAside does what the unit of a node does before it stops the node. The sidecar must run.
func (w *World) StepAside(node *simulator.Node) (outcome string, err error) {
	return w.sidecarOf(node).StepAside(w.t.Context())
}

// ShutDown stops a node and its sidecar as systemd does, and then takes the machine's power.
func (w *World) ShutDown(node *simulator.Node) {
	if w.sidecarOf(node) == nil {
		node.Kill()
	} else {
		_, _ = w.StepAside(node) // The unit ignores the outcome too.
		node.Kill()
		w.StopSidecar(node)
	}
	node.PowerOff()
}

// ExpectEnd calls the hook of a node's pod, if its sidecar runs.
func (w *World) ExpectEnd(node *simulator.Node) {
	if p := w.sidecarOf(node); p != nil {
		p.ExpectNodeEnd()
	}
}

// EndPod stops a node and its sidecar as Kubernetes does with a pod of the chart for sites.
func (w *World) EndPod(node *simulator.Node) {
	w.ExpectEnd(node)
	node.Kill()
	synctest.Wait() // The kubelet stops the sidecar when the node's process has ended.
	w.StopSidecar(node)
}

// CloseStream cuts the stream on which the control plane serves a node: its sidecar's, if it has one.
func (w *World) CloseStream(node *simulator.Node) {
	if p := w.sidecarOf(node); p != nil {
		p.cut(false)
	} else {
		node.CloseStream()
	}
}

// LoseEndOfStream ends the connection of a node's sidecar, and the replica is not told: its session stays half open.
func (w *World) LoseEndOfStream(node *simulator.Node) {
	p := w.sidecarOf(node)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, u := range p.uplinks {
		u.silent.Store(true)
		u.close()
		_ = u.SetReadDeadline(time.Now()) // It ends the read that is under way.
	}
	p.uplinks = nil
}

// IsolateSilently is Isolate for a node with a sidecar, where neither end is told.
func (w *World) IsolateSilently(node *simulator.Node) {
	w.isolated.Store(node.ID(), true)
	w.sidecarOf(node).cut(true)
}

// PowerOff takes the power from a node's machine, and so from its sidecar.
func (w *World) PowerOff(node *simulator.Node) {
	if p := w.sidecarOf(node); p != nil {
		p.cut(true)
	}
	node.PowerOff()
	w.KillSidecar(node)
}

// Hang freezes a hub's node beside its running sidecar, or lets it go on. The node takes no command and no
// link, and its sidecar says so. Unlike a real one, it still passes messages on.
func (w *World) Hang(node *simulator.Node, on bool) {
	node.Stall(on)
	node.RefuseConnections(on)
	w.sidecars[node.ID()].hung.Store(on)
}

// RouteWait returns the stage of a node's sidecar. It needs Options.RouteWaits.
func (w *World) RouteWait(node *simulator.Node) *routewait.Delayer { return w.sidecarOf(node).waits }

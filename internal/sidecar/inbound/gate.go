package inbound

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/slim-cp/slim-cp/internal/linkkey"
	"github.com/slim-cp/slim-cp/internal/sidecar/guard"
	"github.com/slim-cp/slim-cp/internal/sidecar/pacing"
	"github.com/slim-cp/slim-cp/internal/sidecar/routewait"
	"github.com/slim-cp/slim-cp/internal/sidecar/traffic"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	handshakeTimeout = 10 * time.Second
	// A refused connection is read for a moment. To close it with unread bytes would reset it, and then
	// the leader's test dial, which has no certificate, could take the port for dead (protocol C7).
	lingerTimeout, lingerBytes = time.Second, 64 << 10
	// maxGroupConnections keeps a neighbour from using up the sidecar's files. A link needs one.
	maxGroupConnections = 64
	acceptPause         = 100 * time.Millisecond
)

var (
	errUnknownKey = errors.New("the key is not that of a neighbour")
	errNodeHangs  = errors.New("the node does not answer")
	errTooMany    = errors.New("the group has too many connections")
)

// Options are what a Gate needs.
type Options struct {
	// Listen opens the port for links, and DialNode connects to the node's listener behind it.
	Listen   func() (net.Listener, error)
	DialNode func() (net.Conn, error)
	// RouteWait delays first messages. It may be nil.
	RouteWait *routewait.Stage
	Logger    hclog.Logger
}

// Gate accepts links in the node's place. Its connections outlast its listener. Create it with New.
type Gate struct {
	options    Options
	handshakes handshakes
	pulse      pulse
	meter      *traffic.Meter
	guard      *guard.Guard
	// panics keeps a neighbour whose bytes meet a bug from filling the log.
	panics rate.Sometimes

	unknownKeys, failedHandshakes atomic.Uint64

	mu          sync.Mutex
	listener    net.Listener // It is nil while the gate is shut.
	certificate tls.Certificate
	groupOfKey  map[string]string
	connections map[net.Conn]Peer
}

// Peer is who has opened a connection.
type Peer struct{ Group, Key string }

// New returns a gate that is shut.
func New(options Options) *Gate {
	return &Gate{
		options: options, meter: traffic.NewMeter(options.Logger), panics: rate.Sometimes{Interval: time.Minute},
		pulse: pulse{dial: options.DialNode}, guard: guard.New(options.Logger), connections: map[net.Conn]Peer{},
	}
}

// Open admits these keys from now on. A connection whose key is no longer among them stays.
func (g *Gate) Open(certificate tls.Certificate, groupOfKey map[string]string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.certificate, g.groupOfKey = certificate, groupOfKey
	if g.listener != nil {
		return nil
	}
	listener, err := g.options.Listen()
	if err != nil {
		return err
	}
	g.listener = listener
	g.options.Logger.Info("accepting links", "listen", listener.Addr())
	go g.accept(listener)
	return nil
}

// SetGuard takes the terms by which tenants are judged, or nil. They outlast Shut, as connections do.
func (g *Gate) SetGuard(terms *slimcppb.GuardTerms) { g.guard.SetTerms(terms) }

// Shut closes the port, so that test dials and load balancers do not take it for healthy.
func (g *Gate) Shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.listener != nil {
		_ = g.listener.Close() // Nothing is lost if this fails.
	}
	g.listener, g.groupOfKey = nil, nil
	g.handshakes.endAll()
}

// Disconnect closes the connections of some peers.
func (g *Gate) Disconnect(reason string, concerns func(Peer) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for conn, from := range g.connections {
		if concerns(from) {
			g.options.Logger.Info("closing the connection of a group", "group", from.Group, "reason", reason)
			_ = conn.Close()
			delete(g.connections, conn)
		}
	}
}

func (g *Gate) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			g.handshakes.begin(conn)
			go g.contain(func() { g.serve(conn) })
		case errors.Is(err, net.ErrClosed):
			return
		default:
			time.Sleep(acceptPause) // The process may be out of files for a moment.
		}
	}
}

// contain runs a goroutine of one connection. A panic would otherwise end all links of the hub. The
// goroutine's deferred calls end its connection.
func (g *Gate) contain(run func()) {
	defer func() {
		if cause := recover(); cause != nil {
			g.panics.Do(func() {
				g.options.Logger.Error("a connection has ended by a panic: report this as a bug of slim-cp", "panic", cause, "stack", string(debug.Stack()))
			})
		}
	}()
	run()
}

func (g *Gate) serve(conn net.Conn) {
	defer conn.Close()
	secured, group, err := g.handshake(conn)
	if err != nil {
		return
	}
	defer g.forget(conn)
	node, err := g.options.DialNode()
	if err != nil {
		g.options.Logger.Warn("cannot pass a link on to the node", "group", group, "error", err)
		return
	}
	defer node.Close()
	g.options.Logger.Debug("accepted a connection", "group", group, "remote", conn.RemoteAddr())
	pacing.LimitUnsent(conn)
	line, end := g.meter.Follow(secured, conn, group)
	defer end()
	if stage := g.options.RouteWait; stage != nil {
		line, node = stage.Wrap(line, node, g.contain)
	}
	guarded := g.guard.Protect(node, group, conn)
	defer guarded.Close()
	pacing.Join(line, guarded, g.contain) // Either side's end is the link's end, and the nodes report it.
}

// handshake admits a neighbour. Anybody else only raises a counter, since strangers must not fill the log.
func (g *Gate) handshake(conn net.Conn) (_ net.Conn, group string, err error) {
	defer g.handshakes.end(conn)
	if g.pulse.isLost() { // Witnesses and test dials would take the handshake for the node's.
		return nil, "", errNodeHangs
	}
	under := &socket{Conn: withoutProxyHeader(conn)}
	secured := tls.Server(under, g.security())
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout)) // It fails only if the handshake will.
	if err = secured.Handshake(); err == nil {
		group, err = g.admit(conn, secured.ConnectionState())
	}
	switch {
	case err == nil:
		_ = conn.SetDeadline(time.Time{})
		return batch(secured, under), group, nil
	case errors.Is(err, errUnknownKey):
		g.unknownKeys.Add(1)
	default:
		g.failedHandshakes.Add(1)
	}
	_ = conn.SetDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.CopyN(io.Discard, conn, lingerBytes)
	return nil, "", err
}

func (g *Gate) security() *tls.Config {
	g.mu.Lock()
	defer g.mu.Unlock()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		Certificates: []tls.Certificate{g.certificate}, ClientAuth: tls.RequireAnyClientCert,
		SessionTicketsDisabled: true, // Each connection must prove its key.
		// This check gives a stranger its alert. It runs before the client has proved that the key is its own.
		VerifyConnection: func(state tls.ConnectionState) error {
			g.mu.Lock()
			defer g.mu.Unlock()
			_, err := g.groupOf(state)
			return err
		},
	}
}

// groupOf needs g.mu.
func (g *Gate) groupOf(state tls.ConnectionState) (string, error) {
	if len(state.PeerCertificates) > 0 {
		key := linkkey.PublicOf(state.PeerCertificates[0])
		if group, ok := g.groupOfKey[string(key)]; ok && key != nil {
			return group, nil
		}
	}
	return "", errUnknownKey
}

// admit looks the key up again, or a group that was evicted during its handshake would stay connected.
func (g *Gate) admit(conn net.Conn, state tls.ConnectionState) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	group, err := g.groupOf(state)
	if err != nil {
		return "", err
	}
	open := 0
	for _, other := range g.connections {
		if other.Group == group {
			open++
		}
	}
	if open >= maxGroupConnections {
		return "", errTooMany
	}
	g.connections[conn] = Peer{group, string(linkkey.PublicOf(state.PeerCertificates[0]))}
	return group, nil
}

func (g *Gate) forget(conn net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.connections, conn)
}

// Status is where the port for links stands.
type Status struct {
	Listening   bool
	Connections int
	// These count refused connections since the start. FailedHandshakes has all but those with an
	// unknown key: scans, health checks, and the leader's test dials.
	UnknownKeys, FailedHandshakes uint64
}

// Status waits for no connection.
func (g *Gate) Status() Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	return Status{
		Listening: g.listener != nil, Connections: len(g.connections),
		UnknownKeys: g.unknownKeys.Load(), FailedHandshakes: g.failedHandshakes.Load(),
	}
}

// Traffic returns what passes the connections, and what the guard refuses.
func (g *Gate) Traffic() *slimcppb.TrafficReport {
	report := g.meter.Report()
	report.Refusals = g.guard.Refusals()
	return report
}

// Transit returns what passes the connections between other groups.
func (g *Gate) Transit(own traffic.Services) map[string]traffic.Transit { return g.meter.Transit(own) }

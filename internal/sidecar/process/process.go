package process

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/internal/sidecar"
	"github.com/slim-cp/slim-cp/internal/sidecar/links"
	"github.com/slim-cp/slim-cp/internal/sidecar/outbound"
	"github.com/slim-cp/slim-cp/internal/systemd"
	"github.com/slim-cp/slim-cp/metrics"
)

// maxAdminConnections is plenty for a kubelet and some Prometheus servers.
const maxAdminConnections = 32

// subsystem begins the names of the sidecar's metrics.
const subsystem = "sidecar"

// Options are what a process needs.
type Options struct {
	sidecar.Options
	// Listen is where the node connects, and Admin where probes and metrics are served, if anywhere.
	Listen, Admin string
	// Dir holds the certificates of node and sidecar.
	Dir string
	// LinkSettings say whether the node's links have mTLS, by a key that follows from Secret.
	LinkSettings links.Settings
	Secret       func(context.Context) (string, error)
	// Tunnel says that the node has the sidecar as the proxy of its links.
	Tunnel bool
	// Background runs once the ports are taken, so that a sidecar started twice uses up no refresh token.
	Background func(context.Context)
}

// Run serves until the context ends.
func Run(ctx context.Context, options Options) error {
	listener, err := net.Listen("tcp", options.Listen)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer listener.Close()
	security, err := loadOrMake(ctx, options.Dir, listener.Addr().(*net.TCPAddr).IP)
	if err != nil {
		return fmt.Errorf("dir: %w", err)
	}
	if options.LinkSettings.MTLS {
		if options.Links, err = newTrust(options); err != nil {
			return err
		}
	}
	options.Dials = outbound.New(outbound.Options{Tunnel: options.Tunnel, Listen: listener.Addr().String(), Logger: options.Logger})
	defer options.Dials.Close()
	options.Reach = func(ctx context.Context, endpoint string) error { return aboutHub(options.Dials.Probe(ctx, endpoint)) }
	s := sidecar.New(options.Options)
	if options.Admin != "" {
		probes, err := net.Listen("tcp", options.Admin)
		if err != nil {
			return fmt.Errorf("admin: %w", err)
		}
		defer serveAdmin(probes, s, options).Close()
	}
	defer serveAside(s, options)()
	options.Logger.Info("waiting for the node", "listen", listener.Addr(), "dir", options.Dir, "version", options.Version)
	if err := systemd.Notify("READY=1"); err != nil {
		options.Logger.Warn("cannot notify systemd", "error", err)
	}
	var background sync.WaitGroup
	defer background.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	background.Go(func() { options.Background(ctx) })
	return s.Serve(ctx, listener, grpc.Creds(&watchedTLS{TransportCredentials: credentials.NewTLS(security), options: options}))
}

// watchedTLS logs failed handshakes, since the node itself reports only a broken pipe. It leaves a
// request for a tunnel to package outbound.
type watchedTLS struct {
	credentials.TransportCredentials
	options  Options
	loggedAt atomic.Int64 // The node tries several times a second.
}

func (w *watchedTLS) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if conn = w.options.Dials.Divert(conn); conn == nil {
		return nil, nil, credentials.ErrConnDispatched
	}
	secured, info, err := w.TransportCredentials.ServerHandshake(conn)
	if now := time.Now().Unix() / 10; err != nil && w.loggedAt.Swap(now) != now {
		w.options.Logger.Warn("refused a connection: the node's file needs https://, ca.pem as its ca_source, and node.pem and node.key as its source",
			"dir", w.options.Dir, "error", err)
	}
	return secured, info, err
}

// serveAdmin serves probes that never depend on the cluster or the node. Kubernetes would take an
// unready pod away from its peers, and it starts the node only when the sidecar has started.
func serveAdmin(listener net.Listener, s *sidecar.Sidecar, options Options) *admin.Server {
	registry := metrics.NewRegistry(options.Version)
	registry.MustRegister(
		metrics.Gauge(subsystem, "node_connected", "1 if the node has a stream to the sidecar.", nil, func() int { return metrics.Flag(s.Status().NodeConnected) }),
		metrics.Gauge(subsystem, "attached", "1 if a replica serves the node.", nil, func() int { return metrics.Flag(s.Status().Attached) }),
		metrics.Gauge(subsystem, "alone_seconds", "For how long no replica has served the node.", nil, func() float64 { return s.Status().Alone.Seconds() }),
		metrics.Gauge(subsystem, "hold_seconds", "How long the sidecar may be cut off; 0 if there is no limit.", nil, func() float64 { return s.Status().Hold.Seconds() }),
		metrics.Counter(subsystem, "attachments_total", "Streams on which a replica has served the node.", nil, func() uint64 { return s.Status().Attachments }),
		metrics.Counter(subsystem, "failures_total", "Streams to replicas that have failed or ended.", nil, func() uint64 { return s.Status().Failures }),
		metrics.Counter(subsystem, "releases_total", "Times that the sidecar has taken the node's links away.", nil, func() uint64 { return s.Status().Releases }),
	)
	if options.LinkSettings.Listen != "" {
		registry.MustRegister(linkMetrics(options.Links.Status)...)
	}
	listening := func() []admin.Check { return []admin.Check{{Name: "listening"}} }
	return admin.Serve(listener, admin.Options{
		Live: listening, Ready: listening, Metrics: registry, Logger: options.Logger, Limit: maxAdminConnections,
		Console: http.NotFoundHandler(), ConsoleAPI: http.NotFoundHandler(),
		TLS: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, errors.ErrUnsupported },
		Authorize: func(_ *http.Request, _ net.Addr, resource admin.Resource) *admin.Refusal {
			if resource == admin.Metrics {
				return nil
			}
			return &admin.Refusal{Status: http.StatusNotFound, Text: "a sidecar serves /livez, /readyz and /metrics"}
		},
	})
}

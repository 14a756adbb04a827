package process

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/internal/sidecar"
	"github.com/slim-cp/slim-cp/internal/sidecar/links"
	"github.com/slim-cp/slim-cp/internal/sidecar/outbound"
	"github.com/slim-cp/slim-cp/internal/sidecar/routewait"
	"github.com/slim-cp/slim-cp/internal/systemd"
)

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
	// AsideAtEnding has a hub step aside before the hook of its pod returns.
	AsideAtEnding bool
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
	pod := podOf(options.Dir)
	security, err := loadOrMake(ctx, options.Dir, listener.Addr().(*net.TCPAddr).IP)
	if err != nil {
		return fmt.Errorf("dir: %w", err)
	}
	if options.LinkSettings.Waits() {
		options.RouteWait = routewait.New()
	}
	if options.LinkSettings.MTLS {
		if options.Links, err = newTrust(options); err != nil {
			return err
		}
	}
	if options.Links != nil && options.LinkSettings.Listen != "" {
		options.Traffic, options.Transit, options.IsWell = options.Links.Traffic, options.Links.Transit, options.Links.IsWell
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
		defer serveAdmin(probes, s, pod, options).Close()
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

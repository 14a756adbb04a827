package simfleet

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/sidecar/ping"
)

// bufferSize is the buffer of a sidecar's in-memory connection, in bytes. It is small, since one
// process runs hundreds of sidecars.
const bufferSize = 16 << 10

// Cluster has the address and the TLS settings with which the sidecars connect to the control plane.
type Cluster struct {
	Address string
	TLS     *tls.Config
	// Version is the program version that the sidecars report.
	Version string
}

func (c Cluster) connect(_ context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+c.Address, append(options, grpc.WithTransportCredentials(credentials.NewTLS(c.TLS)), grpc.WithNoProxy())...)
}

// memorySidecar is a sidecar that listens in memory, so it needs no port and no certificates.
type memorySidecar struct {
	*sidecar.Sidecar
	listener *bufconn.Listener
	stop     func()
}

func startMemorySidecar(cluster Cluster, pings ping.Opener) *memorySidecar {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	c := &memorySidecar{
		Sidecar:  sidecar.New(sidecar.Options{Connect: cluster.connect, OpenPing: pings, Version: cluster.Version, Logger: hclog.NewNullLogger()}),
		listener: bufconn.Listen(bufferSize),
		stop:     func() { cancel(); <-stopped }, // This wait is bounded: Serve has a timeout for its shutdown.
	}
	go func() {
		defer close(stopped)
		_ = c.Serve(ctx, c.listener, grpc.Creds(insecure.NewCredentials())) // A listener in memory does not fail.
	}()
	return c
}

func (c *memorySidecar) dial(ctx context.Context, _ string) (net.Conn, error) {
	return c.listener.DialContext(ctx)
}

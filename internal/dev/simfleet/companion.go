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

	"github.com/slim-cp/slim-cp/internal/sidecar"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping"
)

// bufferSize keeps hundreds of sidecars in one process small, in bytes.
const bufferSize = 16 << 10

// Cluster says where sidecars connect.
type Cluster struct {
	Address string
	TLS     *tls.Config
	// Version is the one that the sidecars report.
	Version string
}

func (c Cluster) connect(_ context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+c.Address, append(options, grpc.WithTransportCredentials(credentials.NewTLS(c.TLS)), grpc.WithNoProxy())...)
}

// companion is a sidecar that listens in memory, so it needs no port and no certificates.
type companion struct {
	*sidecar.Sidecar
	listener *bufconn.Listener
	stop     func()
}

func startCompanion(cluster Cluster, pings ping.Opener) *companion {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	c := &companion{
		Sidecar:  sidecar.New(sidecar.Options{Connect: cluster.connect, OpenPing: pings, Version: cluster.Version, Logger: hclog.NewNullLogger()}),
		listener: bufconn.Listen(bufferSize),
		stop:     func() { cancel(); <-stopped }, // Serve bounds its own end.
	}
	go func() {
		defer close(stopped)
		_ = c.Serve(ctx, c.listener, grpc.Creds(insecure.NewCredentials())) // A listener in memory does not fail.
	}()
	return c
}

func (c *companion) dial(ctx context.Context, _ string) (net.Conn, error) {
	return c.listener.DialContext(ctx)
}

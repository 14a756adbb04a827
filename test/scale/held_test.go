//go:build e2e

package scale_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// adjust fits a node to the scenario. Unless that asks for more, only the metered site has processes of
// the measured binaries as its sidecars, since hundreds of them would take the replicas' processors.
func (r *run) adjust(binaries process.Binaries, node *simulator.NodeOptions) {
	if r.realistic && node.Group != hubGroup {
		node.ExternalEndpoint = ""
	}
	switch {
	case r.sidecarProcesses, r.sidecars && node.Group == meteredGroup:
		r.holdByProcess(binaries, node)
	case r.sidecars:
		r.holdInProcess(node)
	}
}

func (r *run) holdByProcess(binaries process.Binaries, node *simulator.NodeOptions) {
	var endpoints []string
	for _, member := range r.members {
		endpoints = append(endpoints, "http://"+r.proxies[member].Addr().String())
	}
	first := len(r.metered) % len(endpoints) // So the sites are spread, even if sidecars keep to the order.
	endpoints = slices.Concat(endpoints[first:], endpoints[:first])
	s := startSidecar(r, binaries, fmt.Sprintf("controller: {endpoint: %q}", strings.Join(endpoints, ",")))
	r.metered = append(r.metered, s)
	s.attach(r, node)
}

// holdInProcess gives a node a sidecar of this version. The sidecars' attempts go to the replicas in turn.
func (r *run) holdInProcess(node *simulator.NodeOptions) {
	listener, plain := bufconn.Listen(64<<10), insecure.NewCredentials()
	s := sidecar.New(sidecar.Options{
		Logger: hclog.NewNullLogger(),
		Connect: func(_ context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
			member := r.members[int(r.attempts.Add(1))%r.replicas]
			return grpc.NewClient(member.Southbound, append(options, grpc.WithTransportCredentials(plain))...)
		},
	})
	ended := make(chan error)
	go func() { ended <- s.Serve(r.Context(), listener, grpc.Creds(plain)) }()
	r.Cleanup(func() {
		if err := <-ended; err != nil {
			r.Error(err)
		}
	})
	node.Dialer = func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
}

package workloadapi

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/proto/spiffe/workload"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"google.golang.org/grpc"
)

// Agent serves the Workload API until the test ends.
type Agent struct {
	workload.UnimplementedSpiffeWorkloadAPIServer
	server *grpc.Server

	mu      sync.Mutex
	svid    SVID
	domains []*Domain
	changed chan struct{} // closed and replaced when something of this changes
}

// Start serves a process that has an SVID of the first trust domain, and knows the others.
func Start(tb testing.TB, socket string, svid SVID, domains ...*Domain) *Agent {
	tb.Helper()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		tb.Fatal(err)
	}
	a := &Agent{server: grpc.NewServer(), svid: svid, domains: domains, changed: make(chan struct{})}
	workload.RegisterSpiffeWorkloadAPIServer(a.server, a)
	var serving sync.WaitGroup
	serving.Go(func() { _ = a.server.Serve(listener) })
	tb.Cleanup(func() {
		a.Stop()
		serving.Wait()
	})
	return a
}

// Stop ends the agent.
func (a *Agent) Stop() { a.server.Stop() }

// Push tells the process of a new SVID and other trust domains.
func (a *Agent) Push(svid SVID, domains ...*Domain) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.svid, a.domains = svid, domains
	close(a.changed)
	a.changed = make(chan struct{})
}

func (a *Agent) now() (SVID, []*Domain, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.svid, a.domains, a.changed
}

// FetchX509SVID implements workload.SpiffeWorkloadAPIServer.
func (a *Agent) FetchX509SVID(_ *workload.X509SVIDRequest, stream grpc.ServerStreamingServer[workload.X509SVIDResponse]) error {
	for {
		svid, domains, changed := a.now()
		answer := &workload.X509SVIDResponse{FederatedBundles: map[string][]byte{}, Svids: []*workload.X509SVID{{
			SpiffeId: svid.ID, X509Svid: svid.certificate, X509SvidKey: svid.key, Bundle: domains[0].authority.Raw,
		}}}
		for _, domain := range domains[1:] {
			answer.FederatedBundles[domain.id("").String()] = domain.authority.Raw
		}
		if err := stream.Send(answer); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return nil
		}
	}
}

// FetchJWTBundles implements workload.SpiffeWorkloadAPIServer.
func (a *Agent) FetchJWTBundles(_ *workload.JWTBundlesRequest, stream grpc.ServerStreamingServer[workload.JWTBundlesResponse]) error {
	for {
		_, domains, changed := a.now()
		answer := &workload.JWTBundlesResponse{Bundles: map[string][]byte{}}
		for _, domain := range domains {
			answer.Bundles[domain.id("").String()] = domain.keys()
		}
		if err := stream.Send(answer); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return nil
		}
	}
}

// FetchJWTSVID implements workload.SpiffeWorkloadAPIServer.
func (a *Agent) FetchJWTSVID(_ context.Context, request *workload.JWTSVIDRequest) (*workload.JWTSVIDResponse, error) {
	svid, domains, _ := a.now()
	token := domains[0].Token(spiffeid.RequireFromString(svid.ID).Path(), time.Hour, request.GetAudience()...)
	return &workload.JWTSVIDResponse{Svids: []*workload.JWTSVID{{SpiffeId: svid.ID, Svid: token}}}, nil
}

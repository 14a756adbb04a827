package northbound

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// Calls that need no login do not count against those of operators.
func TestLimitsOfCalls(t *testing.T) {
	for limit, limits := range map[string]Limits{limitCalls: {Calls: 1}, limitHostCalls: {CallsPerHost: 1}} {
		t.Run(limit, func(t *testing.T) {
			options := newFleet(t).options()
			options.Limits = limits
			service := NewService(options)
			server := NewServer(service, NewHealth(), NewLiveAccess(Access{Login: func(ctx context.Context) (caller.Caller, error) {
				if lastHeaderValue(ctx, "authorization") == "wrong" {
					return caller.Caller{}, status.Error(codes.Unauthenticated, "wrong")
				}
				return caller.Caller{Name: "alice", AuthMethod: caller.Basic}, nil
			}}))
			port, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = server.Serve(budget.NewConnections(8, 0).Listen(port)) }()
			defer server.Stop()
			connection, err := grpc.NewClient(port.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
			if err != nil {
				t.Fatal(err)
			}
			defer connection.Close()
			ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
			defer cancel()

			watch, err := healthpb.NewHealthClient(connection).Watch(ctx, &healthpb.HealthCheckRequest{})
			if err == nil {
				_, err = watch.Recv()
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := call(t, connection, healthpb.Health_Check_FullMethodName, false); status.Code(err) != codes.ResourceExhausted {
				t.Errorf("a second call of a stranger: %v", err)
			}
			const method = slimcppb.ClusterService_ListChanges_FullMethodName
			if err := call(t, connection, method, false); err != nil {
				t.Errorf("the first call of an operator: %v", err)
			}

			// Of two calls that never send their requests, one is refused.
			ended := make(chan error, 2)
			for range cap(ended) {
				go func() {
					stream, err := connection.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, method)
					if err == nil {
						err = stream.RecvMsg(&slimcppb.ListChangesResponse{})
					}
					ended <- err
				}()
			}
			if err := <-ended; !strings.Contains(fmt.Sprint(err), "(limits."+limit+")") {
				t.Errorf("a second call of an operator: %v", err)
			}
			if got := scrape.Collect(t, service.overLimitCounter).Series[fmt.Sprintf("slimcp_northbound_limited_total{limit=%q}", limit)]; got != 2 {
				t.Errorf("counted %v", got)
			}
			_, err = slimcppb.NewClusterServiceClient(connection).ListChanges(metadata.AppendToOutgoingContext(ctx, "authorization", "wrong"), nil)
			if limit == limitCalls && status.Code(err) != codes.Unauthenticated {
				t.Errorf("a call counts for all before its login: %v", err)
			}
		})
	}
}

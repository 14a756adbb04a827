package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// behindProxy starts a server whose listeners expect the PROXY protocol.
func behindProxy(t *testing.T, yaml string) *Server {
	t.Helper()
	for _, side := range []string{"northbound", "southbound"} {
		yaml += fmt.Sprintf("\n%s: {endpoint: \"127.0.0.1:%d\", tls: {insecure: true}, proxies: [127.0.0.1], proxy_protocol: true}", side, process.FreePort(t))
	}
	return serving(t, lone(t, yaml))
}

// serving runs a server until the test ends.
func serving(t *testing.T, options Options) *Server {
	t.Helper()
	s := New(options)
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		_ = s.Kill(ctx)
	})
	until(t, "nodes are let in", s.Serving)
	return s
}

var until = observer.Wait.UntilTrue

// dialFor connects as a proxy does for a client.
func dialFor(t *testing.T, client string, to []*grpcServer) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+to[0].listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
			conn, err := net.DialTimeout("tcp", address, time.Minute)
			if err == nil {
				_, err = fmt.Fprintf(conn, "PROXY TCP4 %s 127.0.0.1 5 6\r\n", client)
			}
			return conn, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestLimitsOfCalls(t *testing.T) {
	s := behindProxy(t, "limits: {northbound_calls: 2, northbound_calls_per_host: 1}")
	watch := func(ctx context.Context, client string) error {
		stream, err := grpc_health_v1.NewHealthClient(dialFor(t, client, s.grpcServers.north)).Watch(ctx, &grpc_health_v1.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	ctx, hangUp := context.WithCancel(t.Context())
	for _, c := range []struct{ client, limit string }{
		{"192.0.2.1", ""}, {"192.0.2.1", "northbound_calls_per_host"}, {"192.0.2.2", ""}, {"192.0.2.3", "northbound_calls"},
	} {
		err := watch(ctx, c.client)
		counted := scrape.Collect(t, s.operatorService.Collectors()...).Series[fmt.Sprintf("slimcp_northbound_limited_total{limit=%q}", c.limit)]
		if (err == nil) != (c.limit == "") || err != nil && (status.Code(err) != codes.ResourceExhausted || counted != 1) {
			t.Errorf("%+v: %v, counted %v", c, err, counted)
		}
	}
	hangUp()
	until(t, "there is room again", func() bool { return watch(t.Context(), "192.0.2.3") == nil })
}

func TestLimitsOfNodesComeFromTheFile(t *testing.T) {
	s := behindProxy(t, "limits: {sessions_per_host: 1, sessions_per_replica: 2, "+
		"groups: 10, links: 11, sessions_per_group: 12, sessions_per_node: 13, names_per_node: 14, names_per_group: 15}")
	for i, limit := range []fsm.Limit{"groups", "links", "sessions_per_group", "sessions_per_node", "names_per_node", "names_per_group"} {
		if got := s.store.View().Max(limit); got != 10+i {
			t.Errorf("%s is %d", limit, got)
		}
	}
	ctx, hangUp := context.WithCancel(t.Context())
	open := func(client string) {
		if _, err := controllerpb.NewControllerServiceClient(dialFor(t, client, s.grpcServers.south)).OpenControlChannel(ctx); err != nil {
			t.Fatal(err)
		}
	}
	open("192.0.2.1")
	open("192.0.2.1")
	until(t, "the second stream of a host waits", func() bool {
		return scrape.Collect(t, s.nodeService.Collectors()...).Series[`slimcp_southbound_limited_total{limit="sessions_per_host"}`] == 1
	})
	open("192.0.2.2")
	until(t, "the listeners pause", func() bool { return !s.Serving() })
	hangUp()
	until(t, "they resume", s.Serving)
}

// The listener is on loopback, but the clients of a proxy are not on this host.
func TestAuditFilesNameTheClientOfAProxy(t *testing.T) {
	changes, denials := filepath.Join(t.TempDir(), "changes"), filepath.Join(t.TempDir(), "denials")
	s := behindProxy(t, fmt.Sprintf("audit: {changes_file: %q, denials_file: %q}", changes, denials))
	conn, ctx := dialFor(t, "192.0.2.7", s.grpcServers.north), metadata.AppendToOutgoingContext(t.Context(), northbound.RequestIDKey, "request-1")
	if _, err := controlplanepb.NewControlPlaneServiceClient(conn).AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: "s"}); err != nil {
		t.Fatal(err)
	}
	if _, err := slimcppb.NewClusterServiceClient(conn).Init(ctx, &slimcppb.InitRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Fatal(err)
	}
	for file, want := range map[string]string{changes: "outcome=committed", denials: "requires the role admin"} {
		until(t, "one line in "+file, func() bool {
			content, _ := os.ReadFile(file)
			line := regexp.MustCompile(".*proof=replica.*\n").ReplaceAllString(string(content), "") // That one is about the file.
			return strings.Count(line, "\n") == 1 && strings.Contains(line, want) && strings.Contains(line, "192.0.2.7") && strings.Contains(line, "request-1")
		})
	}
	if err := New(lone(t, fmt.Sprintf("audit: {changes_file: %q}", changes+"/x"))).Start(t.Context()); err == nil || !strings.Contains(err.Error(), "audit.changes_file") {
		t.Errorf("a file that cannot be written: %v", err)
	}
}

package northbound

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// methods are all calls of the operator API.
func methods() map[string]bool {
	found := map[string]bool{} // true: it streams
	for _, service := range []grpc.ServiceDesc{controlplanepb.ControlPlaneService_ServiceDesc, slimcppb.ClusterService_ServiceDesc, slimcppb.MonitorService_ServiceDesc, slimcppb.FleetService_ServiceDesc, slimcppb.SidecarService_ServiceDesc, slimcppb.SidecarListService_ServiceDesc, slimcppb.TrafficService_ServiceDesc, slimcppb.RowService_ServiceDesc, slimcppb.AccessService_ServiceDesc, slimcppb.SiteService_ServiceDesc, slimcppb.ChangeService_ServiceDesc} {
		for _, method := range service.Methods {
			found["/"+service.ServiceName+"/"+method.MethodName] = false
		}
		for _, method := range service.Streams {
			found["/"+service.ServiceName+"/"+method.StreamName] = true
		}
	}
	return found
}

func TestEachCallNeedsARole(t *testing.T) {
	all := methods()
	for method := range all {
		if role := neededRoles[method]; role == caller.NoRole && method != slimcppb.AccessService_WhoAmI_FullMethodName {
			t.Errorf("%s needs no role", method)
		}
	}
	for method := range neededRoles {
		if _, ok := all[method]; !ok {
			t.Errorf("%s does not exist", method)
		}
	}
}

// Each role may make its calls and no other, whatever a request has in it.
func TestEachRoleMayMakeItsCallsOnly(t *testing.T) {
	for role := caller.NoRole; role <= caller.Admin; role++ {
		f := newFleet(t)
		access := Access{Login: func(context.Context) (caller.Caller, error) {
			return caller.Caller{Name: "alice", Names: []string{"alice"}, AuthMethod: caller.Basic}, nil
		}, Grants: caller.Grants{{Role: role, Names: []string{"alice"}}}}
		connection := connect(t, NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(access)))
		for method, streams := range methods() {
			err := call(t, connection, method, streams)
			if denied := status.Code(err) == codes.PermissionDenied; denied != (role < neededRoles[method]) {
				t.Errorf("%s calls %s: %v", role, method, err)
			}
			if role < neededRoles[method] && !strings.Contains(status.Convert(err).Message(), "the role "+neededRoles[method].String()) {
				t.Errorf("%s calls %s: %v", role, method, err)
			}
		}
	}
}

// call makes a call with an empty request, and returns its error.
func call(t *testing.T, connection *grpc.ClientConn, method string, streams bool) error {
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	defer cancel()
	if !streams {
		return connection.Invoke(ctx, method, &slimcppb.ClusterStatusRequest{}, &slimcppb.ClusterStatusRequest{})
	}
	stream, err := connection.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	_ = stream.SendMsg(&slimcppb.ClusterStatusRequest{}) // after a refusal there is nobody
	_ = stream.CloseSend()
	return stream.RecvMsg(&slimcppb.ClusterStatusRequest{})
}

func TestWhoIsAdminWithoutAuthentication(t *testing.T) {
	for _, c := range []struct {
		name, network, address string
		access                 Access
		admin                  bool
	}{
		{"another host", "tcp", "127.0.0.1:0", Access{}, false},
		{"this host on a loopback listener", "tcp", "127.0.0.1:0", Access{Loopback: true}, true},
		{"this host by IPv6", "tcp", "[::1]:0", Access{Loopback: true}, true},
		{"a Unix socket", "unix", filepath.Join(t.TempDir(), "s"), Access{}, true},
		{"everybody", "tcp", "127.0.0.1:0", Access{AnonymousAdmin: true}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFleet(t)
			port, err := net.Listen(c.network, c.address)
			if err != nil {
				t.Fatal(err)
			}
			server := NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(c.access))
			done := make(chan error, 1)
			go func() { done <- server.Serve(port) }()
			target := port.Addr().String()
			if c.network == "unix" {
				target = "unix://" + target
			}
			connection, err := grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
			if err != nil {
				t.Fatal(err)
			}
			// A caller cannot say himself who he is.
			ctx := metadata.AppendToOutgoingContext(t.Context(), caller.HeaderKey, "1 admin basic local root 10.0.0.1%3A1")
			_, err = slimcppb.NewClusterServiceClient(connection).Leave(ctx, &slimcppb.LeaveRequest{})
			if denied := status.Code(err) == codes.PermissionDenied; denied == c.admin {
				t.Errorf("leave: %v", err)
			}
			if _, err := controlplanepb.NewControlPlaneServiceClient(connection).AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: "s"}); err != nil {
				t.Errorf("a call of the role operator: %v", err)
			}
			_ = connection.Close()
			server.Stop()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

// What a replica says of a caller counts if only members can say it.
func TestLeaderDecidesByTheForwardedRole(t *testing.T) {
	const admin, reader = "1 admin basic remote root 10.0.0.1%3A1", "1 reader basic remote joe 10.0.0.1%3A1"
	for _, c := range []struct {
		name, header string
		trusted      bool
		want         codes.Code
	}{
		{"an admin", admin, true, codes.OK},
		{"an admin over a port that anybody may use", admin, false, codes.PermissionDenied},
		{"a reader", reader, true, codes.PermissionDenied},
		{"a replica itself", "", true, codes.OK},
		{"a replica itself, over a port that anybody may use", "", false, codes.PermissionDenied},
		{"nonsense", "1 admin", true, codes.PermissionDenied},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(t)
			p.leaderService.trustReplicas = c.trusted
			ctx := t.Context()
			if c.header != "" {
				ctx = metadata.AppendToOutgoingContext(ctx, caller.HeaderKey, c.header)
			}
			_, err := slimcppb.NewClusterServiceClient(p.follower.leader).PromoteReplica(ctx, &slimcppb.PromoteReplicaRequest{Replica: "x"})
			if status.Code(err) != c.want {
				t.Error(err)
			}
			if made := len(p.leader.changes) == 1; made != (c.want == codes.OK) {
				t.Errorf("changes: %q", p.leader.changes)
			}
		})
	}
}

// The caller is told that nothing was changed, and whom to ask.
func TestLeaderThatTrustsNoReplicaSaysSo(t *testing.T) {
	p := newPair(t)
	p.leaderService.trustReplicas = false
	_, err := p.PromoteReplica(t.Context(), &slimcppb.PromoteReplicaRequest{Replica: "x"})
	if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "send the command to "+leaderID) {
		t.Error(err)
	}
}

func TestCertificatesThatManyHaveMakeNoAdmin(t *testing.T) {
	ofOperator := caller.Caller{Name: "ops", Names: []string{"ops"}, AuthMethod: caller.Certificate}
	if role := (Access{}).roleOf(ofOperator); role != caller.Admin {
		t.Errorf("a certificate of the listener's own authority: %s", role)
	}
	if role := (Access{Workloads: true}).roleOf(ofOperator); role != caller.Operator {
		t.Errorf("one that every workload has: %s", role)
	}
}

// A call that is new, and in no table, is for nobody else than admins.
func TestUnknownCallsNeedTheHighestRole(t *testing.T) {
	for role, want := range map[caller.Role]codes.Code{caller.Operator: codes.PermissionDenied, caller.Admin: codes.OK} {
		g := authorizingRegistrar{service: NewService(newFleet(t).options()), callerOf: func(context.Context) (caller.Caller, error) {
			return caller.Caller{Role: role}, nil
		}}
		if err := g.intercept(t.Context(), "/slimcp.v1.ClusterService/New", nil, func(context.Context, requestReceiver) error { return nil }); status.Code(err) != want {
			t.Errorf("%s: %v", role, err)
		}
	}
}

// Whoever is denied leaves a line, which a name cannot forge.
func TestDenialsAreLogged(t *testing.T) {
	p := newPair(t)
	ctx := metadata.AppendToOutgoingContext(t.Context(), caller.HeaderKey, "1 reader basic remote joe%0Aroot 10.0.0.1%3A1")
	_, err := slimcppb.NewClusterServiceClient(p.follower.leader).PromoteReplica(ctx, &slimcppb.PromoteReplicaRequest{Replica: "x"})
	wantStatus(t, err, codes.PermissionDenied, "PromoteReplica requires the role admin, and \"joe\\nroot\" has the role reader: northbound.roles.admin has to name the caller")
	for _, want := range []string{"call denied", `identity="joe\nroot"`, "proof=basic", "address=10.0.0.1 ", "PromoteReplica"} {
		if !strings.Contains(p.leaderLog.String(), want) {
			t.Errorf("%q is missing in %q", want, &p.leaderLog)
		}
	}
	if lines := strings.Count(p.leaderLog.String(), "\n"); lines != 1 {
		t.Errorf("%d lines: %s", lines, &p.leaderLog)
	}
}

// The table of docs/security.md is the one that counts here.
func TestDocumentedRoles(t *testing.T) {
	page, err := os.ReadFile("../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]string{"WhoAmI": "none"} // The text below the table names it.
	for _, row := range regexp.MustCompile("(?m)^\\| `(reader|operator|admin)` \\|.*\\| (.*) \\|$").FindAllStringSubmatch(string(page), -1) {
		for name := range strings.SplitSeq(row[2], ", ") {
			documented[strings.Trim(name, "`")] = row[1]
		}
	}
	for method, role := range neededRoles {
		name := method[strings.LastIndexByte(method, '/')+1:]
		if documented[name] != role.String() {
			t.Errorf("%s needs %s, and is documented for %q", name, role, documented[name])
		}
	}
	if len(documented) != len(neededRoles) {
		t.Errorf("%d calls are documented, there are %d", len(documented), len(neededRoles))
	}
}

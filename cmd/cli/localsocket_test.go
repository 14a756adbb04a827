package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestCommandsTryTheLocalSocketOnlyIfNothingIsConfigured(t *testing.T) {
	isolate(t)
	local, named := &stub{}, &stub{}
	client.LocalSocket = strings.TrimPrefix(serveUnix(t, local), "unix://")
	if got := run(t, Options{}, "segment", "list"); got.Code != exit.Done || local.calls() != 1 {
		t.Fatalf("%d calls at the socket: %+v", local.calls(), got)
	}
	runLine(t, serve(t, named), "segment list", exit.Done)
	if local.calls() != 1 || named.calls() != 1 {
		t.Errorf("%d calls at the socket, and %d at the server that was named", local.calls(), named.calls())
	}
}

// announceDevCluster lets commands find a dev cluster with one replica.
func announceDevCluster(t *testing.T, server string) {
	t.Helper()
	_, listener, err := devsocket.Listen()
	must.Succeed(t, err)
	control := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(devsocket.Cluster{Replicas: []devsocket.Replica{{Name: "cp-1", Server: server}}})
	})}
	go func() { _ = control.Serve(listener) }()
	t.Cleanup(func() { _ = control.Close() })
}

// countChangesAtLocalSocket gives every call at the local socket an empty answer, and counts those that are no reads.
func countChangesAtLocalSocket(t *testing.T) *atomic.Int64 {
	t.Helper()
	changes, isRead := new(atomic.Int64), regexp.MustCompile(`^(List|Get|Preview|ClusterStatus|Convergence)`).MatchString
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		if service := slimcppb.ChangeService_ServiceDesc.ServiceName; path.Dir(method) == "/"+service {
			return status.Error(codes.Unimplemented, "unknown service "+service)
		}
		if !isRead(path.Base(method)) {
			changes.Add(1)
		}
		return stream.SendMsg(&emptypb.Empty{})
	}))
	listener := must.Value(net.Listen("unix", client.LocalSocket))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return changes
}

func TestTwoClustersAtHand(t *testing.T) {
	isolate(t)
	dev, changes := &stub{}, countChangesAtLocalSocket(t)
	devServer := serve(t, dev)
	announceDevCluster(t, devServer)
	clitest.WriteFile(t, "secret", strings.Repeat("s", 32))
	clitest.WriteFile(t, "fleet.yaml", "{}")
	clitest.WriteFile(t, "state", string(savedState(t)))
	runWords := func(line string) clitest.Outcome { return run(t, Options{}, strings.Fields(line)...) }
	for _, line := range []string{
		"segment add s", "segment remove s", "link add a b", "link remove a b", "topology apply fleet.yaml", "snapshot restore state",
		"group add a --secret-file secret", "group remove a", "group evict a", "group allow a", "group forget a",
		"group invite a --address cp:1", "invitation revoke 0123456789ab",
		"node drain a/n", "node undrain a/n", "node forget a/n", "node evict a/n", "node allow a/n",
		"cluster init", "cluster join cp:1", "cluster leave", "cluster remove r", "cluster allow r", "cluster promote r", "cluster demote r",
		"cluster transfer-leader", "cluster finalize-upgrade", "log-level debug",
	} {
		got := runWords(line)
		clitest.WantOutcome(t, got, exit.Usage, "--server unix://"+client.LocalSocket+" for the replica", devServer+" for the dev")
		if changes.Swap(0) != 0 || dev.calls() != 0 {
			t.Errorf("%s has changed a cluster: %+v", line, got)
		}
	}
	for _, line := range []string{"segment list", "topology apply fleet.yaml --dry-run", "log-level"} {
		clitest.WantOutcome(t, runWords(line), exit.Done)
	}
	changes.Store(0)
	clitest.WantOutcome(t, runWords("segment add s --server unix://"+client.LocalSocket), exit.Done)
	t.Setenv("SLIM_CP_SERVER", devServer)
	clitest.WantOutcome(t, runWords("segment add s"), exit.Done)
	if changes.Load() != 1 || dev.calls() != 1 {
		t.Errorf("the replica has got %d changes, and the dev cluster %d calls", changes.Load(), dev.calls())
	}
}

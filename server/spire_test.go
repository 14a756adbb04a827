package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/workloadapi"
)

// Replicas prove themselves to each other by their SVIDs. A node has one of the same trust
// domain, and is no replica.
func TestClusterPortWithSPIRE(t *testing.T) {
	suite.Slow(t)
	own := workloadapi.NewDomain(t, "own")
	start := func(name, path string) (slimcppb.ClusterServiceClient, string) {
		socket, port := filepath.Join(t.TempDir(), "agent.sock"), fmt.Sprintf("127.0.0.1:%d", process.FreePort(t))
		workloadapi.Start(t, socket, own.SVID(path, time.Hour), own)
		stdout := &printed{}
		client := startProcess(t, stdout, fmt.Sprintf(`cluster:
  name: %s
  data_dir: %q
  endpoint: %q
  tls:
    source: {type: spire, socket_path: %q}
    client_ca: {type: spire, socket_path: %q}
    peer_identity: {mode: %s, names: ["spiffe://own/slim-cp/{name}"]}`, name, t.TempDir(), port, socket, socket,
			map[bool]string{true: "require", false: "off"}[strings.HasSuffix(path, name)]))
		stdout.wait(t, waitingPrefix)
		return client, port
	}
	first, port := start("cp-1", "/slim-cp/cp-1")
	if _, err := first.Init(t.Context(), &slimcppb.InitRequest{}); err != nil {
		t.Fatal(err)
	}
	join := func(client slimcppb.ClusterServiceClient) error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		progress, err := client.Join(ctx, &slimcppb.JoinClusterRequest{Address: port})
		if err == nil {
			_, err = progress.Recv()
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
	second, _ := start("cp-2", "/slim-cp/cp-2")
	if err := join(second); err != nil {
		t.Errorf("a replica: %v", err)
	}
	node, _ := start("cp-3", "/slim/node")
	if err := join(node); err == nil {
		t.Error("a node's SVID makes a replica")
	}
}

// Nodes register by their SVIDs, and wait while there is nobody who could judge them.
func TestRegistrationWithSPIRE(t *testing.T) {
	suite.Slow(t)
	folder := t.TempDir()
	socket, south := filepath.Join(folder, "agent.sock"), fmt.Sprintf("127.0.0.1:%d", process.FreePort(t))
	startProcess(t, &printed{}, fmt.Sprintf(`
southbound: {endpoint: %q, tls: {source: {type: spire, socket_path: %q}, client_ca: {type: spire, socket_path: %q}}}
topology: {links: [{group: "*", neighbors: ["*"]}], registration_auth: {type: spire, socket_path: %q}}`, south, socket, socket, socket))
	own := workloadapi.NewDomain(t, "own")
	conn, err := grpc.NewClient(south, grpc.WithTransportCredentials(credentials.NewTLS(own.TLS(own.SVID("/slim/node", time.Hour)))), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	register := func(token string) (bool, error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stream, err := controllerpb.NewControllerServiceClient(conn).OpenControlChannel(ctx, grpc.WaitForReady(true))
		if err != nil {
			return false, err
		}
		group := "own"
		if err := stream.Send(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
			RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: "node", DomainName: &group, Credentials: token},
		}}); err != nil {
			t.Log(err) // Recv has the reason
		}
		answer, err := stream.Recv()
		for err == nil && answer.GetRegisterNodeResponse() == nil {
			answer, err = stream.Recv()
		}
		return answer.GetRegisterNodeResponse().GetSuccess(), err
	}
	registered := make(chan error, 1)
	go func() {
		ok, err := register(own.Token("/slim/node", time.Hour, "slim"))
		if !ok && err == nil {
			err = errors.New("it was refused")
		}
		registered <- err
	}()
	select {
	case err := <-registered:
		t.Fatalf("it does not wait for the agent: %v", err)
	case <-time.After(time.Second):
	}
	workloadapi.Start(t, socket, own.SVID("/slim-cp/cp-1", time.Hour), own)
	if err := <-registered; err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]string{"no token": "", "another's": workloadapi.NewDomain(t, "own").Token("/slim/node", time.Hour, "slim")} {
		if ok, err := register(token); ok || err != nil && status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: %v, %v", name, ok, err)
		}
	}
}

package server

import (
	"context"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/config"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A listener with auth serves those who prove a name, operators by their roles.
func TestListenersWithAuth(t *testing.T) {
	folder := t.TempDir()
	const tail = `", tls: {insecure: true}, auth: {type: basic, users: {ada: a, joe: j}}`
	s := New(lone(t, fmt.Sprintf(`
northbound: {endpoint: "unix://%s%s, roles: {admin: {names: [ada]}, reader: {names: ["*"]}}}
southbound: {endpoint: "unix://%s%s}`, filepath.Join(folder, "n"), tail, filepath.Join(folder, "s"), tail)))
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		if err := s.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	dial := func(socket string) *grpc.ClientConn {
		conn, err := grpc.NewClient("unix://"+filepath.Join(folder, socket), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	as := func(credentials string) context.Context {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		t.Cleanup(cancel)
		if credentials == "" {
			return ctx
		}
		return metadata.AppendToOutgoingContext(ctx, "authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)))
	}
	north, south := dial("n"), dial("s")
	for credentials, want := range map[string][2]codes.Code{ // of a reader's call, and an operator's
		"":      {codes.Unauthenticated, codes.Unauthenticated},
		"joe:a": {codes.Unauthenticated, codes.Unauthenticated},
		"joe:j": {codes.OK, codes.PermissionDenied},
		"ada:a": {codes.OK, codes.OK},
	} {
		api := controlplanepb.NewControlPlaneServiceClient(north)
		_, err := api.ListSegments(as(credentials), &controlplanepb.SegmentListRequest{})
		if status.Code(err) != want[0] {
			t.Errorf("%q lists segments: %v", credentials, err)
		}
		_, err = api.AddSegment(as(credentials), &controlplanepb.AddSegmentRequest{Name: "s"})
		if status.Code(err) != want[1] {
			t.Errorf("%q adds a segment: %v", credentials, err)
		}
		stream, err := controllerpb.NewControllerServiceClient(south).OpenControlChannel(as(credentials), grpc.WaitForReady(true))
		if err != nil {
			t.Fatal(err)
		}
		register := &controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
			RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: "node"},
		}}
		if err := stream.Send(register); err != nil {
			t.Log(err) // Recv has the reason
		}
		if _, err := stream.Recv(); status.Code(err) != want[0] {
			t.Errorf("%q registers a node: %v", credentials, err)
		}
		_ = stream.CloseSend()
	}
	if refused := s.nodeService.Stats().Refusals; refused != 2 {
		t.Errorf("%d nodes were refused", refused)
	}
	for _, conn := range []*grpc.ClientConn{north, south} {
		if _, err := grpc_health_v1.NewHealthClient(conn).Check(as(""), &grpc_health_v1.HealthCheckRequest{}); err != nil {
			t.Errorf("health asks for a name: %v", err)
		}
	}
	if _, err := slimcppb.NewClusterServiceClient(north).ClusterStatus(as("joe:j"), &slimcppb.ClusterStatusRequest{}); err != nil {
		t.Error(err)
	}
}

func TestTrustInWhatReplicasSayOfCallers(t *testing.T) {
	tcp := func(address string) config.Endpoint { return config.Endpoint{Network: "tcp", Address: address} }
	for _, c := range []struct {
		name    string
		cluster *config.Cluster
		open    bool
		trusted bool
	}{
		{"alone", nil, false, true},
		{"TLS", &config.Cluster{Endpoint: tcp("0.0.0.0:1")}, false, true},
		{"plaintext", &config.Cluster{Endpoint: tcp("0.0.0.0:1"), Insecure: true}, false, false},
		{"plaintext, by name", &config.Cluster{Endpoint: tcp("localhost:1"), Insecure: true}, false, false},
		{"plaintext on this host", &config.Cluster{Endpoint: tcp("127.0.0.3:1"), Insecure: true}, false, true},
		{"every caller is admin", &config.Cluster{Endpoint: tcp("0.0.0.0:1"), Insecure: true}, true, true},
	} {
		s := New(Options{Config: &config.Config{Cluster: c.cluster, Northbound: []config.Listener{{}, {AllowAnonymousAdmin: c.open}}}})
		if s.trustsForwardedCalls() != c.trusted {
			t.Errorf("%s: trusted: %v", c.name, !c.trusted)
		}
	}
}

// A node that cannot be judged while its replica stops is answered: it would be lost, and
// comes back to another one.
func TestNodesThatWaitForTheirLoginAreNotLost(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	s := New(lone(t, fmt.Sprintf(`southbound: {endpoint: "unix://%s", tls: {insecure: true}, auth: {type: spire, socket_path: %q}}`, socket, socket+".gone")))
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer token")
	stream, err := controllerpb.NewControllerServiceClient(conn).OpenControlChannel(ctx, grpc.WaitForReady(true))
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
		RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: "node"},
	}}); err != nil {
		t.Fatal(err)
	}
	for s.nodeService.Stats().Streams == 0 {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal("the node does not wait")
		}
	}
	stopped := make(chan error, 1)
	go func() { stopped <- s.Stop(ctx) }()
	answer, err := stream.Recv()
	for err == nil && answer.GetRegisterNodeResponse() == nil {
		answer, err = stream.Recv()
	}
	if !answer.GetRegisterNodeResponse().GetSuccess() {
		t.Errorf("the answer is %v, %v", answer, err)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// A node is refused only for what 0.1.0 refused too. One that is held back comes again when its
// token has expired.
func TestTokensOfNodes(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	socket := filepath.Join(t.TempDir(), "s")
	s := New(lone(t, fmt.Sprintf(`southbound: {endpoint: "unix://%s", tls: {insecure: true},
  auth: {type: jwt, key: {type: decoding, algorithm: HS256, key: {data: %s}}}}`, socket, secret)))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := s.Start(ctx); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Stop(ctx) }()
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(secret + "\n")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	// register returns the answer to a registration. The left time of a token includes the leeway.
	register := func(node string, left time.Duration, audience ...string) (controllerpb.ControllerService_OpenControlChannelClient, error) {
		token, err := jwt.Signed(signer).Claims(jwt.Claims{Audience: audience, Expiry: jwt.NewNumericDate(time.Now().Add(left - time.Minute))}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		stream, err := controllerpb.NewControllerServiceClient(conn).OpenControlChannel(
			metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token), grpc.WaitForReady(true))
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.Send(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
			RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: node},
		}}) // Recv has the reason of a failure.
		for {
			if answer, err := stream.Recv(); err != nil || answer.GetRegisterNodeResponse().GetSuccess() {
				return stream, err
			}
		}
	}
	if _, err := register("nameless", time.Hour); err != nil {
		t.Errorf("without a subject: %v", err)
	}
	stream, err := register("foreign", 3*time.Second, "wiki")
	if err != nil {
		t.Fatalf("with an audience: %v", err)
	}
	if _, err := stream.Recv(); status.Code(err) != codes.Unavailable || s.nodeService.Stats().Refusals != 0 {
		t.Errorf("after its token has expired: %v", err)
	}
	if _, known := s.store.View().Node("foreign"); known {
		t.Error("a node with the token of another application is registered")
	}
	if _, err := register("late", -time.Hour); status.Code(err) != codes.Unauthenticated {
		t.Errorf("with a token that had expired before: %v", err)
	}
}

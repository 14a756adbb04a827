package ping_test

import (
	"crypto/ecdh"
	"crypto/rand"
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func problemAt(t *testing.T, listeners ...*controllerpb.ConnectionDetails) string {
	t.Helper()
	return new(ping.Apps).RunStep(t.Context(), listeners, &slimcppb.PingStep{}).GetProblem()
}

func TestOtherTransportsAreNamed(t *testing.T) {
	for endpoint, want := range map[string]string{
		"ws://127.0.0.1:1": "WebSocket", "wss://127.0.0.1:1": "WebSocket", "unix://" + t.TempDir() + "/s": "Unix socket",
	} {
		if got := problemAt(t, &controllerpb.ConnectionDetails{Endpoint: endpoint}); !strings.Contains(got, want) {
			t.Errorf("want %q, got %q", want, got)
		}
	}
}

func TestProblemsLackTheLoginOfAListener(t *testing.T) {
	closed := process.Loopback(process.FreePort(t))
	got := problemAt(t, &controllerpb.ConnectionDetails{Endpoint: "site:hunter2@" + closed})
	if strings.Contains(got, "hunter2") || !strings.Contains(got, closed) {
		t.Errorf("the problem is %q", got)
	}
}

// A node selects no ALPN protocol, and its tls_required may describe a proxy in front of it.
func TestListenerIsReachedWithOrWithoutTLS(t *testing.T) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ca := authority.New(t)
	ca.Issue(t, "node")
	pair, err := tls.LoadX509KeyPair(ca.Path("node.pem"), ca.Path("node.key"))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		return stream.SendMsg(&wire.Message{Link: &wire.Link{Negotiation: &wire.Negotiation{PublicKey: key.PublicKey().Bytes()}}})
	}))
	t.Cleanup(server.Stop)
	for _, secure := range []bool{true, false} {
		listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
		if err != nil {
			t.Fatal(err)
		}
		if secure {
			listener = tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{pair}})
		}
		go func() { _ = server.Serve(listener) }()
		for _, reported := range []bool{true, false} {
			if got := problemAt(t, &controllerpb.ConnectionDetails{Endpoint: listener.Addr().String(), TlsRequired: reported}); got != "" {
				t.Errorf("TLS %t, reported as %t: %s", secure, reported, got)
			}
		}
	}
}

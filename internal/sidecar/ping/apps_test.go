package ping_test

import (
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sidecar/ping"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping/wire"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/process"
)

// Pings that succeed are tested with real nodes, in test/interop.
func TestNodeThatCannotBeSpokenToIsNamedAsSuch(t *testing.T) {
	for want, node := range map[string]func(grpc.ServerStream) error{
		`version "2.0.0" is too old`: func(stream grpc.ServerStream) error {
			return stream.SendMsg(&wire.Message{Link: &wire.Link{Negotiation: &wire.Negotiation{Version: "2.0.0"}}})
		},
		"asks for authentication":        func(grpc.ServerStream) error { return status.Error(codes.Unauthenticated, "") },
		"does not answer an application": func(stream grpc.ServerStream) error { <-stream.Context().Done(); return nil },
	} {
		listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return node(stream) }))
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(server.Stop)
		listeners := []*controllerpb.ConnectionDetails{{Endpoint: strings.Replace(listener.Addr().String(), "127.0.0.1", "0.0.0.0", 1)}}
		if got := new(ping.Apps).Do(t.Context(), listeners, &slimcppb.PingStep{}).GetProblem(); !strings.Contains(got, want) {
			t.Errorf("want %q, got %q", want, got)
		}
	}
}

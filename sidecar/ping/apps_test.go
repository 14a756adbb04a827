package ping_test

import (
	"crypto/ecdh"
	"crypto/rand"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Pings that succeed are tested with real nodes, in test/interop.
func TestNodeThatCannotBeSpokenToIsNamedAsSuch(t *testing.T) {
	for want, node := range map[string]func(grpc.ServerStream) error{
		`version "2.0.0" is too old`: func(stream grpc.ServerStream) error {
			return stream.SendMsg(&wire.Message{Link: &wire.Link{Negotiation: &wire.Negotiation{Version: "2.0.0"}}})
		},
		"asks for authentication":        func(grpc.ServerStream) error { return status.Error(codes.Unauthenticated, "") },
		"enforce_pqc":                    func(grpc.ServerStream) error { return nil },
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
		if got := new(ping.Apps).RunStep(t.Context(), listeners, &slimcppb.PingStep{}).GetProblem(); !strings.Contains(got, want) {
			t.Errorf("want %q, got %q", want, got)
		}
	}
}

// A node with peers drops an announcement whose id it has passed on before. With one id for all,
// the two ends of a ping inside a group would not both be known.
func TestEachApplicationIsAnnouncedUnderAnIdOfItsOwn(t *testing.T) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	ids := make(chan uint64, 2)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var m wire.Message
		answer := &wire.Message{Link: &wire.Link{Negotiation: &wire.Negotiation{PublicKey: key.PublicKey().Bytes()}}}
		err := errors.Join(stream.RecvMsg(&m), stream.SendMsg(answer), stream.RecvMsg(&m))
		ids <- m.GetSubscribe().GetId()
		return err
	}))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	for range 2 {
		step := &slimcppb.PingStep{Name: fsm.Name{C0: "a", C1: "slim-cp", C2: "ping", ID: note.NewPingID()}.Wire()}
		listeners := []*controllerpb.ConnectionDetails{{Endpoint: listener.Addr().String()}}
		if problem := new(ping.Apps).RunStep(t.Context(), listeners, step).GetProblem(); problem != "" {
			t.Fatal(problem)
		}
	}
	if first, second := <-ids, <-ids; first == second || min(first, second) == 0 {
		t.Errorf("the ids are %d and %d", first, second)
	}
}

func TestEndOfAnApplicationMakesRoomForAnother(t *testing.T) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		err := stream.SendMsg(&wire.Message{Link: &wire.Link{Negotiation: &wire.Negotiation{PublicKey: key.PublicKey().Bytes()}}})
		<-stream.Context().Done()
		return err
	}))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	var apps ping.Apps
	step := func(id byte, end bool) string {
		step := &slimcppb.PingStep{Name: fsm.Name{C0: "a", C1: "slim-cp", C2: "ping", ID: fsm.InstanceID{id}}.Wire(), End: end}
		return apps.RunStep(t.Context(), []*controllerpb.ConnectionDetails{{Endpoint: listener.Addr().String()}}, step).GetProblem()
	}
	for id := range byte(16) {
		if problem := step(id+1, false); problem != "" {
			t.Fatal(problem)
		}
	}
	if problem := step(17, false); problem != "16 other pings are under way" {
		t.Fatalf("one too many gives %q", problem)
	}
	step(1, true)
	// The deadline is well before the applications end by themselves.
	for tick, end := time.Tick(10*time.Millisecond), time.Now().Add(10*time.Second); step(17, false) != ""; <-tick {
		if time.Now().After(end) {
			t.Fatal("the application has not ended")
		}
	}
}

package rpcnet

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A call's memory is for its request, as it came in frames, joined and decoded. It is given
// back once: when a call that began has ended, or with the context of one that did not
// begin.
func TestCallsHoldMemoryUntilTheirEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := callMemoryReserver{memory: budget.NewMemory(1<<30, 1<<30), maxMessageBytes: maxMemberMessageBytes}
		for method, decoded := range map[string]int{
			slimcppb.ReplicaService_Confirm_FullMethodName: smallMessageLimit.Memory,
			slimcppb.RelayService_Calls_FullMethodName:     9 * maxUnsplitBytes,
			"/unknown": smallMessageLimit.Memory,
		} {
			for _, began := range []bool{false, true} {
				ctx, cancel := context.WithCancel(t.Context())
				held, err := calls.reserveFor(ctx, &tap.Info{FullMethodName: method}, "b")
				if err != nil {
					t.Fatal(err)
				}
				want := 2*maxMemberMessageBytes + maxHeaderBytes + decoded
				expect := func(when string, want int) {
					t.Helper()
					synctest.Wait()
					if used := calls.memory.Used(); used != want {
						t.Errorf("%s, %s: %d bytes are held, want %d", method, when, used, want)
					}
				}
				expect("taken", want)
				if began {
					calls.HandleRPC(held, &stats.Begin{})
					cancel()
					expect("its handler runs", want)
					calls.HandleRPC(held, &stats.End{})
				}
				cancel()
				expect("ended", 0)
			}
		}
	})
}

// answering is a connection to a replica that answers each call with what answer returns.
func answering(t *testing.T, answer func() (*slimcppb.ConfirmResponse, error)) *grpc.ClientConn {
	t.Helper()
	listener := bufconn.Listen(1 << 20)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(&slimcppb.ConfirmRequest{}); err != nil {
			return err
		}
		response, err := answer()
		if err != nil {
			return err
		}
		return stream.SendMsg(response)
	}))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	n := &Network{conns: map[connKey]*grpc.ClientConn{}}
	conn, err := n.conn(connKey{address: "b"}, "b", func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// both makes a call as one with one answer, and as one with several.
func both(t *testing.T, conn *grpc.ClientConn, method string) map[string]error {
	t.Helper()
	stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.SendMsg(&slimcppb.ConfirmRequest{}); err != nil {
		t.Fatal(err)
	}
	return map[string]error{
		"one answer":      conn.Invoke(t.Context(), method, &slimcppb.ConfirmRequest{}, &slimcppb.ConfirmResponse{}),
		"several answers": stream.RecvMsg(&slimcppb.ConfirmResponse{}),
	}
}

// What another replica answers is read as far as its kind may be long.
func TestAnswersAreBoundedByTheirKind(t *testing.T) {
	var bytes int
	conn := answering(t, func() (*slimcppb.ConfirmResponse, error) {
		response, tag := &slimcppb.ConfirmResponse{}, protowire.AppendTag(nil, 1000, protowire.BytesType)
		value := make([]byte, bytes-len(tag)-protowire.SizeVarint(uint64(bytes)))
		response.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, value))
		return response, nil
	})
	for method, limit := range map[string]int{
		slimcppb.ReplicaService_Confirm_FullMethodName:   1 << 20,
		slimcppb.RelayService_Events_FullMethodName:      maxSmallMessageBytes,
		slimcppb.RelayService_Calls_FullMethodName:       maxNodeCommandBytes,
		slimcppb.NodeListService_NodeList_FullMethodName: maxUnsplitBytes,
	} {
		for sent, want := range map[int]codes.Code{limit: codes.OK, limit + 1: codes.ResourceExhausted} {
			bytes = sent
			for kind, err := range both(t, conn, method) {
				if status.Code(err) != want {
					t.Errorf("%s, %s: %d bytes of at most %d: %v", method, kind, sent, limit, err)
				}
			}
		}
	}
}

// An error of another replica keeps its code, and its text as far as that can be shown.
func TestErrorsOfReplicasAreShortened(t *testing.T) {
	var text string
	conn := answering(t, func() (*slimcppb.ConfirmResponse, error) { return nil, status.Error(codes.NotFound, text) })
	for sent, want := range map[string]string{
		"no such node":              "no such node",
		"two\nlines":                "two\nlines",
		"\x1b[2J":                   "\uFFFD[2J",
		strings.Repeat("x", 20_000): strings.Repeat("x", 8<<10) + "... (20000 bytes)",
	} {
		text = sent
		for kind, err := range both(t, conn, slimcppb.ReplicaService_Confirm_FullMethodName) {
			if said, _ := status.FromError(err); said.Code() != codes.NotFound || said.Message() != want {
				t.Errorf("%s: %.20q is shown as %s", kind, sent, fmt.Sprintf("%.100q", said))
			}
		}
	}
}

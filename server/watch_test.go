package server

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// opened returns the code with which a stream starts.
func opened[T any](stream grpc.ServerStreamingClient[T], err error) codes.Code {
	if err == nil {
		_, err = stream.Recv()
	}
	return status.Code(err)
}

func TestWatchContinuesAList(t *testing.T) {
	s := behindProxy(t, "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn := dialFor(t, "10.0.0.1", s.grpcServers.north)
	api, monitor := controlplanepb.NewControlPlaneServiceClient(conn), slimcppb.NewMonitorServiceClient(conn)
	var headers metadata.MD
	if _, err := api.ListSegments(ctx, &controlplanepb.SegmentListRequest{}, grpc.Header(&headers)); err != nil {
		t.Fatal(err)
	}
	index, _ := strconv.ParseUint(headers.Get("slimcp-index")[0], 10, 64)
	generation, _ := strconv.ParseUint(headers.Get("slimcp-generation")[0], 10, 64)
	if _, err := api.AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: "private"}); err != nil {
		t.Fatal(err)
	}
	for request, want := range map[*slimcppb.WatchRequest]codes.Code{
		{Index: index, Generation: generation + 1}:      codes.OutOfRange,
		{Index: index + 1000, Generation: generation}:   codes.OutOfRange,
		{Kinds: []slimcppb.EventKind{9}}:                codes.InvalidArgument,
		{Kinds: []slimcppb.EventKind{1, 1, 1, 1, 1, 1}}: codes.InvalidArgument,
	} {
		if got := opened(monitor.Watch(ctx, request)); got != want {
			t.Errorf("%v: %v, want %v", request, got, want)
		}
	}
	stream, err := monitor.Watch(ctx, &slimcppb.WatchRequest{Index: index, Generation: generation})
	var response *slimcppb.WatchResponse
	for err == nil && !strings.Contains(response.String(), "add segment") {
		response, err = stream.Recv()
	}
	if err != nil || response.GetIndex() <= index || strings.Contains(response.String(), "private") {
		t.Fatalf("%v, %v", response, err)
	}
	s.stopBackground(t.Context())
	for err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.Unavailable {
		t.Errorf("when the replica stops: %v", err)
	}
}

func TestWatchesAreBounded(t *testing.T) {
	suite.Slow(t)
	s := behindProxy(t, "")
	for host := range 9 {
		monitor := slimcppb.NewMonitorServiceClient(dialFor(t, "10.0.0."+strconv.Itoa(host), s.grpcServers.north))
		for n := range 33 {
			got := opened(monitor.Watch(t.Context(), &slimcppb.WatchRequest{}))
			if refused := n == 32 || host == 8; refused != (got == codes.ResourceExhausted) {
				t.Fatalf("watch %d of host %d: %v", n, host, got)
			}
		}
	}
}

// A replica that may be behind sends the caller to another, and not back to a new list.
func TestStaleWatchAheadOfTheReplica(t *testing.T) {
	s := behindProxy(t, "")
	monitor, view := slimcppb.NewMonitorServiceClient(dialFor(t, "10.0.0.1", s.grpcServers.north)), s.store.View()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "slimcp-consistency", "stale")
	if got := opened(monitor.Watch(ctx, &slimcppb.WatchRequest{Index: view.Index() + 1000, Generation: view.Generation()})); got != codes.Unavailable {
		t.Error(got)
	}
}

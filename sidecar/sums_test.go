package sidecar_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
)

var (
	routedName = fsm.Name{C0: "org", C1: "ns", C2: "far"}
	withDigest = &slimcppb.SumRoutes{Digest: &slimcppb.DigestRequest{Seed: 7}, PeerSeed: 9}
)

func withAttached(t *testing.T, play func(t *testing.T, replica, node *end)) {
	t.Helper()
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		node.send(routeChunk(attach(replica, node), true))
		play(t, replica, node)
	})
}

// askRoutes asks for the whole list if sum is nil.
func askRoutes(replica, node *end, id string, sum *slimcppb.SumRoutes) {
	replica.t.Helper()
	request := &controllerpb.RouteListRequest{}
	if sum != nil {
		note.Attach(request, &slimcppb.SidecarNote{SumRoutes: sum})
	}
	replica.send(&message{MessageId: id, Payload: &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: request}})
	if got := node.next(); got.GetMessageId() != id || proto.Size(got.GetRouteListRequest()) > 0 {
		replica.t.Fatalf("the node is asked %v", got)
	}
}

// routeChunk has one route, over the connection 3.
func routeChunk(id string, done bool) *message {
	entry := &controllerpb.RouteEntry{Name: routedName.Wire(), Connections: []*controllerpb.ConnectionEntry{{
		Id: 3, ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE,
		LinkId: new("link"), ConfigData: `{"endpoint":"hub"}`,
	}}}
	list := &controllerpb.RouteListResponse{OriginalMessageId: id, Done: done, Entries: []*controllerpb.RouteEntry{entry}}
	return &message{Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: list}}
}

func TestSumsFollowASignOfLifeEachSecond(t *testing.T) {
	withAttached(t, func(t *testing.T, replica, node *end) {
		askRoutes(replica, node, "list", withDigest)
		for i := 1; i <= 50; i++ {
			synctest.Sleep(100 * time.Millisecond)
			node.send(routeChunk("list", i == 50))
		}
		var chunk *controllerpb.RouteListResponse
		for i := 1; i <= 5; i++ {
			if chunk = replica.next().GetRouteListResponse(); len(chunk.GetEntries()) > 0 || chunk.GetDone() != (i == 5) {
				t.Fatalf("chunk %d is %v", i, chunk)
			}
		}
		sums := note.OfListMessage(chunk).GetRouteSums()
		sum, _ := brief.Sum(sums.GetDigest(), 3)
		if sum != 50*brief.Hash(7, routedName.Key().Encoded(), "link") || sums.GetPeers().GetOffered() == 0 {
			t.Errorf("the sums are %v", sums)
		}
	})
}

func TestSumsWithoutADigestLeaveRoutesWithoutTheirSettings(t *testing.T) {
	withAttached(t, func(t *testing.T, replica, node *end) {
		askRoutes(replica, node, "list", &slimcppb.SumRoutes{})
		node.send(routeChunk("list", true))
		want := note.Attach(routeChunk("list", true).GetRouteListResponse(), &slimcppb.SidecarNote{RouteSums: &slimcppb.RouteSums{}})
		want.Entries[0].Connections[0].ConfigData = ""
		if got := replica.next().GetRouteListResponse(); !proto.Equal(got, want) {
			t.Errorf("the replica gets %v", got)
		}
	})
}

func TestSumsAreMadeOnlyForTheNewestOpenRequests(t *testing.T) {
	withAttached(t, func(t *testing.T, replica, node *end) {
		wantWhole := func(id string, want bool) {
			t.Helper()
			node.send(routeChunk(id, true))
			if got := replica.next(); proto.Equal(got, routeChunk(id, true)) != want {
				t.Errorf("the replica gets %v; want it whole: %v", got, want)
			}
		}
		for i := range 17 {
			askRoutes(replica, node, fmt.Sprint(i), withDigest)
		}
		askRoutes(replica, node, "plain", nil)
		wantWhole("plain", true)
		wantWhole("0", true)
		wantWhole("1", false)
		wantWhole("1", true) // It has been answered.
	})
}

func TestSumsDropNoChunkThatStillHasEntries(t *testing.T) {
	withAttached(t, func(t *testing.T, replica, node *end) {
		askRoutes(replica, node, "list", &slimcppb.SumRoutes{})
		node.send(routeChunk("list", false))
		node.send(routeChunk("list", true))
		if first := replica.next().GetRouteListResponse(); first.GetDone() || len(first.GetEntries()) != 1 {
			t.Errorf("the first chunk is %v", first)
		}
	})
}

func TestSumsOfTwoOpenRequestsHaveTheirOwnSeeds(t *testing.T) {
	withAttached(t, func(t *testing.T, replica, node *end) {
		seeds := map[string]uint64{"one": 1, "other": 2}
		for id, seed := range seeds {
			askRoutes(replica, node, id, &slimcppb.SumRoutes{Digest: withDigest.GetDigest(), PeerSeed: seed})
		}
		for id, seed := range seeds {
			node.send(routeChunk(id, true))
			got := note.OfListMessage(replica.next().GetRouteListResponse()).GetRouteSums().GetPeers().GetOffered()
			want := brief.PeerKey(seed, routedName.Key().Encoded()) // Names and peers have the same hash.
			if got != want {
				t.Errorf("the list %q offers %d, want %d", id, got, want)
			}
		}
	})
}

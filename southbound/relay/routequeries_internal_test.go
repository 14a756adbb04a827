package relay

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

func TestLeaderHearsEachRouteQueryAtAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := &lone{id: "follower", store: fsm.New()}
		service := southbound.New(southbound.Options{Proposer: own, Store: own.store})
		defer service.Close()
		leader, end := lead(t, "leader", "follower")
		defer end()
		session, heard := fsm.SessionName{ReplicaID: own.ReplicaID(), BootID: own.BootID(), Counter: 7}, 0
		defer leader.router.Observe(&southbound.Hooks{RouteQueries: func(nodeID string, from fsm.SessionName, queries []*slimcppb.RouteQuery) {
			if nodeID == "hub/n" && from == session {
				heard += len(queries)
			}
		}})()
		relay := New(Options{Service: service, Peers: &following{leader: leader}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { relay.Run(ctx) })
		defer running.Wait()
		defer cancel()

		bubble.Pass(time.Second)
		for id := range uint64(100) {
			relay.withUplink(func(u *uplink) { u.queueRouteQueries("hub/n", session, []*slimcppb.RouteQuery{{Id: id}}) })
		}
		if synctest.Wait(); heard != 100 {
			t.Errorf("the leader has heard %d queries", heard)
		}
	})
}

func TestRouteQueriesThatWaitForTheLeaderAreBounded(t *testing.T) {
	u := &uplink{events: newEventQueue()}
	for range 1000 {
		u.queueRouteQueries("hub/n", fsm.SessionName{}, []*slimcppb.RouteQuery{{Name: make([]byte, 1000)}})
	}
	if size := proto.Size(u.events.take()); size == 0 || size > 2*note.MaxQueryBytes || u.events.take() != nil {
		t.Errorf("%d bytes wait in the first event", size)
	}
}

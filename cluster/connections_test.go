package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// Public faults of the connections between replicas.

// held is a service between replicas whose calls last until they are cut off.
type held struct {
	began chan struct{}
	ended chan time.Time // nil: nobody wants to know
}

func (h *held) register(server grpc.ServiceRegistrar) {
	for service, method := range map[string]string{"test.Held": "Hold", slimcppb.NodeListService_ServiceDesc.ServiceName: "NodeList"} {
		server.RegisterService(&grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil), Streams: []grpc.StreamDesc{{
			StreamName: method, ServerStreams: true, Handler: h.handle,
		}}}, h)
	}
}

func (h *held) handle(_ any, stream grpc.ServerStream) error {
	h.began <- struct{}{}
	<-stream.Context().Done()
	if h.ended != nil {
		h.ended <- time.Now()
	}
	return stream.Context().Err()
}

// hold makes a call that lasts until the context ends. An error says why it did not begin.
func (h *held) hold(ctx context.Context, conn *grpc.ClientConn, method string) error {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method, grpc.WaitForReady(true))
	if err == nil {
		err = stream.SendMsg(&slimcppb.ConfirmRequest{})
	}
	if err != nil {
		return err
	}
	refused := make(chan error, 1)
	go func() { refused <- stream.RecvMsg(&slimcppb.ConfirmResponse{}) }()
	select {
	case <-h.began:
		return nil
	case err := <-refused:
		return err
	}
}

// lowTraffic makes replicas talk rarely. Minutes of fake time at the usual rate would starve
// parallel tests.
func lowTraffic(o *cluster.Options) {
	steady(o)
	o.Peers.Autopilot.StabilizationTime = 10 * time.Second
	*o = o.WithCommitTimeout(time.Second)
}

// inBubble forms two replicas, of which b leads and serves calls that last.
func inBubble(t *testing.T, test func(t *testing.T, e *ensemble, calls *held)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		calls := &held{began: make(chan struct{}, 1), ended: make(chan time.Time, 1)}
		e.register = calls.register
		for _, name := range []string{"a", "b"} {
			e.start(name, lowTraffic)
		}
		e.unite("a", "b")
		e.waitVoters("a", "b")
		e.transfer("b")
		test(t, e, calls)
	})
}

// With everything swallowed between two replicas both ends of a call know
// within 40 s.
// See grpc/grpc-go#7542, istio/istio#38476.
func TestHalfOpenConnectionIsNoticed(t *testing.T) {
	inBubble(t, func(t *testing.T, e *ensemble, calls *held) {
		conn, _, err := e.replicas["a"].LeaderConn(false)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/test.Held/Hold")
		if err == nil {
			err = stream.CloseSend()
		}
		if err != nil {
			t.Fatal(err)
		}
		<-calls.began
		thaw := e.network.freezeLink("a", "b")
		defer thaw()
		cut := time.Now()
		if err := stream.RecvMsg(nil); err == nil {
			t.Error("an answer came")
		}
		if took := time.Since(cut); took > 40*time.Second {
			t.Errorf("the caller knew after %s", took)
		}
		select {
		case at := <-calls.ended:
			if took := at.Sub(cut); took > 40*time.Second {
				t.Errorf("the called knew after %s", took)
			}
		case <-time.After(3 * time.Minute):
			t.Error("the called does not know after three minutes")
		}
	})
}

// Client and server agree on pings: a connection without calls stays.
// See grpc/grpc-go#2202.
func TestIdleConnectionsStay(t *testing.T) {
	suite.Slow(t)
	inBubble(t, func(t *testing.T, e *ensemble, _ *held) {
		idle, _, err := e.replicas["a"].LeaderConn(true) // nobody calls over it
		if err != nil {
			t.Fatal(err)
		}
		idle.Connect()
		eventually(t, "it stands", func() bool { return idle.GetState() == connectivity.Ready })
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		if idle.WaitForStateChange(ctx, connectivity.Ready) {
			t.Errorf("without calls it is %s", idle.GetState())
		}
	})
}

// Bulk has a connection of its own.
// See etcd-io/etcd#15402.
func TestBulkHasItsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		e.transfer("b")
		control, _, err := e.replicas["a"].LeaderConn(false)
		if err != nil {
			t.Fatal(err)
		}
		bulk, leader, err := e.replicas["a"].LeaderConn(true)
		if err != nil || leader != e.replicas["b"].ReplicaID() {
			t.Fatal(leader, err)
		}
		if control == bulk {
			t.Error("bulk and calls share a connection")
		}
		again, _, err := e.replicas["a"].LeaderConn(true)
		if err != nil || again != bulk {
			t.Errorf("each transfer has another connection: %v", err)
		}
	})
}

// Who is a member is what Raft's configuration says, at any moment, and after
// a restart.
// See openziti/ziti#3501.
func TestMembershipIsRafts(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b", "c")
	e.transfer("a")
	expect := func(when string, wanted bool) {
		t.Helper()
		for name := range e.replicas {
			eventually(t, fmt.Sprintf("%s: on %s", when, name), func() bool {
				replica := e.replicas[name]
				known := slices.ContainsFunc(replica.Members(), func(m cluster.Member) bool { return m.ReplicaID == "x-00000000" })
				shown := slices.ContainsFunc(replica.Status(t.Context()).Members, func(m cluster.MemberStatus) bool { return m.ReplicaID == "x-00000000" })
				return known == wanted && shown == wanted
			})
		}
	}
	byTheLeader := func(what string, change func(*raft.Raft) raft.IndexFuture) {
		t.Helper()
		eventually(t, what, func() bool { // a busy machine may lose a leader
			for _, replica := range e.replicas {
				if change(replica.Raft()).Error() == nil {
					return true
				}
			}
			return false
		})
	}
	byTheLeader("added", func(r *raft.Raft) raft.IndexFuture { return r.AddNonvoter("x-00000000", "x:1", 0, time.Second) })
	expect("added behind our back", true)
	e.kill("c")
	waitReady(t, e.start("c"))
	expect("after a restart", true)
	byTheLeader("removed", func(r *raft.Raft) raft.IndexFuture { return r.RemoveServer("x-00000000", 0, time.Second) })
	expect("removed behind our back", false)
}

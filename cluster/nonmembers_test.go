package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// silentMember is a member whose leader does not answer requests to join.
type silentMember struct {
	slimcppb.UnimplementedReplicaServiceServer
	asked chan struct{}
}

func (m silentMember) Join(ctx context.Context, _ *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	m.asked <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

// member serves as the member of a cluster "theirs".
func (e *ensemble) member(name string, service slimcppb.ReplicaServiceServer) {
	e.tb.Helper()
	port := peer.NewPort(peer.Options{
		Listener: e.network.listen(e.tb, name), Dial: e.network.dial(name), Logger: quiet(e.tb),
		Hello: func() *slimcppb.Hello {
			return &slimcppb.Hello{ClusterId: "theirs", ReplicaId: name + "-00000001", BootId: "boot", Advertise: name + ":1"}
		},
		Admit:   func(context.Context, *slimcppb.Hello) error { return nil },
		Refused: func(*slimcppb.HelloAnswer, error) {},
	})
	e.tb.Cleanup(func() { _ = port.Close() })
	server := grpc.NewServer()
	slimcppb.RegisterReplicaServiceServer(server, service)
	go func() { _ = server.Serve(port.RPC()) }()
	e.tb.Cleanup(server.Stop)
}

// A replica that has asked to join knows no members yet: only whom it asked is taken
// for one, though anybody may have the id of the cluster.
func TestJoiningReplicaTrustsWhomItAsked(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	member := silentMember{asked: make(chan struct{}, 1)}
	e.member("m", member)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	d, joined := e.start("d"), make(chan error, 1)
	go func() { joined <- d.Join(ctx, "m:1") }()
	select {
	case <-member.asked:
	case err := <-joined:
		t.Fatalf("join: %v", err)
	}
	for id, want := range map[string]codes.Code{"m-00000001": codes.OK, "stranger-00000001": codes.PermissionDenied} {
		caller := slimcppb.NewReplicaServiceClient(e.connAs("d", "theirs", id))
		if _, err := caller.Confirm(ctx, &slimcppb.ConfirmRequest{}); status.Code(err) != want {
			t.Errorf("%s calls: %v", id, err)
		}
	}
	cancel()
	if err := <-joined; err == nil {
		t.Error("a join that was given up has succeeded")
	}
}

// babbling is a member that refuses with a text that is long and changes the terminal.
type babbling struct {
	slimcppb.UnimplementedReplicaServiceServer
}

func (babbling) Join(context.Context, *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	return nil, status.Error(codes.FailedPrecondition, "\x1b[31m"+strings.Repeat("x", 50<<10))
}

// What a member answers is quoted in a bounded length, and in characters that can be
// shown.
func TestLongAnswersOfMembersAreBounded(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.member("m", babbling{})
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	err := e.start("d").Join(ctx, "m:1")
	if err == nil || len(err.Error()) > 10<<10 || strings.Contains(err.Error(), "\x1b") || !strings.Contains(err.Error(), "xxx") {
		t.Errorf("%.200q", err)
	}
}

// Errors and logs quote what strangers say, in a bounded length.
func TestLongTextsOfOthersAreBounded(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b")
	leader, long := e.leader(), strings.Repeat("x", 20<<10)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	stranger := e.stranger(leader)
	for what, request := range map[string]*slimcppb.JoinRequest{
		"id":      {ReplicaId: long},
		"boot":    {ReplicaId: "c-00000001", BootId: long, Advertise: "c:1"},
		"address": {ReplicaId: "c-00000001", Advertise: long},
		"version": {ReplicaId: "c-00000001", Version: long},
	} {
		if _, err := stranger.Join(ctx, request); err == nil || len(err.Error()) > 2000 {
			t.Errorf("%s: refused with %d bytes", what, len(status.Convert(err).Message()))
		}
	}
	if answer, err := stranger.Pledge(ctx, &slimcppb.BootstrapPromiseRequest{ReplicaId: long}); err != nil || answer.GetGranted() || len(answer.GetReason()) > 2000 {
		t.Errorf("promise: %d bytes, %v", len(answer.GetReason()), err)
	}
	for _, hello := range []*slimcppb.Hello{
		{ReplicaId: long[:10<<10]}, {ReplicaId: "c-00000001", ClusterId: long[:10<<10]},
	} {
		port := e.callerPort(hello)
		_, answer, err := port.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, leader+":1")
		if !errors.Is(err, peer.ErrWrongProtocol) || len(answer.GetReason()) > 2000 {
			t.Errorf("hello: %d bytes, %v", len(answer.GetReason()), err)
		}
	}
}

// What strangers keep open is bounded, with calls and without: a replica that wants to
// join gets in all the same, and members are not disturbed.
func TestNonMembersConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		leader := e.leader()
		port := e.callerPort(&slimcppb.Hello{ReplicaId: "stranger-00000001", BootId: "boot", Advertise: "stranger:1"})
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		closed := make(chan struct{}, 2*cluster.MaxNonMembers)
		for range 2 * cluster.MaxNonMembers {
			conn, _, err := port.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, leader+":1")
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				defer func() { closed <- struct{}{} }()
				buffer := make([]byte, 1024)
				for {
					if _, err := conn.Read(buffer); err != nil {
						return
					}
				}
			}()
		}
		late := time.After(5 * time.Second) // before gRPC gives up on silent connections
		for i := range cluster.MaxNonMembers {
			select {
			case <-closed:
			case <-late:
				t.Fatalf("%d of %d connections were closed", i, 2*cluster.MaxNonMembers)
			}
		}
		c := e.start("c")
		if err := c.Join(ctx, leader+":1"); err != nil {
			t.Errorf("join beside them: %v", err)
		}
	})
}

// All strangers together have the memory of one member, whatever ids they give themselves:
// each call takes a short message's.
func TestNonMembersShareTheirMemory(t *testing.T) {
	t.Parallel()
	const most = 13 // of 2 messages of 64 KiB, headers of 64 KiB, and 128 KiB decoded
	e := newEnsemble(t)
	e.start("a", func(o *cluster.Options) { o.Peers.Memory = budget.NewMemory(64<<20, most*320<<10) })
	if err := e.replicas["a"].Init(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	refused := make(chan error, 100)
	call := func(id string, calls int) {
		conn := e.connAs("a", e.replicas["a"].ClusterID(), id)
		for range calls {
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, slimcppb.ReplicaService_Describe_FullMethodName)
			if err != nil {
				t.Fatal(err)
			}
			go func() { refused <- stream.RecvMsg(&slimcppb.ReplicaDescription{}) }()
		}
	}
	call("x-00000001", most-1)
	eventually(t, "the calls have come", func() bool { return e.replicas["a"].NonMembersCalls() == most-1 })
	call("y-00000001", 2)
	if err := <-refused; status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a call too many: %v", err)
	}
}

// A connection with a call stays when those without one make room.
func TestNonMembersWithCallsStay(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b")
	leader := e.leader()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	conn := e.nonMemberConn(leader)
	calling, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, slimcppb.ReplicaService_Describe_FullMethodName)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the call has come", func() bool { return e.replicas[leader].NonMembersCalls() == 1 })
	port := e.callerPort(&slimcppb.Hello{ReplicaId: "other-00000001", BootId: "boot", Advertise: "other:1"})
	for range 2 * cluster.MaxNonMembers {
		if _, _, err := port.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, leader+":1"); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "others made room", func() bool { return e.replicas[leader].NonMembers() <= cluster.MaxNonMembers })
	if err := calling.SendMsg(&slimcppb.DescribeRequest{}); err != nil {
		t.Fatal(err)
	}
	if err := calling.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if err := calling.RecvMsg(&slimcppb.ReplicaDescription{}); err != nil {
		t.Errorf("the call was cut off: %v", err)
	}
}

// callerPort dials as what a hello says.
func (e *ensemble) callerPort(hello *slimcppb.Hello) *peer.Port {
	e.tb.Helper()
	var listener net.Listener = newPipeListener() // A socket would stop the clock of a bubble, and nobody dials this port.
	port := peer.NewPort(peer.Options{
		Listener: listener, Dial: e.network.dial("stranger"), Keys: e.stolenKeys(), Logger: quiet(e.tb),
		Hello: func() *slimcppb.Hello {
			return &slimcppb.Hello{
				ClusterId: hello.GetClusterId(), ReplicaId: hello.GetReplicaId(), BootId: hello.GetBootId(),
				Advertise: hello.GetAdvertise(),
			}
		},
		Admit:   func(context.Context, *slimcppb.Hello) error { return nil },
		Refused: func(*slimcppb.HelloAnswer, error) {},
	})
	e.tb.Cleanup(func() { _ = port.Close() })
	return port
}

// For Raft, too: with the id of the cluster each id may have some connections.
func TestNonMembersRaftConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b")
	leader := e.leader()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	closed := make(chan struct{}, 2*cluster.MaxNonMembers)
	for i := range 2 * cluster.MaxNonMembers {
		id := fmt.Sprintf("stranger-%08x", i)
		port := e.callerPort(&slimcppb.Hello{ClusterId: e.replicas[leader].ClusterID(), ReplicaId: id, BootId: "boot", Advertise: id + ":1"})
		conn, _, err := port.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RAFT, leader+":1")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			_, _ = conn.Read(make([]byte, 1))
			closed <- struct{}{}
		}()
	}
	for i := range cluster.MaxNonMembers {
		select {
		case <-closed:
		case <-ctx.Done():
			t.Fatalf("%d of %d connections were closed", i, 2*cluster.MaxNonMembers)
		}
	}
	propose(t, e.replicas["a"], register(1))
}

func TestRemovedIDCannotJoinThroughAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		a, id := e.replicas["a"], e.replicas["c"].ReplicaID()
		e.kill("c")
		if err := a.Remove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		conn, err := e.replicas["b"].MemberConn("a")
		if err != nil {
			t.Fatal(err)
		}
		_, err = slimcppb.NewReplicaServiceClient(conn).Join(t.Context(), &slimcppb.JoinRequest{
			ReplicaId: id, BootId: "boot", Advertise: "c:1", Version: "test", Schema: a.View().ActiveSchema(),
		})
		if err == nil || !strings.Contains(err.Error(), "was removed from cluster") {
			t.Errorf("join: %v", err)
		}
	})
}

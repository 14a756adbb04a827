package cluster_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// stranger connects to a replica's cluster port as one that has the id of the
// cluster and is no member.
func (e *ensemble) stranger(to string) slimcppb.ReplicaServiceClient {
	return slimcppb.NewReplicaServiceClient(e.nonMemberConn(to))
}

func (e *ensemble) nonMemberConn(to string) *grpc.ClientConn {
	e.tb.Helper()
	return e.connAs(to, e.replicas[to].ClusterID(), "stranger-00000001")
}

// connAs connects to a replica's cluster port under an id.
func (e *ensemble) connAs(to, clusterID, id string) *grpc.ClientConn {
	e.tb.Helper()
	port := e.callerPort(&slimcppb.Hello{ClusterId: clusterID, ReplicaId: id, BootId: "boot", Advertise: "stranger:1"})
	conn, err := grpc.NewClient("passthrough:///"+to+":1", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, _, err := port.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, address)
			return conn, err
		}))
	if err != nil {
		e.tb.Fatal(err)
	}
	e.tb.Cleanup(func() { _ = conn.Close() })
	return conn
}

// The id of a cluster is no secret, and makes nobody a member.
func TestNonMembersMayOnlyAskToJoin(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b")
	stranger := e.stranger(e.leader())
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	if _, err := stranger.Describe(ctx, &slimcppb.DescribeRequest{}); err != nil {
		t.Errorf("what anybody may ask: %v", err)
	}
	for what, call := range map[string]func() error{
		"propose": func() error { _, err := stranger.Propose(ctx, &slimcppb.ProposeRequest{}); return err },
		"confirm": func() error { _, err := stranger.Confirm(ctx, &slimcppb.ConfirmRequest{}); return err },
		"index":   func() error { _, err := stranger.ReadIndex(ctx, &slimcppb.ReadIndexRequest{}); return err },
		"removal notice": func() error {
			_, err := stranger.Farewell(ctx, &slimcppb.RemovalNoticeRequest{ReplicaId: e.replicas[e.leader()].ReplicaID()})
			return err
		},
	} {
		if err := call(); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// What strangers send is bounded before it is read: small messages in gzip would fill the
// memory, and of what they may not call nothing is read at all.
func TestNonMembersMessagesAreBounded(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a", "b")
	conn := e.nonMemberConn(e.leader())
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	stranger := slimcppb.NewReplicaServiceClient(conn)
	request := &slimcppb.DescribeRequest{}
	request.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), 1))
	if _, err := stranger.Describe(ctx, request); err != nil {
		t.Errorf("a short message: %v", err)
	}
	if _, err := stranger.Describe(ctx, request, grpc.UseCompressor(gzip.Name)); err == nil {
		t.Error("a compressed message was taken")
	}
	request.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 1000, protowire.BytesType), make([]byte, 1<<20)))
	if _, err := stranger.Describe(ctx, request); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a long message: %v", err)
	}
	ctx, cancel = context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	unsent, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, slimcppb.ReplicaService_Propose_FullMethodName)
	if err != nil {
		t.Fatal(err)
	}
	if err := unsent.RecvMsg(&slimcppb.ProposeResponse{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a call without its request: %v", err)
	}
}

// What no replica could apply would end all of them, at each start again: a leader
// looks at what another replica has encoded before it is in the log.
func TestForwardedGarbageDoesNotEnterTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var entered atomic.Int32
		e.formWatched(func(command *slimcppb.Command) {
			if command.GetPayload() == nil || command.GetRegisterNode() != nil {
				entered.Add(1)
			}
		})
		encode := func(command *slimcppb.Command) []byte {
			encoded, err := proto.Marshal(command)
			if err != nil {
				t.Fatal(err)
			}
			return encoded
		}
		good := register(3)
		good.Schema, good.Generation = 1, e.replicas["b"].View().Generation()
		newer, decided, unknown := register(1), register(2), encode(&slimcppb.Command{RequestId: "x"})
		newer.Schema, decided.Term = 1000, 1
		unknown = protowire.AppendBytes(protowire.AppendTag(unknown, 1000, protowire.BytesType), []byte("a kind of later"))
		conn, _, err := e.replicas["b"].LeaderConn(false)
		if err != nil {
			t.Fatal(err)
		}
		commands := [][]byte{[]byte("garbage"), nil, {0x0a, 0xff}, encode(newer), encode(decided), unknown, encode(good)}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		response, err := slimcppb.NewReplicaServiceClient(conn).Propose(ctx, &slimcppb.ProposeRequest{Commands: commands})
		if err != nil {
			t.Fatal(err)
		}
		for i, outcome := range response.GetOutcomes() {
			want := slimcppb.ProposalError_PROPOSAL_ERROR_INVALID
			if i == len(commands)-1 {
				want = slimcppb.ProposalError_PROPOSAL_ERROR_NONE
			}
			if outcome.GetError() != want {
				t.Errorf("command %d: %v", i, outcome)
			}
		}
		if added := entered.Load(); added != 1 {
			t.Errorf("%d commands entered the log for one good command", added)
		}
		for name, replica := range e.replicas {
			view, err := replica.Read(t.Context())
			if err != nil || !hasNode(view, 3) {
				t.Errorf("%s: %v, %v", name, replica.Err(), err)
			}
		}
	})
}

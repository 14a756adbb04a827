package rpcnet

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/parts"
	"github.com/slim-cp/slim-cp/cluster/peer"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxPeerMessage bounds a message that a member sends with its call. The longest is
	// a batch of proposals; what is longer comes in parts.
	maxPeerMessage = 640 << 10
	// maxPeerHeaders bounds the metadata of a call.
	maxPeerHeaders = 64 << 10
	// maxPeerStreams bounds the calls on one connection.
	maxPeerStreams = 256
	// peerWindow is what is read of a call before its receiver asks for it.
	peerWindow = 256 << 10

	// maxSmall bounds a message that has no list.
	maxSmall = 64 << 10
	// maxBatch bounds a batch of proposals: as much as shares an entry, or one command.
	maxBatch = propose.MaxEntryBytes + propose.MaxFillBytes + propose.MaxEntryCommands*8
	// maxWhole bounds a message that would come in parts if it were longer.
	maxWhole = parts.Bytes + 1<<10
	// maxAttached bounds the first event of a relay, which counts all streams of a
	// replica.
	maxAttached = 512 << 10
	// maxNodeCommand bounds a leader's request to a node at another replica. A node
	// takes 4 MiB.
	maxNodeCommand = 4<<20 + 64<<10
	// maxWholeList bounds a node's list that an older leader answers with.
	maxWholeList = 64 << 20
	// maxOlderMessage bounds a message of a member of a version that sends nothing in
	// parts. From fsm.HistorySchema on there is none.
	maxOlderMessage = parts.MaxBytes
)

// peerCall bounds the messages of a call between replicas.
type peerCall struct {
	request  budget.MessageLimit
	response int // bytes
}

var small = budget.MessageLimit{Bytes: maxSmall, Memory: 2 * maxSmall}

// peerCalls are the calls with messages that are longer, or take more memory, than
// otherCalls says.
var peerCalls = map[string]peerCall{
	slimcppb.ReplicaService_Propose_FullMethodName: {
		request:  budget.MessageLimit{Bytes: maxBatch, Memory: maxBatch + propose.MaxEntryCommands*64 + maxSmall},
		response: 1 << 20, // each outcome may have a text
	},
	slimcppb.RelayService_Events_FullMethodName: {
		request:  budget.MessageLimit{Bytes: maxAttached, Memory: 1 << 20},
		response: maxSmall,
	},
	slimcppb.RelayService_Calls_FullMethodName: {
		request:  budget.MessageLimit{Bytes: maxWhole, Memory: 9 * maxWhole},
		response: maxNodeCommand,
	},
	slimcppb.ClusterService_RestoreSnapshot_FullMethodName: {
		request:  budget.MessageLimit{Bytes: maxWhole, Memory: 2 * maxWhole},
		response: maxSmall,
	},
	slimcppb.NodeListService_NodeList_FullMethodName:                  {request: small, response: maxWhole},
	controlplanepb.ControlPlaneService_ListConnections_FullMethodName: {request: small, response: maxWholeList},
	controlplanepb.ControlPlaneService_ListNodeRoutes_FullMethodName:  {request: small, response: maxWholeList},
}

// otherCalls bounds all other calls.
var otherCalls = peerCall{request: small, response: 1 << 20}

func peerCallOf(method string) peerCall {
	return cmp.Or(peerCalls[method], otherCalls)
}

// requestLimits are the limits of peerCalls by the types of their requests. One that is
// no request of a call has otherCalls's.
var requestLimits = sync.OnceValue(func() map[protoreflect.FullName]budget.MessageLimit {
	limits := map[protoreflect.FullName]budget.MessageLimit{}
	for method, call := range peerCalls {
		if descriptor := methodOf(method); descriptor != nil {
			limits[descriptor.Input().FullName()] = call.request
		}
	}
	return limits
})

// methodOf returns the method of a call's name, nil if there is none.
func methodOf(fullMethod string) protoreflect.MethodDescriptor {
	name := strings.ReplaceAll(fullMethod[1:], "/", ".")
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name)) // It is nil after an error.
	method, _ := found.(protoreflect.MethodDescriptor)
	return method
}

func requestLimit(name protoreflect.FullName) budget.MessageLimit {
	return cmp.Or(requestLimits()[name], otherCalls.request)
}

// limitAnswers bounds what is answered to a call of this replica.
func limitAnswers() []grpc.DialOption {
	limit := func(method string, options []grpc.CallOption) []grpc.CallOption {
		return append([]grpc.CallOption{grpc.MaxCallRecvMsgSize(peerCallOf(method).response)}, options...)
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			return shortenStatus(invoke(ctx, method, request, reply, conn, limit(method, options)...))
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, conn, method, limit(method, options)...)
			if err != nil {
				return nil, shortenStatus(err)
			}
			return answeredStream{stream}, nil
		}),
	}
}

// answeredStream is a call of this replica whose errors are shortened.
type answeredStream struct{ grpc.ClientStream }

// RecvMsg implements grpc.ClientStream.
func (s answeredStream) RecvMsg(message any) error {
	return shortenStatus(s.ClientStream.RecvMsg(message))
}

// shortenStatus shortens what another replica says in an error.
func shortenStatus(err error) error {
	said, ok := status.FromError(err)
	if text := peer.ShortenLines(said.Message()); ok && text != said.Message() {
		return status.Error(said.Code(), text)
	}
	return err
}

// callMemory takes the memory for each call before anything of it is read, and gives it
// back when the call has ended.
type callMemory struct {
	memory *budget.Memory
	// message bounds what is read of one message: as it came, and decompressed.
	message int
}

// callMemoryKey is the context's key of a heldMemory.
type callMemoryKey struct{}

// heldMemory is that of one call. A call that never began ends with its context; one that
// began ends later, with its handler.
type heldMemory struct {
	began   atomic.Bool
	release func()
}

// operatorCalls owns the memory of all calls that replicas pass on for operators. However
// many these are, a replica has memory for its own: it registers nodes by them.
const operatorCalls = "operators"

// passedOn are the services of such calls.
var passedOn = []string{
	slimcppb.NodeListService_ServiceDesc.ServiceName,
	slimcppb.ClusterService_ServiceDesc.ServiceName,
	controlplanepb.ControlPlaneService_ServiceDesc.ServiceName,
}

// take takes the memory of a call of a member.
func (m callMemory) take(ctx context.Context, call *tap.Info) (context.Context, error) {
	service, _, _ := strings.Cut(strings.TrimPrefix(call.FullMethodName, "/"), "/")
	if slices.Contains(passedOn, service) {
		return m.takeFor(ctx, call, operatorCalls)
	}
	return m.takeFor(ctx, call, callerHello(ctx).GetReplicaId())
}

func (m callMemory) takeFor(ctx context.Context, call *tap.Info, caller string) (context.Context, error) {
	release, ok := m.memory.TryAcquire(caller, 2*m.message+maxPeerHeaders+peerCallOf(call.FullMethodName).request.Memory)
	if !ok {
		return nil, status.Errorf(codes.ResourceExhausted, "there is no memory left for more calls of %q", caller)
	}
	held := &heldMemory{release: release}
	context.AfterFunc(ctx, func() {
		if !held.began.Load() {
			release()
		}
	})
	return context.WithValue(ctx, callMemoryKey{}, held), nil
}

// TagRPC implements stats.Handler.
func (callMemory) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleRPC implements stats.Handler.
func (callMemory) HandleRPC(ctx context.Context, event stats.RPCStats) {
	held, ok := ctx.Value(callMemoryKey{}).(*heldMemory)
	if !ok {
		return
	}
	switch event.(type) {
	case *stats.Begin:
		held.began.Store(true)
	case *stats.End:
		held.release()
	}
}

// TagConn implements stats.Handler.
func (callMemory) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements stats.Handler.
func (callMemory) HandleConn(context.Context, stats.ConnStats) {}

package northbound

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster"
)

const (
	// maxRequestBytes bounds a message of a caller, 1 MiB: no change is larger than a
	// command of the log may be, and a snapshot comes in parts.
	maxRequestBytes = 2 * cluster.MaxCommandBytes
	// streamWindow is what a caller can send before its request is read. Left to gRPC, it
	// grows to 16 MiB.
	streamWindow = 64 << 10
	// maxAnswerBytes bounds a message to a caller. The largest is a node's own table.
	maxAnswerBytes = 64 << 20
	// maxHeaderBytes bounds the metadata of a call.
	maxHeaderBytes = 64 << 10
	// maxConcurrentStreams bounds the calls of one connection: each list holds a
	// view.
	maxConcurrentStreams = 256
	// keepaliveTime and keepaliveTimeout end the calls of a client that is gone
	// without a word; its lists would hold their views for hours.
	keepaliveTime    = 20 * time.Second
	keepaliveTimeout = 10 * time.Second
	// streamWorkers answer calls on stacks that have grown already: a goroutine for
	// each call copies its stack several times on the way to the log. Calls beyond
	// them get a goroutine.
	streamWorkers = 128
	// minClientKeepalive is how often a client may ping before it is cut off.
	minClientKeepalive = 5 * time.Second
)

// NewServer returns a gRPC server with the services of the operator API, health
// and reflection.
// Access says who may do what; health and reflection are for everybody. The options come
// on top, for instance the transport's credentials.
func NewServer(service *Service, health *Health, access Access, options ...grpc.ServerOption) *grpc.Server {
	return NewLiveServer(service, health, NewLiveAccess(access), options...)
}

// NewLiveServer is NewServer for a listener whose roles may be replaced.
func NewLiveServer(service *Service, health *Health, access *LiveAccess, options ...grpc.ServerOption) *grpc.Server {
	server := grpc.NewServer(append([]grpc.ServerOption{
		grpc.ChainUnaryInterceptor(unaryWords),
		grpc.ChainStreamInterceptor(streamWords),
		grpc.MaxRecvMsgSize(maxRequestBytes),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(maxRequestBytes),
		grpc.MaxSendMsgSize(maxAnswerBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ForceServerCodecV2(budget.Codec()),
		budget.NoCompression(),
		budget.SmallReadBuffer(),
		grpc.InTapHandle(budget.Opened),
		grpc.ChainStreamInterceptor(budget.HoldStream),
		grpc.MaxConcurrentStreams(maxConcurrentStreams),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minClientKeepalive, PermitWithoutStream: true}),
	}, options...)...)
	// Strangers must not use up the operators' calls: a call counts for all only after its
	// login, and health and reflection are counted apart.
	guard := guarded{server, service, access.callerOf}
	calls := intercepted{server, []interceptor{service.limitHosts(), guard.serve, access.recheck(service), service.limitAll(), service.limitLists()}}
	service.register(answerStreams{calls, access.endRevoked(service)})
	RegisterIntrospection(intercepted{server, []interceptor{service.limitHosts(), service.limitAll()}}, health)
	return server
}

package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/encoding/gzip" // older followers compress their answers
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/parts"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// reachedWithin is how long ago a replica may have been heard of to count as
// reached (protocol C7).
const reachedWithin = time.Second

// LeaderProposer is what a Router needs of a replica. cluster.Replica is one.
type LeaderProposer interface {
	ReplicaID() string
	BootID() string
	// ProposeAsLeader commits a command under a term, and fails if this replica
	// does not lead in that term.
	ProposeAsLeader(ctx context.Context, term uint64, command *slimcppb.Command) (fsm.Result, error)
}

// RouterOptions configure a Router.
type RouterOptions struct {
	Service  *southbound.Service
	Proposer LeaderProposer
	Store    *fsm.Store
	Logger   hclog.Logger
	// Memory is for long answers of other replicas; nil: as much as without a limit of
	// memory.
	Memory *budget.Memory
}

// Router reaches the streams of the whole fleet from the replica that leads: its
// own through the Service, those of the others through their relays. It also ends
// the sessions of replicas that cannot be reached any more (protocol D2).
type Router struct {
	service  *southbound.Service
	proposer LeaderProposer
	store    *fsm.Store
	logger   hclog.Logger
	memory   *budget.Memory
	hooks    atomic.Pointer[southbound.Hooks]

	registry atomic.Pointer[registry] // nil: this replica does not lead
}

// NewRouter returns a router that refuses relays until Run.
func NewRouter(options RouterOptions) *Router {
	options.Logger = cmp.Or(options.Logger, hclog.NewNullLogger())
	return &Router{
		service: options.Service, proposer: options.Proposer, store: options.Store, logger: options.Logger,
		memory: cmp.Or(options.Memory, budget.NewAnswersMemory(0)),
	}
}

// Register adds the relays' service to the cluster port. Its callers are known by
// cluster.CallerReplica.
func (r *Router) Register(registrar grpc.ServiceRegistrar) {
	slimcppb.RegisterRelayServiceServer(registrar, relayServer{router: r})
}

// Run takes care of the replicas and their sessions during one leadership. It
// returns when the context has ended and every relay was let go.
func (r *Router) Run(ctx context.Context, term uint64) {
	c := newRegistry(ctx, r, term)
	r.registry.Store(c)
	c.run()
	r.registry.Store(nil)
	c.close()
}

func (r *Router) leading() *registry { return r.registry.Load() }

// Observe is Service.Observe for the sessions of all replicas. Of those of other
// replicas only the last observer is told, and of their ends nobody: the state has
// them.
func (r *Router) Observe(hooks *southbound.Hooks) (stop func()) {
	r.hooks.Store(hooks)
	stopOwn := r.service.Observe(hooks)
	return func() {
		r.hooks.CompareAndSwap(hooks, nil)
		stopOwn()
	}
}

func (r *Router) sessionReady(session southbound.Session) {
	if hooks := r.hooks.Load(); hooks != nil && hooks.Ready != nil {
		hooks.Ready(session.NodeID, session.Name)
	}
}

func (r *Router) sessionBurst(nodeID string, session fsm.SessionName) {
	if hooks := r.hooks.Load(); hooks != nil && hooks.Burst != nil {
		hooks.Burst(nodeID, session)
	}
}

func (r *Router) routeQueries(nodeID string, session fsm.SessionName, queries []*slimcppb.RouteQuery) {
	if hooks := r.hooks.Load(); hooks != nil && hooks.RouteQueries != nil {
		hooks.RouteQueries(nodeID, session, queries)
	}
}

func (r *Router) missedBeat(nodeID string, session fsm.SessionName) {
	if hooks := r.hooks.Load(); hooks != nil && hooks.MissedBeat != nil {
		hooks.MissedBeat(nodeID, session)
	}
}

func (r *Router) replicaAttached(replicaID string) {
	if hooks := r.hooks.Load(); hooks != nil && hooks.Attached != nil {
		hooks.Attached(replicaID)
	}
}

// Call is Service.Call wherever the stream is. A call to a replica that cannot be
// reached, or could not before the answer came, ends with ErrUnreachable.
func (r *Router) Call(call southbound.Call, done func(southbound.Answer)) {
	answered := func(answer southbound.Answer) {
		if errors.Is(answer.Err, southbound.ErrSessionDenied) { // Such a session is over (protocol S4).
			if c := r.leading(); c != nil {
				c.lose(call.Session, slimcppb.LossReason_LOSS_REASON_ENDED)
			}
		}
		done(answer)
	}
	if call.Session.ReplicaID == r.proposer.ReplicaID() {
		r.service.Call(call, answered)
		return
	}
	message, err := callToProto(call)
	if err != nil {
		go done(southbound.Answer{Err: fmt.Errorf("encode the command: %w", err)})
		return
	}
	r.relay(call.Session, message, relayedCall{done: answered, late: call.Late, silent: call.Silent})
}

// relay sends a request to the replica of a session. The call's done is called once,
// from another goroutine.
func (r *Router) relay(session fsm.SessionName, message *slimcppb.RelayCall, call relayedCall) {
	a := r.attachmentOf(session.ReplicaID)
	if a == nil {
		go call.done(southbound.Answer{Err: southbound.ErrUnreachable})
		return
	}
	a.call(message, call)
}

func (r *Router) attachmentOf(replicaID string) *attachment {
	if c := r.leading(); c != nil {
		return c.attachmentOf(replicaID)
	}
	return nil
}

// FirstCommand is Service.FirstCommand wherever the stream is.
func (r *Router) FirstCommand(session fsm.SessionName) (southbound.First, bool) {
	if session.ReplicaID == r.proposer.ReplicaID() {
		return r.service.FirstCommand(session)
	}
	a := r.attachmentOf(session.ReplicaID)
	if a == nil {
		return southbound.First{}, false
	}
	return a.firstCommand(session)
}

// End is Service.End wherever the stream is.
func (r *Router) End(term uint64, session fsm.SessionName, notify bool, done func(error)) {
	if session.ReplicaID == r.proposer.ReplicaID() {
		r.service.End(term, session, notify, done)
		return
	}
	kind := slimcppb.CallKind_CALL_KIND_END
	if notify {
		kind = slimcppb.CallKind_CALL_KIND_END_NOTIFY
	}
	message := &slimcppb.RelayCall{Kind: kind, Term: term, Session: session.Proto()}
	r.relay(session, message, relayedCall{done: func(answer southbound.Answer) { done(answer.Err) }})
}

// Reached reports whether a replica was heard of within the last second (protocol
// C7).
func (r *Router) Reached(replicaID string) bool {
	if replicaID == r.proposer.ReplicaID() {
		return true
	}
	a := r.attachmentOf(replicaID)
	return a != nil && a.silentFor() <= reachedWithin
}

// relayServer serves the relays of the other replicas.
type relayServer struct {
	slimcppb.UnimplementedRelayServiceServer
	router *Router
}

var errNotLeading = status.Error(codes.Unavailable, "this replica does not lead")

// Events serves the events of one attachment, which lives as long as the stream.
func (s relayServer) Events(stream slimcppb.RelayService_EventsServer) error {
	c := s.router.leading()
	if c == nil {
		return errNotLeading
	}
	a := newAttachment(c, cluster.CallerReplica(stream.Context()))
	defer a.end(errRelayEnded)
	if a.replicaID == "" {
		return status.Error(codes.PermissionDenied, "only replicas may attach")
	}
	// gRPC ends Recv when this handler has returned.
	go func() { a.end(a.receiveEvents(stream)) }()
	return a.sendSignals(stream)
}

// Calls serves the calls of an attachment.
func (s relayServer) Calls(stream slimcppb.RelayService_CallsServer) error {
	c := s.router.leading()
	if c == nil {
		return errNotLeading
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	a := c.attachmentOf(cluster.CallerReplica(stream.Context()))
	if a == nil || a.token != first.GetToken() {
		return status.Error(codes.FailedPrecondition, "there is no such attachment")
	}
	defer a.end(errRelayEnded)
	a.beginCalls()
	go func() { a.end(receive(a, parts.MaxBytes, stream.Recv, a.settle)) }()
	if err := a.calls.sendAll(a.ctx, stream.Send); err != nil {
		return err
	}
	return a.cause()
}

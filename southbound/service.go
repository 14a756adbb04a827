package southbound

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/keyring"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/internal/neighbours"
	"github.com/slim-cp/slim-cp/tracing"
)

const (
	// DefaultMaxReceiveBytes bounds one message of a node. Nodes report every
	// connection in one message.
	DefaultMaxReceiveBytes = 64 << 20
	// maxHeaderBytes bounds the metadata of a stream.
	maxHeaderBytes = 64 << 10
	// maxConcurrentStreams bounds those of one connection.
	maxConcurrentStreams = 1000
	// streamWindowBytes is how far a node may send ahead. Left to gRPC it grows to 16 MiB, and costs
	// a ping for each message.
	streamWindowBytes = 256 << 10
	// connectionWindowBytes does not limit memory: gRPC renews this window as bytes arrive.
	// A large one halves the window updates that a route list costs.
	connectionWindowBytes = 16 << 20

	keepaliveTime    = 10 * time.Second // protocol X8
	keepaliveTimeout = 5 * time.Second
)

// Proposer is what southbound needs of a replica.
type Proposer interface {
	ReplicaID() string
	BootID() string
	// Propose returns what Apply answered. An error that is
	// cluster.ErrUnknownOutcome leaves open whether the command takes effect;
	// after any other error it was surely not proposed.
	Propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error)
	// Read is linearizable: without a leader it fails.
	Read(ctx context.Context) (*fsm.View, error)
	LeaderKnown() (known bool, since time.Time)
}

// Options configure a Service.
type Options struct {
	Proposer Proposer
	// Store is the replica's own copy of the state.
	Store  *fsm.Store
	Logger hclog.Logger
	// Authenticator judges registrations; nil: by the kind of authentication and
	// the secrets in the state.
	Authenticator Authenticator
	// SVIDs judges the tokens of nodes that register with SPIRE; nil: they wait.
	SVIDs SVIDs
	// Keyring decrypts the secrets of groups.
	Keyring keyring.Keyring
	// Tracer records the changes of nodes; it may be nil.
	Tracer *tracing.Tracer
	// Roster may be nil: then sidecars learn of no replica.
	Roster Roster
	// SetTraffic takes what the sidecar of a session has counted on its links. It must not block. If it is
	// nil, sidecars report no traffic.
	SetTraffic func(counter uint64, report *slimcppb.TrafficReport)
	Limits     Limits
	// MaxReceiveBytes is DefaultMaxReceiveBytes if it is 0.
	MaxReceiveBytes int
	// MaxPending is DefaultMaxPending if it is 0.
	MaxPending int
	// Ready reports whether a sidecar should leave a silent replica for this one. It must not block. If it
	// is nil, the replica is ready until it drains.
	Ready func() bool
}

// Hooks are told what happens to sessions on this replica. They are called from
// a stream's own goroutine and must not block.
type Hooks struct {
	// Ready: the session can be called, and FirstCommand knows it. The state
	// need not have it yet.
	Ready func(nodeID string, session fsm.SessionName)
	// Ended: the session's stream has ended; calls fail.
	Ended func(nodeID string, session fsm.SessionName)
	// Burst: the node has said so much so fast that it may have dropped some of
	// it, and is quiet now: its lists tell what is true (protocol N8).
	Burst func(nodeID string, session fsm.SessionName)
	// MissedBeat is called each second while the sidecar of a gateway owes the return of a beat (protocol B4).
	MissedBeat func(nodeID string, session fsm.SessionName)
	// RouteQueries gets what a sidecar asks the leader (protocol H14). It must not change the queries.
	RouteQueries func(nodeID string, session fsm.SessionName, queries []*slimcppb.RouteQuery)
	// Attached: another replica was reached, for the first time or again. Only a
	// Router tells it.
	Attached func(replicaID string)
}

type sessionHook = func(nodeID string, session fsm.SessionName)

// Service serves the nodes' control channel. Create it with New.
type Service struct {
	controllerpb.UnimplementedControllerServiceServer

	proposer        Proposer
	tracer          *tracing.Tracer
	store           *fsm.Store
	authenticator   Authenticator
	logger          hclog.Logger
	maxReceiveBytes int
	maxPending      int
	limits          limiter
	created         time.Time
	ready           func() bool

	counter        atomic.Uint64 // of session names
	stats          stats
	loggedHeldBack atomic.Bool
	lostSessions   *LostSessions
	lockouts       lockouts
	neighbours     *neighbours.Directory
	roster         *rosterLink // It is nil without Options.Roster.
	setTraffic     func(counter uint64, report *slimcppb.TrafficReport)
	quarantine     *room
	flapping       flappingNodes
	batcher        registrationBatcher
	beating        beatingStreams
	// unregistered are the streams that have their headers and no answer yet.
	unregistered *room

	draining   context.Context // It ends when Drain is called.
	beginDrain context.CancelFunc
	background context.Context // ends with Close
	stop       context.CancelFunc
	running    sync.WaitGroup

	mu sync.Mutex
	// sessions that can be called; a stream is here under its present name.
	sessions map[fsm.SessionName]*stream
	// streams are all that are open, registered or not.
	streams map[*stream]struct{}
	// names are of the streams that were registered or are to be, also of those that
	// have ended and whose final messages are being proposed.
	names map[fsm.SessionName]*stream
	// ofNode are the same streams, by node id.
	ofNode map[string][]*stream
	// idle is closed when the last stream has ended, and replaced.
	idle chan struct{}
	// leaderTerm is the highest of a leader that was seen (protocol C14).
	leaderTerm uint64
	// rejected are nodes that were answered, then refused by the leader
	// (protocol A5).
	rejected map[string]struct{}

	observersMu sync.Mutex
	observers   []*Hooks // replaced, never changed
}

// New returns a service that follows the store. Close it when its streams have
// ended.
func New(options Options) *Service {
	s := &Service{
		proposer:        options.Proposer,
		tracer:          options.Tracer,
		store:           options.Store,
		authenticator:   cmp.Or[Authenticator](options.Authenticator, fleetAuthenticator{svids: options.SVIDs, keyring: options.Keyring}),
		logger:          cmp.Or(options.Logger, hclog.NewNullLogger()),
		maxReceiveBytes: cmp.Or(options.MaxReceiveBytes, DefaultMaxReceiveBytes),
		maxPending:      cmp.Or(options.MaxPending, DefaultMaxPending),
		limits:          newLimiter(options.Limits),
		created:         time.Now(),
		ready:           options.Ready,
		beating:         beatingStreams{streams: map[*stream]struct{}{}},
		lockouts:        lockouts{store: options.Store, ready: make(chan struct{}, 1)},
		neighbours:      neighbours.New(options.Store.View, options.Keyring),
		quarantine:      newRoom(maxQuarantined),
		unregistered:    newRoom(maxUnregistered),
		sessions:        map[fsm.SessionName]*stream{},
		streams:         map[*stream]struct{}{},
		names:           map[fsm.SessionName]*stream{},
		ofNode:          map[string][]*stream{},
		idle:            make(chan struct{}),
		rejected:        map[string]struct{}{},
	}
	s.background, s.stop = context.WithCancel(context.Background())
	s.draining, s.beginDrain = context.WithCancel(context.Background())
	s.lostSessions = NewLostSessions(s.background, s.store, lossWorkers, s.proposer.Propose)
	s.setTraffic = options.SetTraffic
	s.followRoster(options.Roster)
	feed := s.store.Subscribe()
	s.running.Go(func() { s.follow(feed) })
	s.running.Go(s.routeWithoutLeader)
	s.running.Go(func() { s.beating.run(s.background, s.store) })
	s.running.Go(func() { s.neighbours.Run(s.background) })
	s.running.Go(func() { s.lockouts.run(s.background, s.propose) })
	return s
}

// Reached reports whether a replica's streams can be reached: only its own. See
// Router.
func (s *Service) Reached(replicaID string) bool { return replicaID == s.proposer.ReplicaID() }

// Observe has hooks told what happens to sessions from now on, until stop is called.
// Of sessions that were ready before they are not told: see Sessions and Inventory.
func (s *Service) Observe(hooks *Hooks) (stop func()) {
	s.observersMu.Lock()
	defer s.observersMu.Unlock()
	s.observers = append(slices.Clone(s.observers), hooks)
	return func() {
		s.observersMu.Lock()
		defer s.observersMu.Unlock()
		s.observers = slices.DeleteFunc(slices.Clone(s.observers), func(other *Hooks) bool { return other == hooks })
	}
}

// Sessions returns the sessions that can be called.
func (s *Service) Sessions() []fsm.SessionName {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq([]fsm.SessionName{}, maps.Keys(s.sessions))
}

// StreamContext returns the context of a session's call, with its peer and headers. It reports false
// if the session cannot be called.
func (s *Service) StreamContext(session fsm.SessionName) (context.Context, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, ok := s.sessions[session]
	if !ok {
		return nil, false
	}
	return st.ctx, true
}

// SessionCount returns how many sessions can be called.
func (s *Service) SessionCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sessions)
}

// Provisional returns the full ids, in order, of the nodes that are served here
// and whose session is not in the state yet (protocol S6).
func (s *Service) Provisional() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ids []string
	for _, st := range s.sessions {
		if now := st.current(); now.goesOn() && now.admission != sessionRegistered {
			ids = append(ids, st.registration.nodeID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ServerOptions are what the gRPC server of the nodes needs. There is no maximum
// age of a connection: its end would cut the node's links.
func (s *Service) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		// Nodes may ping every second. Answering that with "too many pings" would
		// cost the node its links.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: time.Nanosecond, PermitWithoutStream: true,
		}),
		grpc.MaxRecvMsgSize(s.maxReceiveBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		// A proxy may put many nodes on one connection: it opens another beyond that.
		grpc.MaxConcurrentStreams(maxConcurrentStreams),
		// Nodes do not compress, and a compressed message says nothing of its size.
		budget.NoCompression(),
		budget.SmallReadBuffer(),
		grpc.StaticStreamWindowSize(streamWindowBytes),
		grpc.StaticConnWindowSize(connectionWindowBytes),
		grpc.ForceServerCodecV2(budget.Codec()),
		grpc.InTapHandle(budget.Opened),
	}
}

// Drain ends all streams, spread over a second (protocol A3); listeners were
// paused before. It returns nil when the last one has ended, or the context's
// error. Registrations under way are answered first.
func (s *Service) Drain(ctx context.Context) error {
	s.beginDrain()
	for {
		s.mu.Lock()
		open, idle := len(s.streams), s.idle
		s.mu.Unlock()
		if open == 0 {
			return nil
		}
		select {
		case <-idle:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Service) isDraining() bool { return s.draining.Err() != nil }

// Close stops what the service does beside its streams. Session losses that are
// not committed by then are left to the next LeaderStarted.
func (s *Service) Close() {
	s.stop()
	s.running.Wait()
	s.lostSessions.Wait()
}

// heldBack notes that a stream waits for its headers. The log says it once.
func (s *Service) heldBack() {
	s.stats.heldBack.Add(1)
	if s.loggedHeldBack.CompareAndSwap(false, true) {
		s.logger.Warn("many streams have not registered a node: newer ones wait for their headers", "streams", maxUnregistered)
	}
}

// tell tells whoever observes the sessions.
func (s *Service) tell(hook func(*Hooks) sessionHook, nodeID string, session fsm.SessionName) {
	s.observersMu.Lock()
	observers := s.observers
	s.observersMu.Unlock()
	for _, hooks := range observers {
		if say := hook(hooks); say != nil {
			say(nodeID, session)
		}
	}
}

func (s *Service) sessionReady(nodeID string, session fsm.SessionName) {
	s.tell(func(hooks *Hooks) sessionHook { return hooks.Ready }, nodeID, session)
}

func (s *Service) sessionBurst(nodeID string, session fsm.SessionName) {
	s.tell(func(hooks *Hooks) sessionHook { return hooks.Burst }, nodeID, session)
}

func (s *Service) sessionEnded(nodeID string, session fsm.SessionName) {
	s.tell(func(hooks *Hooks) sessionHook { return hooks.Ended }, nodeID, session)
}

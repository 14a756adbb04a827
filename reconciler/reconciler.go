package reconciler

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"k8s.io/client-go/util/workqueue"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/channels"
	"github.com/slim-cp/slim-cp/reconciler/internal/housekeeping"
	"github.com/slim-cp/slim-cp/reconciler/internal/hubs"
	"github.com/slim-cp/slim-cp/reconciler/internal/linger"
	"github.com/slim-cp/slim-cp/reconciler/internal/liveness"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/routequery"
	"github.com/slim-cp/slim-cp/reconciler/internal/siblings"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/tracing"
)

// Proposer commits what the leadership decided. cluster.Replica is one.
type Proposer interface {
	// ProposeAsLeader commits a command under a term, and fails if this replica
	// does not lead in that term.
	ProposeAsLeader(ctx context.Context, term uint64, command *slimcppb.Command) (fsm.Result, error)
}

// Nodes reaches the streams of the fleet. relay.Router is one; that of a lone
// replica may be its southbound.Service.
type Nodes interface {
	Call(call southbound.Call, done func(southbound.Answer))
	FirstCommand(session fsm.SessionName) (southbound.First, bool)
	End(term uint64, session fsm.SessionName, notify bool, done func(error))
	Observe(hooks *southbound.Hooks) (stop func())
	// Reached reports whether a replica was heard of a moment ago (protocol C7).
	Reached(replicaID string) bool
}

// Options are the settings of the work queues; the zero value of a field stands
// for its default.
type Options struct {
	Proposer Proposer
	Nodes    Nodes
	Store    *fsm.Store
	Logger   hclog.Logger
	Tracer   *tracing.Tracer // may be nil

	// Workers per queue; default 4.
	Workers int
	// MaxRequeues is how often a node is tried again after failures before it
	// waits for the next event, session or sweep; default 15.
	MaxRequeues int
	// BaseRetryDelay is the first back-off; default 200 ms.
	BaseRetryDelay time.Duration
	// ReconcilePeriod is the time of a sweep of all nodes; 0 disables it.
	ReconcilePeriod time.Duration
	// OrphanDetection removes connections that the control plane does not know.
	OrphanDetection bool
	// DepartureHold is how long nobody departs after a leader change or when a
	// replica was reached (protocol D3); default 10 s.
	DepartureHold time.Duration
	// LongList is from how many names on a driver begins without its node's route list
	// where it can (protocol C15); default 1,000. A shorter list costs less than the wait.
	LongList int
	// Strict makes a mistake of the reconciler's own code a panic, where a leader would log it and go on.
	Strict bool
}

const (
	// DefaultWorkers is the default of Options.Workers.
	DefaultWorkers = 4
	// DefaultMaxRequeues is the default of Options.MaxRequeues.
	DefaultMaxRequeues = 15
	// DefaultBaseRetryDelay is the default of Options.BaseRetryDelay.
	DefaultBaseRetryDelay = 200 * time.Millisecond

	// DefaultDepartureHold is the default of Options.DepartureHold.
	DefaultDepartureHold = 10 * time.Second

	defaultLongList = 1000
	proposeTimeout  = 10 * time.Second
)

// ErrNotLeading is the error of a request that only a leader can serve.
var ErrNotLeading = errors.New("this replica does not lead")

// Reconciler makes the drivers of a leadership while there is one.
type Reconciler struct {
	options     Options
	counters    *counters
	generations generations
	leader      atomic.Pointer[leadership] // nil while this replica does not lead
}

// New returns a reconciler that does nothing until Run.
func New(options Options) *Reconciler {
	if options.Workers < 1 {
		options.Workers = DefaultWorkers
	}
	if options.BaseRetryDelay <= 0 {
		options.BaseRetryDelay = DefaultBaseRetryDelay
	}
	if options.DepartureHold <= 0 {
		options.DepartureHold = DefaultDepartureHold
	}
	if options.LongList < 1 {
		options.LongList = defaultLongList
	}
	if options.Logger == nil {
		options.Logger = hclog.NewNullLogger()
	}
	return &Reconciler{options: options, counters: newCounters()}
}

// Run does the work of one leadership until the context ends. It returns when
// all of its goroutines have.
func (r *Reconciler) Run(ctx context.Context, term uint64) {
	l := newLeadership(r.options, term)
	l.counters = r.counters
	if l.generations = &r.generations; l.generations.restored(l.view()) {
		l.deletions.Begin(r.options.DepartureHold)
		l.late.begin(l.view())
	}
	r.leader.Store(l)
	defer r.leader.Store(nil)
	l.run(ctx)
}

// driverOf returns the driver of a node, if this replica leads and the node is connected.
func (r *Reconciler) driverOf(nodeID string) (*driver, error) {
	l := r.leader.Load()
	if l == nil {
		return nil, ErrNotLeading
	}
	if d, ok := l.driver(nodeID); ok {
		return d, nil
	}
	return nil, ErrNotConnected
}

// queue is a work queue keyed by node id: each id at most once, never with two
// workers, and added again if it changes while it is being worked on.
type queue = workqueue.TypedDelayingInterface[string]

// leadership is everything that lives as long as one term of leading.
type leadership struct {
	Options
	counters *counters
	term     uint64
	// found are the sessions that were there when the work began. Nothing is
	// written to it afterwards.
	found map[fsm.SessionName]struct{}
	// inherited has all that earlier leaders knew, until the first drivers are made.
	inherited *fsm.View

	links  queue
	routes queue
	timers workqueue.TypedDelayingInterface[timer]

	outbox       *outbox
	undeletable  *undeletableLog
	channels     *channels.Registry
	keptOut      *keptOut
	lists        *resync.Limiter
	liveness     *liveness.Tracker
	hubs         *hubs.Watcher
	housekeeping *housekeeping.Keeper
	silence      *slot.Judge
	releases     *release.Board
	moves        release.MoveClock
	siblings     *siblings.Watcher
	queries      *routequery.Tracker
	withdrawals  *linger.Board

	// harmless watches the services of undeletable routes that mislead nothing so far (protocol N6), and
	// unproven watches those of routes whose deletion no list has proven (protocol C2).
	harmless, unproven *serviceWatch

	generations *generations
	deletions   release.RestoreHold
	late        lateSites

	// current is the view up to which every change was handed to the drivers.
	current atomic.Pointer[fsm.View]
	// changedAt is the index of the last view in which names, links or trees had changed.
	changedAt atomic.Uint64
	// lastClosed is the id of the link that a node has ended last. It tells a moved link to go
	// on a commit earlier than the state does.
	lastClosed atomic.Value
	sums       nameSums
	// forwarders is for the goroutine that follows the state.
	forwarders *forwarderCache
	// heritages wait for the return of held nodes, by node id. They are for the same goroutine.
	heritages map[string]*heritage

	// mu guards the following fields. It is taken before a driver's own lock,
	// never after.
	mu      sync.Mutex
	drivers map[string]*driver
	// dials are of links that are connecting, by link id.
	dials map[string]dial
	// drains has the link that each drained node's next move waits for, by node id.
	drains map[string]drainWait
}

func newLeadership(options Options, term uint64) *leadership {
	l := &leadership{
		Options:    options,
		counters:   newCounters(),
		term:       term,
		links:      newQueue[string]("links"),
		routes:     newQueue[string]("routes"),
		timers:     newQueue[timer]("timers"),
		drivers:    map[string]*driver{},
		drains:     map[string]drainWait{},
		dials:      map[string]dial{},
		forwarders: &forwarderCache{},
		heritages:  map[string]*heritage{},
		sums:       nameSums{seed: maphash.MakeSeed()},
	}
	l.inherited = options.Store.TakeInherited(term)
	view := options.Store.View()
	l.found = sessions(view)
	l.current.Store(view)
	l.outbox = &outbox{view: l.view, propose: l.propose, ready: make(chan struct{}, 1), slots: make(chan struct{}, outboxParallel)}
	l.undeletable = newUndeletableLog()
	l.harmless, l.unproven = newServiceWatch(timerMark), newServiceWatch(timerUnproven)
	l.channels = channels.New()
	l.keptOut = &keptOut{names: map[string]outside{}, lookLater: func() { l.timers.AddAfter(timer{kind: timerRoom}, roomPause) }}
	l.late.review = l.reviewRoutes
	l.lists = l.newLimiter()
	l.releases, l.liveness, l.siblings = l.newBoard(view), l.newTracker(), l.newSiblingWatcher()
	l.queries, l.withdrawals = l.newQueryTracker(), l.newLingerBoard()
	l.hubs = l.newHubWatcher()
	l.housekeeping = housekeeping.New(housekeeping.Options{Store: options.Store, Propose: l.propose, Logger: options.Logger})
	l.silence = slot.NewJudge(options.Logger)
	return l
}

// sessions returns the names of all sessions.
func sessions(view *fsm.View) map[fsm.SessionName]struct{} {
	names := map[fsm.SessionName]struct{}{}
	for node := range view.Nodes() {
		for _, session := range node.Sessions {
			names[session.Name] = struct{}{}
		}
	}
	return names
}

func (l *leadership) run(ctx context.Context) {
	feed := l.Store.Subscribe()
	defer feed.Close()
	defer l.Nodes.Observe(&southbound.Hooks{
		Ready: l.sessionReady,
		// A node drops announcements when it has many at once (protocol N8).
		Burst:        func(nodeID string, _ fsm.SessionName) { l.read(nodeID, resync.Burst) },
		Attached:     func(string) { l.liveness.Postpone() },
		RouteQueries: l.queries.Ask,
	})()
	var group sync.WaitGroup
	group.Go(func() { l.follow(ctx, feed) })
	group.Go(func() { l.outbox.run(ctx) })
	group.Go(func() { l.sweep(ctx) })
	group.Go(func() { l.queries.Run(ctx) })
	group.Go(func() { l.hubs.Run(ctx) })
	group.Go(func() { l.siblings.Run(ctx) })
	group.Go(func() { l.housekeeping.Run(ctx) })
	for range l.Workers {
		group.Go(func() { work(l.links, func(id string) { l.reconcile(id, slot.Links) }) })
		group.Go(func() { work(l.routes, func(id string) { l.reconcile(id, slot.Routes) }) })
	}
	group.Go(func() { work(l.timers, l.tick) })
	<-ctx.Done()
	l.shutDownQueues()
	group.Wait()
	l.stopDrivers()
}

// sessionReady looks at a node whose stream can be called.
func (l *leadership) sessionReady(nodeID string, session fsm.SessionName) {
	if node, ok := l.view().Node(nodeID); ok && node.State == fsm.NodeLeaving {
		l.Nodes.End(l.term, session, true, func(error) {})
		return
	}
	l.enqueue(nodeID)
}

func newQueue[K comparable](name string) workqueue.TypedDelayingInterface[K] {
	return workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[K]{Name: name})
}

func (l *leadership) shutDownQueues() {
	l.links.ShutDown()
	l.routes.ShutDown()
	l.timers.ShutDown()
}

// work serves a queue until it is shut down.
func work[K comparable](q workqueue.TypedDelayingInterface[K], serve func(K)) {
	for {
		id, shutdown := q.Get()
		if shutdown {
			return
		}
		serve(id)
		q.Done(id)
		runtime.Gosched() // or a command waits for its writer until the queue is empty
	}
}

// view is what the drivers compare with: every change up to its index has
// reached them.
func (l *leadership) view() *fsm.View { return l.current.Load() }

func (l *leadership) driver(id string) (*driver, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d, ok := l.drivers[id]
	return d, ok
}

// driversWhere returns the drivers that are chosen. chosen runs with l.mu held.
func (l *leadership) driversWhere(chosen func(*driver) bool) (drivers []*driver) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range l.drivers {
		if chosen(d) {
			drivers = append(drivers, d)
		}
	}
	return drivers
}

func (l *leadership) stopDrivers() {
	l.mu.Lock()
	drivers := l.drivers
	l.drivers = map[string]*driver{}
	l.mu.Unlock()
	for _, d := range drivers {
		d.stop(ErrNotLeading)
	}
}

func (l *leadership) reconcile(id string, what slot.Work) {
	if d, ok := l.driver(id); ok {
		d.reconcile(what)
	}
}

// reviewRoutes has a node compare all its routes after a delay. It takes no lock.
func (l *leadership) reviewRoutes(id string, delay time.Duration) {
	if hasSession(l.view(), id) {
		l.timers.AddAfter(timerKey(timerMark, id), delay)
	} else {
		l.timers.AddAfter(timerKey(timerNode, id), delay)
	}
}

// enqueue asks both queues to look at a node.
func (l *leadership) enqueue(id string) {
	l.links.Add(id)
	l.routes.Add(id)
}

// propose commits a command under this leadership's term.
func (l *leadership) propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if command.Generation == 0 {
		command.Generation = l.Store.View().Generation()
	}
	result, err := l.Proposer.ProposeAsLeader(ctx, l.term, command)
	return result, cmp.Or(err, result.Err)
}

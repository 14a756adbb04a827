package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/console"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/roster"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/keyring"
	"github.com/slim-cp/slim-cp/logging"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/server/fleetfile"
	"github.com/slim-cp/slim-cp/server/snapshots"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/relay"
	"github.com/slim-cp/slim-cp/spire"
	"github.com/slim-cp/slim-cp/tracing"
	"github.com/slim-cp/slim-cp/watch"
)

// readyTimeout is how long the start waits for a leader before it says that the
// southbound listeners are paused, and goes on waiting.
const readyTimeout = 10 * time.Second

// warningInterval is how often the leader logs what is wrong with the fleet.
const warningInterval = time.Minute

// startedLine is printed when nodes are let in: scripts wait for it, as they do for
// upstream's.
const startedLine = "control plane started"

// Options configure a server.
type Options struct {
	Config *config.Config
	// Reload reads the configuration file again. What it returns is used upon each value of
	// Hangups; at other times it only tells whether a restart would work.
	Reload  func() (*config.Config, error)
	Hangups <-chan os.Signal
	Version string // of the binary, for people and for the other replicas
	Logger  hclog.Logger
	// Log is where Logger writes; nil: operators cannot read the log through the API.
	Log *logging.Log
	// Stdout gets the lines that scripts wait for; nil: nobody does. Stderr is what
	// Logger writes to; it is only asked what it dropped.
	Stdout, Stderr io.Writer
	// Overrides are for tests.
	Overrides Overrides
}

// Overrides replace what no configuration file sets. A zero field changes nothing.
type Overrides struct {
	// Dial opens the connections to other replicas.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Corruption adds a reason why the replica's state must not be served, "" for none.
	Corruption func() string
	// LeaderTimeout is that of protocol A2, OrphanTimeout and OrphanSpread are those of
	// D4, and DepartureHold is that of D3.
	LeaderTimeout               time.Duration
	OrphanTimeout, OrphanSpread time.Duration
	DepartureHold               time.Duration
}

// Server is a replica with its listeners. Create it with New.
type Server struct {
	options  Options
	settings *config.Config
	logger   hclog.Logger

	store       *fsm.Store
	replica     *cluster.Replica
	nodes       *southbound.Service
	operators   *northbound.Service
	keyring     keyring.Keyring
	audit       auditFiles
	reconciler  *reconciler.Reconciler
	health      *northbound.Health
	grpcServers *grpcServers
	publisher   *fleetfile.Publisher
	relay       *backgroundRelay
	router      *relay.Router
	roster      *roster.Roster
	drain       *drain
	reload      chan struct{} // holds a token when the file is to be read again
	// certificates of the listeners.
	certificates *certificates
	peerSecurity *auth.Security // of the cluster port; nil: plaintext, or none
	agents       *spire.Agents
	svids        southbound.SVIDs // nil: nodes do not register with SPIRE by this replica's file
	admin        *admin.Server    // nil: there is none
	metrics      *prometheus.Registry
	releaseRaft  func() // ends the metrics of Raft
	snapshots    *snapshots.Schedule
	history      *watch.History
	console      *console.API
	tracer       *tracing.Tracer // nil: no traces

	dialled      dialledNames
	restartNotes atomic.Pointer[[]string] // what checkRestart has found last

	// How far this server is, for who watches it from its first moment.
	opened   atomic.Bool          // the fields above are set
	caughtUp atomic.Bool          // with the leader, once
	gate     atomic.Pointer[gate] // nil: it was not made yet
	stopping atomic.Bool

	plan          budget.Plan
	nodeConns     *budget.Connections
	operatorConns *budget.Connections
	// Of what other replicas have under way.
	callsMemory   *budget.Memory
	answersMemory *budget.Memory

	// background ends when the server stops, or cannot go on; its cause tells which.
	background context.Context
	end        context.CancelCauseFunc
	running    sync.WaitGroup // what works until then
}

// Parts are what a server has made at its start.
type Parts struct {
	Replica    *cluster.Replica
	Nodes      *southbound.Service
	Router     *relay.Router
	Relay      *relay.Relay
	Reconciler *reconciler.Reconciler
}

// Run starts a server, and stops it when the context ends or the server cannot go on.
// It is for a process that runs nothing else.
func Run(ctx context.Context, options Options) error {
	defer tuneHeap()()
	s := New(options)
	switch err := s.Start(ctx); {
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return nil // it was told to stop while it started
	case err != nil:
		return err
	}
	s.running.Go(func() { s.reportToSystemd(s.background) })
	select {
	case <-ctx.Done():
	case <-s.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	return errors.Join(s.Err(), s.Stop(ctx))
}

// New returns a server that has not started.
func New(options Options) *Server {
	options.Logger = cmp.Or(options.Logger, hclog.NewNullLogger())
	if options.Log == nil {
		options.Log = logging.New(io.Discard, hclog.Info, false)
	}
	options.Stdout = cmp.Or(options.Stdout, io.Discard)
	s := &Server{
		options: options, settings: options.Config, logger: options.Logger,
		store: fsm.NewWithSchema(knownSchema), health: northbound.NewHealth(), drain: &drain{turn: make(chan struct{}, 1)}, reload: make(chan struct{}, 1), releaseRaft: func() {},
		certificates: &certificates{logger: options.Logger}, agents: spire.NewAgents(options.Logger.Named("spire")),
	}
	s.background, s.end = context.WithCancelCause(context.Background())
	return s
}

// Start opens the replica and its listeners, and returns when operators and the other
// replicas are served. The context bounds that. Nodes are let in later, when they can be
// registered. After an error nothing is left that would have to be stopped.
func (s *Server) Start(ctx context.Context) error {
	s.planBudget()
	s.keyring = s.newKeyring(s.settings)
	openReplica := func() error { return s.openReplica(ctx) }
	for _, step := range []func() error{s.beginMetrics, s.listenAdmin, openReplica, s.openAudit, s.beginTracing, s.wire} {
		if err := step(); err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
			defer cancel()
			return errors.Join(err, s.Stop(ctx))
		}
	}
	s.opened.Store(true)
	s.replica.ServePeers()
	s.relay.start()
	failed := s.grpcServers.start(s.logger)
	s.running.Go(func() {
		select {
		case err := <-failed:
			s.end(err)
		case <-s.replica.Done():
			s.end(s.replica.Err())
		case <-s.background.Done():
		}
	})
	s.running.Go(func() { s.roster.Run(s.background) })
	s.running.Go(func() { s.history.Run(s.background) })
	s.running.Go(func() { s.followFiles(s.background) })
	s.running.Go(func() { watchOperators(s.background, s.operatorConns, s.plan.Operators, s.logger) })
	s.running.Go(func() {
		if err := s.serveNodes(s.background); err != nil {
			s.end(err)
		}
	})
	return nil
}

// wire makes everything above the replica, and binds the listeners.
func (s *Server) wire() (err error) {
	if err := s.useSPIRE(); err != nil {
		return err
	}
	limits := s.settings.Limits
	s.roster = s.newRoster()
	s.replica.RegisterPeerService(s.roster.Register)
	s.nodes = southbound.New(southbound.Options{
		Roster:          s.roster,
		SetTraffic:      s.roster.SetTraffic,
		SVIDs:           s.svids,
		Proposer:        s.replica,
		Store:           s.store,
		Logger:          s.logger.Named("southbound"),
		Keyring:         s.keyring,
		Tracer:          s.tracer,
		Ready:           func() bool { return s.notReadyReason() == "" && s.problem() == "" },
		MaxReceiveBytes: limits.MaxMessageSize,
		Limits: southbound.Limits{
			SessionsPerReplica: limits.SessionsPerReplica, SessionsPerHost: limits.SessionsPerHost,
			RegistrationsPerSecond: limits.RegistrationsPerSecond, ConnectionDetails: limits.ConnectionDetails,
		},
	})
	s.dialled.follow(s.nodes)
	s.relay = newRelay(s)
	s.router = relay.NewRouter(relay.RouterOptions{
		Service: s.nodes, Proposer: s.replica, Store: s.store, Logger: s.logger.Named("router"), Memory: s.answersMemory,
	})
	s.replica.RegisterPeerService(s.router.Register)
	s.replica.CountSessions(s.nodes.SessionCount)
	s.replica.ReportPorts(s.portCounters)
	s.replica.ReportNotes(s.fileNotes)
	s.replica.ReportServing(s.Serving)
	s.reconciler = reconciler.New(reconciler.Options{
		Proposer:        s.replica,
		Nodes:           s.router,
		Store:           s.store,
		Logger:          s.logger.Named("reconciler"),
		Tracer:          s.tracer,
		Workers:         s.settings.Reconciler.Workers,
		MaxRequeues:     s.settings.Reconciler.MaxRequeues,
		BaseRetryDelay:  s.settings.Reconciler.BaseRetryDelay,
		ReconcilePeriod: s.settings.Reconciler.ReconcilePeriod,
		OrphanDetection: s.settings.Reconciler.EnableOrphanDetection,
		DepartureHold:   s.options.Overrides.DepartureHold,
	})
	s.publisher = fleetfile.New(s.replica, s.keyring, s.settings, s.reloadFile, s.logger.Named("fleet"))
	s.publisher.Audit = s.audit.changes
	var schedule config.Snapshots // of a lone replica: none
	if s.settings.Cluster != nil {
		schedule = s.settings.Cluster.Snapshots
	}
	s.snapshots = snapshots.NewSchedule(s.replica, schedule, s.logger.Named("snapshots"))
	s.replica.ReportSnapshots(s.snapshots.Status)
	s.history = watch.New(s.store)
	s.grpcServers, err = s.listen()
	if err != nil {
		return err
	}
	s.replica.ReportRoles(s.grantedRoles)
	s.replica.ReportCertificate(s.certificates.firstToExpire)
	s.console = console.NewAPI(s.operators, s.store, s.history)
	return nil
}

// reloadFile reads the configuration file again, and takes its log level.
func (s *Server) reloadFile() (*config.Config, error) {
	settings, err := s.options.Reload()
	if err == nil {
		s.options.Log.SetLevel(hclog.LevelFromString(settings.Tracing.LogLevel))
	}
	return settings, err
}

// Parts returns what the server has made. It is valid after Start.
func (s *Server) Parts() Parts {
	return Parts{Replica: s.replica, Nodes: s.nodes, Router: s.router, Relay: s.relay.Relay, Reconciler: s.reconciler}
}

// Serving reports whether nodes are let in.
func (s *Server) Serving() bool {
	gate := s.gate.Load()
	return gate != nil && gate.serves()
}

// Done is closed when the server cannot go on, or is stopped.
func (s *Server) Done() <-chan struct{} { return s.background.Done() }

// Err says why the server cannot go on. It is nil while it does, and after it was
// stopped.
func (s *Server) Err() error {
	if cause := context.Cause(s.background); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}

// planBudget divides what the process may spend.
func (s *Server) planBudget() {
	s.plan = budget.NewPlan(budget.ProcessLimits())
	s.nodeConns = budget.NewConnections(s.plan.Nodes, s.plan.Unfinished)
	s.operatorConns = budget.NewConnections(s.plan.Operators, 0).ShareAmongHosts()
	s.callsMemory, s.answersMemory = budget.NewCallsMemory(s.plan.Calls), budget.NewAnswersMemory(s.plan.Answers)
	s.logger.Info("budget", "plan", s.plan.String())
}

// replicaName is the host's name, as far as it may be one.
func replicaName() string {
	host, _ := os.Hostname() // It is empty if the system does not tell.
	name := strings.Trim(regexp.MustCompile(`[^A-Za-z0-9._-]+`).ReplaceAllString(host, "-"), "-._")
	return cmp.Or(name[:min(len(name), 63)], "slim-cp")
}

// serveNodes lets nodes in once they can be registered, and returns when the
// context has ended. Operators are served meanwhile.
func (s *Server) serveNodes(ctx context.Context) error {
	s.waitMember(ctx)
	if err := s.waitReady(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	s.caughtUp.Store(true)
	if err := s.submitFiles(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	s.replica.LeadWith(s.router.Run)
	s.replica.LeadWith(s.reconciler.Run)
	s.replica.LeadWith(s.rotateSecrets)
	s.replica.LeadWith(func(ctx context.Context, _ uint64) { sleep.Every(ctx, warningInterval, s.operators.LogWarnings) })
	gate := &gate{
		listeners: s.grpcServers, logger: s.logger, setReady: s.health.SetReady, notReadyReason: s.notReadyReason, problem: s.problem,
		changed: s.nodeConns.Changed(),
	}
	if err := gate.update(); err != nil {
		return err
	}
	s.gate.Store(gate)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { gate.run(ctx) })
	running.Go(func() { s.followHangups(ctx) })
	running.Go(func() { s.logCounters(ctx) })
	running.Go(func() { s.snapshots.Run(ctx) })
	s.logger.Info("serving", "replica", s.replica.ReplicaID(), "cluster", s.replica.ClusterID(),
		"northbound", s.grpcServers.addresses(s.grpcServers.north), "southbound", s.grpcServers.addresses(s.grpcServers.south))
	fmt.Fprintln(s.options.Stdout, startedLine)
	<-ctx.Done()
	return nil
}

// waitReady returns when the state is applied and a leader is known. Until then
// no node is accepted, since it could not be registered (protocol A2).
func (s *Server) waitReady(ctx context.Context) error {
	patient, cancel := context.WithTimeout(ctx, readyTimeout)
	err := s.replica.WaitReady(patient)
	cancel()
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		fmt.Fprintln(s.options.Stdout, waitingLine+"no leader is known, southbound listeners are paused")
		err = s.replica.WaitReady(ctx)
	}
	if err != nil && ctx.Err() != nil {
		return nil
	}
	return err
}

// followHangups reads the file again whenever it is asked for, and activates one that has waited
// for an upgrade.
func (s *Server) followHangups(ctx context.Context) {
	for upgraded := time.Tick(time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-s.reload:
			s.publisher.Reload(ctx)
		case <-upgraded:
			s.publisher.Resume(ctx)
		}
	}
}

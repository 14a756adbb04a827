package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/logging"
)

// Replica is one Raft replica, alone or one of several. All methods may be called by any goroutine.
type Replica struct {
	options   Options
	logger    hclog.Logger
	repeated  hclog.Logger // for what loops say each time: one line of a kind in a minute
	store     *fsm.Store
	dir       *datadir.Dir
	bootID    string
	life      *lifetime
	raft      consensus
	leaders   *leaderWatch
	leader    *leader
	log       *logKeeper
	proposals proposals
	readiness *readiness
	reads     *reads
	toLeader  toLeader

	// Of one of several replicas only.
	network      *rpcnet.Network
	trust        *trust.Trust
	certificates trust.Certificates
	dials        dials
	hashes       stateHashes
	reports      reports
	survey       *survey
	gate         *raftnet.Gate
	members      members
	restoring    sync.Mutex // held while a snapshot is received and installed
	checkpoints  *checkpoints
	health       *health
	quorum       *quorum

	stopWork  context.CancelFunc // ends lead
	work      sync.WaitGroup     // lead
	stopWatch context.CancelFunc // ends watchLeader and supervise
	watch     sync.WaitGroup     // drainElections, watchLeader, supervise, boundLog
	raftEnded chan struct{}      // closed when raft has shut down
	stopRaft  func() raft.Future

	closing      sync.Once    // starts shutDown
	shutdownStep atomic.Value // string: what shutDown waits for
	closed       chan struct{}
	closeErr     error // set before closed is closed
}

// Open starts a replica. A data directory that is new becomes a cluster of this
// replica alone; one that holds a log or a snapshot is never bootstrapped again.
// Open returns when the newest snapshot is restored; WaitReady returns when the
// log behind it is applied. The store must be empty, and the replica's alone to
// apply to. The error says what is wrong with the options or the data directory
// (ErrDataDir, ErrStoreFailed, ErrUnknownSchema, ErrWrongCluster).
func Open(ctx context.Context, options Options, store *fsm.Store, logger hclog.Logger) (*Replica, error) {
	options, err := options.withDefaults()
	if err != nil {
		return nil, err
	}
	r := &Replica{
		options: options, logger: logger, repeated: logging.LimitTo(logger, hclog.Warn, 1), store: store, bootID: uuid.NewString(),
		members: members{changing: make(chan struct{}, 1)}, raftEnded: make(chan struct{}), closed: make(chan struct{}),
	}
	r.life = newLifetime(logger, func(reason string) error { return r.dir.MarkRemoved(reason) })
	r.leaders = newLeaderWatch(options.Now(), r.life.ctx.Done())
	raftLogger := libraryLogger(logger.Named("raft"))
	r.dir, err = datadir.Open(datadir.Options{Path: options.DataDir, Name: options.Name, Judged: r.leaders.notify, Logger: logger, RaftLogger: raftLogger})
	if err != nil {
		return nil, err
	}
	elections := make(chan bool, 1)
	config := raftConfig(options, r.ReplicaID(), elections, raftLogger)
	if err = ctx.Err(); err == nil {
		err = r.startRaft(config)
	}
	if err != nil {
		r.life.end() // requests of peers may be waiting for Raft to start
		return nil, errors.Join(err, r.closeNetwork(), r.dir.Close())
	}
	r.startWork(elections)
	return r, nil
}

// raftConfig assembles the library's settings; docs/cluster.md says why.
func raftConfig(options Options, replicaID string, elections chan<- bool, logger hclog.Logger) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(replicaID)
	config.HeartbeatTimeout = options.Timings.Heartbeat
	config.ElectionTimeout = options.Timings.Election
	config.LeaderLeaseTimeout = options.Timings.LeaderLease
	config.CommitTimeout = cmp.Or(options.commitTimeout, commitTimeout)
	config.MaxAppendEntries = raftnet.MaxAppendEntries
	config.BatchApplyCh = true
	config.ShutdownOnRemove = true
	config.TrailingLogs = options.trailingLogs
	config.SnapshotInterval = snapshotInterval
	config.SnapshotThreshold = options.SnapshotThreshold
	config.NotifyCh = elections
	config.Logger = logger
	config.NoLegacyTelemetry = true
	return config
}

// startRaft bootstraps a new replica and starts the library.
func (r *Replica) startRaft(config *raft.Config) error {
	transport, err := r.openTransport(config)
	if err != nil {
		return err
	}
	dog, writes := raftlog.Watchdog{Limit: storeLimit, Fail: r.life.fail}, &logWrites{}
	logs, stable := r.dir.Log.Logs, r.dir.Log.Stable
	if wrap := r.options.wrapLogs; wrap != nil {
		logs = wrap(logs)
	}
	if wrap := r.options.wrapStable; wrap != nil {
		stable = wrap(stable)
	}
	machine := &stateMachine{
		store: r.store, fail: r.life.fail, leaderStarted: r.leaders.notify,
		snapshotMoved: r.dir.Log.Disk.SnapshotMoved, applied: r.dir.Applied, changed: r.followKeys,
	}
	logs = dog.Logs(r.dir.Guard(logs), writes.note, r.logger)
	if r.network != nil {
		// What was just written is about to be sent to the others.
		if logs, err = raft.NewLogCache(cachedEntries, logs); err != nil {
			return err
		}
	}
	err = r.newRaft(config, machine, logs, dog.Stable(stable), transport)
	if err != nil {
		// What failed says more than the library's error.
		return errors.Join(cmp.Or(r.life.err(), err), transport.Close())
	}
	if r.gate != nil {
		r.gate.Start(r.raft.Raft)
	}
	r.stopRaft = sync.OnceValue(func() raft.Future { return r.raft.Shutdown() })
	if err := r.checkRestored(); err != nil {
		return errors.Join(err, r.stopRaft().Error())
	}
	r.leader = &leader{
		leadership: newLeadership(), raft: r.raft, store: r.store, dir: r.dir, life: r.life, leaders: r.leaders, commands: newCommandMetrics(),
		bootID: r.bootID, schema: cmp.Or(r.options.schema, r.store.Schema()), election: r.options.Timings.Election, logger: r.logger, repeated: r.repeated,
	}
	r.leader.proposer = propose.NewProposer(r.raft.Raft, r.store, r.options.Now, r.leader.leads)
	r.log = &logKeeper{
		raft: r.raft, dir: r.dir, leader: r.leader, life: r.life, writes: writes, options: r.options,
		logger: r.logger, repeated: r.repeated, snapshotting: make(chan struct{}, 1),
	}
	return nil
}

// openTransport returns Raft's transport. A lone replica that is new makes itself
// the only voter; one of several waits to be told what it is part of.
func (r *Replica) openTransport(config *raft.Config) (raftnet.Transport, error) {
	if r.options.Peers != nil {
		r.certificates = trust.Certificates{
			Names: r.options.Peers.Identity.Names, Off: r.options.Peers.Identity.Mode == IdentityOff, Require: r.options.Peers.Identity.Mode == IdentityRequire,
			OwnID: r.ReplicaID(), Logger: r.logger,
		}
		if err := r.certificates.CheckOwn(r.options.Peers.ClientTLS); err != nil {
			return nil, err
		}
		r.gate = raftnet.NewGate(raftnet.GateOptions{
			Advertise: r.options.Peers.Advertise, Heartbeat: r.options.Timings.Heartbeat, Store: r.store, Dir: r.dir, Done: r.life.ctx.Done(), Logger: r.logger.Named("gate"),
			TellWentBack: r.tellWentBack,
		})
		if err := r.openNetwork(r.options.Peers); err != nil {
			return nil, err
		}
		r.store.SetCheckpointHandler(func(state *fsm.Snapshot) { r.hashes.take(state, &r.life.calls) })
		transport := raftnet.New(raftnet.Options{
			Listener: r.trust.Port.Raft(), Dial: r.dials.dial, Gate: r.gate, MaxHandshakes: r.options.Peers.MaxHandshakes, Logger: config.Logger,
			FastHeartbeats: r.options.without.mainLoopHeartbeats, Pipeline: r.options.without.singleFlight,
		})
		if wrap := r.options.wrapTransport; wrap != nil {
			transport = wrap(transport)
		}
		return transport, nil
	}
	transport := raftnet.Lone(r.ReplicaID())
	return transport, r.dir.Bootstrap(config, transport)
}

// checkRestored looks at the state that the library restored from a snapshot.
func (r *Replica) checkRestored() error {
	if err := r.life.err(); err != nil {
		return err
	}
	if id := r.store.View().ClusterID(); id != "" {
		return r.dir.Adopt(id)
	}
	return nil
}

// newRaft calls the library in a goroutine of its own, since it panics when the
// log has a hole and watchedStable ends the goroutine that it writes on.
func (r *Replica) newRaft(config *raft.Config, machine raft.FSM, logs raft.LogStore, stable raft.StableStore, transport raft.Transport) error {
	err := fmt.Errorf("%w: raft could not start", ErrStoreFailed)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if reason := recover(); reason != nil {
				err = fmt.Errorf("%w: log and snapshots do not fit together: %v; %s", ErrStoreFailed, reason, datadir.SetAside)
			}
		}()
		r.raft.ownID = r.dir.ReplicaID()
		r.raft.Raft, err = raft.NewRaft(config, machine, logs, stable, r.dir.Snapshots, transport)
		if err != nil {
			err = fmt.Errorf("%w: the state cannot be read: %w; if the log above names a damaged file, %s", ErrStoreFailed, err, datadir.SetAside)
		}
	}()
	<-done
	return err
}

func (r *Replica) startWork(elections <-chan bool) {
	r.proposals = r.leader.proposer
	r.readiness = &readiness{raft: r.raft, store: r.store, dir: r.dir, leader: r.leader, leaders: r.leaders, life: r.life}
	r.toLeader = toLeader{raft: r.raft, leaders: r.leaders, network: alone{}}
	var peers readPeers = alone{raft: r.raft}
	if r.network != nil {
		r.toLeader.network = r.network
		voters := &majority{toLeader: r.toLeader, life: r.life, byLibrary: r.options.without.readConfirmation}
		voters.index = verification{calls: &r.life.calls, verify: voters.askReadIndex}
		peers = voters
	}
	r.reads = &reads{raft: r.raft, store: r.store, dir: r.dir, leader: r.leader, leaders: r.leaders, readiness: r.readiness, life: r.life, peers: peers}
	r.reads.verification = verification{calls: &r.life.calls, verify: r.reads.verifyLeader}
	network := r.toLeader.network
	r.survey = &survey{raft: r.raft, store: r.store, log: r.dir.Log, network: network, dials: &r.dials, own: r.describe}
	r.quorum = &quorum{raft: r.raft, leaders: r.leaders, survey: r.survey, draining: &r.reports.draining, logger: r.logger}
	r.health = &health{raft: r.raft, store: r.store, disk: &r.dir.Log.Disk, leader: r.leader, life: r.life, reads: r.reads, network: network, logger: r.logger}
	r.checkpoints = &checkpoints{
		raft: r.raft, dir: r.dir, leader: r.leader, survey: r.survey, network: network, hashes: &r.hashes,
		period: r.options.checkpointPeriod, logger: r.logger, repeated: r.repeated,
	}
	var probed probePeers = alone{}
	if r.network != nil {
		probed = followers{memberChanges: r, gate: r.gate, verification: &r.reads.verification, survey: r.survey}
	}
	var work, watch context.Context
	work, r.stopWork = context.WithCancel(context.Background())
	watch, r.stopWatch = context.WithCancel(context.Background())
	r.watch.Go(func() { r.leader.drainElections(elections, r.raftEnded) })
	r.watch.Go(func() { r.leaders.run(watch, r.raft, r.options.Now, r.adoptCluster) })
	r.watch.Go(func() { r.supervise(watch) })
	r.watch.Go(func() { r.log.boundLog(watch) })
	r.watch.Go(func() { r.runLogMetrics(watch) })
	r.watch.Go(func() { r.log.watchCandidacy(watch) })
	r.work.Go(func() { r.leader.lead(work) })
	r.leader.leadWith(func(ctx context.Context, term uint64) { r.health.runProbes(ctx, term, probed) })
	if r.options.Peers != nil {
		r.startNetwork(watch)
	}
}

// supervise takes a failed replica out of service: its leadership ends, callers
// are answered, Raft is told to stop. What hangs is not waited for.
func (r *Replica) supervise(ctx context.Context) {
	select {
	case <-r.life.failed.Done():
		r.endWork()
		r.leader.proposer.Abandon(r.life.err())
		r.stopRaft()
		r.life.end()
	case <-ctx.Done():
	}
}

// Done is closed when the replica has failed or shuts down.
func (r *Replica) Done() <-chan struct{} { return r.life.ctx.Done() }

// Err returns why the replica cannot go on. The error wraps one of ErrUnknownSchema,
// ErrStoreFailed, ErrWrongCluster, ErrRemoved, ErrDuplicate, ErrTransferStuck,
// ErrRestoreOpen, ErrWorkStuck and ErrNotApplying. It is nil for a replica that runs or was shut down.
func (r *Replica) Err() error { return r.life.err() }

// ReplicaID returns the id that was drawn with the data directory: the name and
// eight hexadecimal digits.
func (r *Replica) ReplicaID() string { return r.dir.ReplicaID() }

// BootID returns the id of this run of the process (protocol S1).
func (r *Replica) BootID() string { return r.bootID }

// ClusterID returns the id of the cluster, empty until it is initialised.
func (r *Replica) ClusterID() string { return r.dir.ClusterID() }

// Shutdown ends the leader's work, then Raft, then closes the files, and
// returns when all that is done or with the context's error. It may be called
// more than once. Callers of other methods get ErrShutdown or
// ErrUnknownOutcome. When the context has ended something hangs, which the error
// names, and the process should exit.
func (r *Replica) Shutdown(ctx context.Context) error {
	r.closing.Do(func() {
		r.shutdownStep.Store("the leader's work")
		go r.shutDown()
	})
	select {
	case <-r.closed:
		return r.closeErr
	case <-ctx.Done():
		return fmt.Errorf("shutdown still waits for %v: %w", r.shutdownStep.Load(), ctx.Err())
	}
}

// shutDown blocks as long as anything hangs.
func (r *Replica) shutDown() {
	defer close(r.closed)
	r.endWork()
	r.work.Wait()
	r.life.end()

	r.shutdownStep.Store("answers from raft")
	r.proposals.Stop(ErrShutdown)
	if r.life.err() == nil {
		// Futures that are with Raft when it shuts down are never answered. A
		// failed replica has shut it down already.
		r.leader.proposer.Drain()
		r.life.calls.close()
	}
	r.shutdownStep.Store("raft")
	_ = r.stopRaft().Error()
	close(r.raftEnded)
	r.stopWatch()
	if r.network != nil {
		r.network.StopServing()
	}
	r.watch.Wait()

	r.shutdownStep.Store("the files")
	if err := errors.Join(r.closeNetwork(), r.dir.Close()); err != nil {
		r.closeErr = fmt.Errorf("%w: %w", ErrStoreFailed, err)
	}
}

// endWork ends this replica's leadership and every later one.
func (r *Replica) endWork() {
	r.leader.resign()
	r.stopWork()
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/peers"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/progress"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Replica is one Raft replica, alone or in a cluster. All methods are safe for concurrent use. It owns
// its parts, and no part refers back to it.
type Replica struct {
	options       Options
	peers         *Peers // empty for a lone replica
	bootID        string
	logger        hclog.Logger
	limitedLogger hclog.Logger // for messages that loops repeat: logs each kind once a minute

	// These parts are created before Raft starts.
	store         *fsm.Store
	dir           *datadir.Dir
	life          *lifetime
	leaderWatch   *leaderWatch
	changeLock    *changeLock
	certificates  *trust.Certificates
	raftSettings  raftSettings
	dials         peers.Dials
	reachability  peers.Reachability
	stateHashes   stateHashes
	scrubber      *logScrubber
	applying      *progress.Step
	draining      atomic.Bool
	joinObstacles atomic.Pointer[joinObstacles]

	completeDescription atomic.Pointer[func(*slimcppb.ReplicaDescription)]

	// These parts need Raft.
	raft          consensus
	leader        *leader
	leaderClient  leaderClient
	logKeeper     *logKeeper
	fileKeeper    *fileKeeper
	readiness     *readiness
	reader        *linearizableReader
	poller        *memberPoller
	quorumWatch   *peers.QuorumWatch
	health        *healthMonitor
	stateComparer *stateComparer
	repairWatch   *repairWatch // nil for a lone replica

	// These parts are interfaces, since a lone replica has its own implementation of them.
	network       network
	proposals     proposalSink
	memberChanges memberChanges
	// countEarlyElections returns how many elections this replica has begun before Raft's timeouts,
	// because the leader's process had died.
	countEarlyElections func() uint64

	restoreMu      sync.Mutex                // held while a snapshot is received and installed
	restoreBegunAt atomic.Pointer[time.Time] // when the leadership was suspended for a restore; nil without one
	followers      *raftnet.Followers        // nil for a lone replica
	shutdown       shutdownState
}

// shutdownState has what Shutdown must stop, in this order, and the progress of the shutdown.
type shutdownState struct {
	stopLeaderWork context.CancelFunc
	leaderWork     sync.WaitGroup // the goroutine of leader.runLeaderships
	stopRaft       func() raft.Future
	raftEnded      chan struct{}
	stopWatchers   context.CancelFunc
	watchers       sync.WaitGroup // all other goroutines of the parts

	once        sync.Once    // starts runShutdown
	currentStep atomic.Value // string: the step of the shutdown that is being waited for
	done        chan struct{}
	err         error // set before done is closed
}

// stopOnFailure waits for the replica to fail, and then takes it out of service: it ends the
// leadership, fails the pending proposals and starts Raft's shutdown. It does not wait for anything
// that may hang.
func (r *Replica) stopOnFailure(ctx context.Context) {
	select {
	case <-r.life.failedCtx.Done():
		r.endLeaderWork()
		r.leader.proposer.Abandon(r.life.failure())
		r.shutdown.stopRaft()
		r.life.cancel()
	case <-ctx.Done():
	}
}

// Done is closed when the replica has failed or shuts down.
func (r *Replica) Done() <-chan struct{} { return r.life.ctx.Done() }

// Err returns why the replica has failed. The error wraps one of ErrUnknownSchema, ErrStoreFailed,
// ErrWrongCluster, ErrRemoved, ErrDuplicate, ErrTransferStuck, ErrRestoreOpen, ErrWorkStuck and
// ErrNotApplying. It is nil for a replica that runs or was shut down.
func (r *Replica) Err() error { return r.life.failure() }

// ApplyingFor returns for how long the state has been applying one batch of entries, or 0.
func (r *Replica) ApplyingFor() time.Duration { return r.applying.Elapsed() }

// ReplicaID returns the id that was generated when the data directory was created: the name and eight
// hexadecimal digits.
func (r *Replica) ReplicaID() string { return r.dir.ReplicaID() }

// BootID returns the random id of this run of the process, which distinguishes it from earlier starts
// of the replica (protocol S1).
func (r *Replica) BootID() string { return r.bootID }

// ClusterID returns the id of the cluster, empty until it is initialised.
func (r *Replica) ClusterID() string { return r.dir.ClusterID() }

// Shutdown ends the leader's work, then Raft, then closes the files, and returns when all that is done
// or with the context's error. It may be called more than once. Callers of other methods get
// ErrShutdown or ErrUnknownOutcome. If the context ends first, the error names the step that hangs, and
// the process should exit.
func (r *Replica) Shutdown(ctx context.Context) error {
	r.shutdown.once.Do(func() {
		r.shutdown.currentStep.Store("the leader's work")
		go r.runShutdown()
	})
	select {
	case <-r.shutdown.done:
		return r.shutdown.err
	case <-ctx.Done():
		return fmt.Errorf("shutdown still waits for %v: %w", r.shutdown.currentStep.Load(), ctx.Err())
	}
}

// runShutdown stops the parts in order. It has no timeout, and blocks for as long as any step hangs.
func (r *Replica) runShutdown() {
	defer close(r.shutdown.done)
	r.endLeaderWork()
	r.shutdown.leaderWork.Wait()
	r.life.cancel()

	r.shutdown.currentStep.Store("answers from raft")
	r.proposals.Stop(ErrShutdown)
	if r.life.failure() == nil {
		// Wait for pending Raft futures first, since they never complete once Raft has shut down. A
		// failed replica has shut Raft down already.
		r.leader.proposer.Drain()
		r.life.blockingCalls.close()
	}
	r.shutdown.currentStep.Store("raft")
	_ = r.shutdown.stopRaft().Error()
	close(r.shutdown.raftEnded)
	r.shutdown.stopWatchers()
	r.network.StopServing()
	r.shutdown.watchers.Wait()

	r.shutdown.currentStep.Store("the files")
	if err := r.closeFiles(); err != nil {
		r.shutdown.err = fmt.Errorf("%w: %w", ErrStoreFailed, err)
	}
}

// closeFiles closes the cluster port and the data directory. Raft must not be running.
func (r *Replica) closeFiles() error {
	r.network.StopServing()
	return errors.Join(r.network.Close(), r.dir.Close())
}

// endLeaderWork ends this replica's leadership and every later one.
func (r *Replica) endLeaderWork() {
	r.leader.resign()
	r.shutdown.stopLeaderWork()
}

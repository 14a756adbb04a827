package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/fsm"
)

// Replica is one Raft replica, alone or one of several. All methods may be called by any
// goroutine. It holds its parts together, and none of them knows it.
type Replica struct {
	options  Options
	peers    *Peers // empty for a lone replica
	bootID   string
	logger   hclog.Logger
	repeated hclog.Logger // for what loops say each time: one line of a kind in a minute

	// These parts are there before Raft starts.
	store        *fsm.Store
	dir          *datadir.Dir
	life         *lifetime
	leaders      *leaderWatch
	changes      *changeLock
	certificates trust.Certificates
	dials        dials
	hashes       stateHashes
	reports      reports
	obstacles    atomic.Pointer[joinObstacles]

	// These parts need Raft.
	raft        consensus
	leader      *leader
	toLeader    toLeader
	log         *logKeeper
	readiness   *readiness
	reads       *reads
	survey      *survey
	quorum      *quorum
	health      *health
	checkpoints *checkpoints

	// These differ for a lone replica.
	network   network
	proposals proposals
	members   memberChanges
	// earlyElections returns how many this replica has begun.
	earlyElections func() uint64

	restoring sync.Mutex // held while a snapshot is received and installed
	running   running
}

// running is what Shutdown has to end, in this order.
type running struct {
	stopWork  context.CancelFunc
	work      sync.WaitGroup // leader.lead
	stopRaft  func() raft.Future
	raftEnded chan struct{}
	stopWatch context.CancelFunc
	watch     sync.WaitGroup // all other goroutines of the parts

	closing sync.Once    // starts shutDown
	step    atomic.Value // string: what shutDown waits for
	closed  chan struct{}
	err     error // set before closed is closed
}

// supervise takes a failed replica out of service: its leadership ends, callers
// are answered, Raft is told to stop. What hangs is not waited for.
func (r *Replica) supervise(ctx context.Context) {
	select {
	case <-r.life.failed.Done():
		r.endWork()
		r.leader.proposer.Abandon(r.life.err())
		r.running.stopRaft()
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
	r.running.closing.Do(func() {
		r.running.step.Store("the leader's work")
		go r.shutDown()
	})
	select {
	case <-r.running.closed:
		return r.running.err
	case <-ctx.Done():
		return fmt.Errorf("shutdown still waits for %v: %w", r.running.step.Load(), ctx.Err())
	}
}

// shutDown blocks as long as anything hangs.
func (r *Replica) shutDown() {
	defer close(r.running.closed)
	r.endWork()
	r.running.work.Wait()
	r.life.end()

	r.running.step.Store("answers from raft")
	r.proposals.Stop(ErrShutdown)
	if r.life.err() == nil {
		// Futures that are with Raft when it shuts down are never answered. A
		// failed replica has shut it down already.
		r.leader.proposer.Drain()
		r.life.calls.close()
	}
	r.running.step.Store("raft")
	_ = r.running.stopRaft().Error()
	close(r.running.raftEnded)
	r.running.stopWatch()
	r.network.StopServing()
	r.running.watch.Wait()

	r.running.step.Store("the files")
	if err := r.closeFiles(); err != nil {
		r.running.err = fmt.Errorf("%w: %w", ErrStoreFailed, err)
	}
}

// closeFiles closes the cluster port and the data directory. Raft does not run.
func (r *Replica) closeFiles() error {
	r.network.StopServing()
	return errors.Join(r.network.Close(), r.dir.Close())
}

// endWork ends this replica's leadership and every later one.
func (r *Replica) endWork() {
	r.leader.resign()
	r.running.stopWork()
}

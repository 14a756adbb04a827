package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// startTimeout bounds one try to open a leadership.
	startTimeout = 5 * time.Second
	// stuckTransfer is how long a new leader may be told that it is just handing
	// over.
	stuckTransfer = 2 * time.Second
	// stepAsidePause is the wait before a replica that must not lead tries again to
	// hand over.
	stepAsidePause = time.Second
	// stepAsideTries are all it makes; then it stops, and the others elect.
	stepAsideTries = 5
)

// leader is this replica in the role of the leader: it opens each leadership, and proposes
// what is decided in it.
type leader struct {
	*leadership
	proposer *propose.Proposer

	raft             consensus
	store            *fsm.Store
	dir              *datadir.Dir
	life             *lifetime
	leaders          *leaderWatch
	elections        <-chan bool // raft's channel
	commands         commandMetrics
	bootID           string
	schema           uint32 // of a new cluster
	election         time.Duration
	logger, repeated hclog.Logger
}

// working returns the term of this replica's leadership once that has started its work,
// else ErrNotLeader if another replica leads or ErrNoLeader.
func (l *leader) working() (term uint64, err error) {
	if leading, term := l.current(); leading {
		return term, nil
	}
	if id := l.raft.leaderID(); id != "" && id != l.raft.ownID {
		return 0, fmt.Errorf("%w: %s does", ErrNotLeader, id)
	}
	return 0, ErrNoLeader
}

// leads is working without the term.
func (l *leader) leads() error {
	_, err := l.working()
	return err
}

// awaitOpen waits a moment if this replica is elected and has not started its work yet. A follower
// forwards proposals as soon as it hears of a new leader. If they were refused, it would try again
// only when it learns that LeaderStarted is committed, which takes up to twice the commitTimeout.
func (l *leader) awaitOpen(ctx context.Context) {
	settled := func() bool { return l.leads() == nil || l.raft.State() != raft.Leader }
	if settled() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, routePause)
	defer cancel()
	l.leaders.until(ctx, settled)
}

func (l *leader) propose(ctx context.Context, term uint64, command *slimcppb.Command) (result fsm.Result, err error) {
	begun := time.Now()
	defer func() { l.commands.count(command, begun, result, err) }()
	leading, current := l.current()
	if !leading || current != term {
		return fsm.Result{}, fmt.Errorf("%w: the leadership of term %d is over", ErrNotLeader, term)
	}
	command.Term = term
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	return exported(l.proposer.Propose(ctx, command, true))
}

// decide proposes a command of the present leadership, and returns Apply's refusal too.
func (l *leader) decide(ctx context.Context, command *slimcppb.Command) error {
	_, term := l.current()
	return accepted(l.propose(ctx, term, command))
}

// accepted returns the error of a proposal, or that of Apply.
func accepted(result fsm.Result, err error) error {
	if err == nil && result.Err != nil {
		err = fmt.Errorf("command refused: %w", result.Err)
	}
	return err
}

// barrier returns when all entries before it are applied here. Only a leader
// can do it.
func (l *leader) barrier(ctx context.Context) error {
	err := l.life.calls.await(ctx, func() error { return l.raft.Barrier(propose.EnqueueTimeout).Error() })
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
		return fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	return err
}

// drainElections reads raft's channel and nothing else, until raft has ended.
func (l *leader) drainElections(raftEnded <-chan struct{}) {
	for {
		select {
		case elected := <-l.elections:
			l.set(elected)
			l.leaders.notify()
		case <-raftEnded:
			return
		}
	}
}

// lead runs one leadership after the other until the context ends. Two never
// overlap.
func (l *leader) lead(ctx context.Context) {
	for {
		select {
		case <-l.changed:
		case <-ctx.Done():
			return
		}
		round := l.begin(ctx)
		if round == nil {
			continue
		}
		if term, ok := l.open(round); ok {
			l.run(round, term, l.leaders.notify, func() { l.life.fail(ErrWorkStuck) })
		}
	}
}

// open tries until LeaderStarted is applied, or gives up when the
// leadership was lost.
func (l *leader) open(ctx context.Context) (term uint64, ok bool) {
	began := time.Now()
	for {
		if l.dir.Corruption() != "" {
			l.stepAside(ctx)
			return 0, false
		}
		term, err := l.tryOpen(ctx)
		if err == nil {
			l.logger.Info("leading", "term", term)
			return term, true
		}
		if ctx.Err() != nil {
			return 0, false
		}
		if errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrStoreFailed) {
			l.life.fail(err)
			return 0, false
		}
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(began) > max(stuckTransfer, 2*l.election) {
			// The library's flag is never cleared; only a restart does it
			// (hashicorp/raft#696).
			l.life.fail(fmt.Errorf("%w for %s", ErrTransferStuck, time.Since(began).Round(time.Second)))
			return 0, false
		}
		l.repeated.Warn("leadership could not start yet", "error", err)
		if !sleep.For(ctx, startPause) {
			return 0, false
		}
	}
}

func (l *leader) tryOpen(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := l.barrier(ctx); err != nil {
		return 0, err
	}
	// Should the leadership be lost and won again from here on, the command's
	// term is not its entry's and the command does nothing.
	term := l.raft.CurrentTerm()
	if err := l.initCluster(ctx); err != nil {
		return 0, err
	}
	return term, accepted(l.proposer.Start(ctx, &slimcppb.Command{
		Term: term,
		Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{
			Term: term, ReplicaId: l.raft.ownID, BootId: l.bootID,
		}},
	}))
}

// initCluster gives a new cluster its id and the newest schema: no older replica can
// be in it yet. It is called behind a barrier, so that the state is complete.
func (l *leader) initCluster(ctx context.Context) error {
	if id := l.store.View().ClusterID(); id != "" || l.dir.ClusterID() != "" {
		return l.dir.Adopt(id)
	}
	err := accepted(l.proposer.Start(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{
			ClusterId: uuid.NewString(), ActiveSchema: l.schema, MembershipKey: newMembershipKey(),
		}},
	}))
	if err != nil {
		return err
	}
	return l.dir.Adopt(l.store.View().ClusterID())
}

// stepAside has a leader whose state is not to be used hand over, as often as it is
// elected.
func (l *leader) stepAside(ctx context.Context) {
	for range stepAsideTries {
		err := l.life.calls.await(ctx, func() error { return l.raft.LeadershipTransfer().Error() })
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.logger.Warn("a leader whose state differs could not transfer the leadership", "error", err)
		}
		if !sleep.For(ctx, stepAsidePause) {
			return
		}
	}
	l.life.fail(fmt.Errorf("%w: it must not lead", ErrTransferStuck))
}

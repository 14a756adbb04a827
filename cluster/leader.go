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
	// leaderStartTimeout is the timeout of one attempt to start a leadership. It is long, since an attempt
	// that is given up only adds to the writes that the next one waits for.
	leaderStartTimeout = 2 * diskWriteTimeout
	// stuckTransferTimeout is how long Raft may refuse a new leader's writes with "transfer in
	// progress" before the replica stops.
	stuckTransferTimeout = 2 * time.Second
	// abdicateRetryInterval is the time between two attempts to transfer the leadership away from a
	// replica whose state must not be served.
	abdicateRetryInterval = time.Second
	// maxAbdicateTries is how often a leader whose state must not be served tries to transfer its
	// leadership. Then it stops, and the other voters elect a leader.
	maxAbdicateTries = 5
)

// leader is this replica in the role of the leader: it starts each leadership, and proposes the
// commands of that leadership.
type leader struct {
	*leadership
	proposer *propose.Proposer

	raft                  consensus
	store                 *fsm.Store
	dir                   *datadir.Dir
	life                  *lifetime
	leaderWatch           *leaderWatch
	electedCh             <-chan bool // Raft's NotifyCh
	commandMetrics        commandMetrics
	bootID                string
	initialSchema         uint32 // the schema with which a new cluster starts
	electionTimeout       time.Duration
	logger, limitedLogger hclog.Logger
}

// activeTerm returns the term of this replica's leadership, once that leadership's first command,
// LeaderStarted, is applied. Otherwise it returns ErrNotLeader if another replica leads, or else
// ErrNoLeader.
func (l *leader) activeTerm() (term uint64, err error) {
	// The library reports the end of a leadership only after it has stored the new term. Its state
	// changes before that write, which a slow disk can delay by seconds.
	if leading, term := l.leadingTerm(); leading && l.raft.State() == raft.Leader {
		return term, nil
	}
	if id := l.raft.leaderID(); id != "" && id != l.raft.ownID {
		return 0, fmt.Errorf("%w: %s does", ErrNotLeader, id)
	}
	return 0, ErrNoLeader
}

// checkLeading returns nil if this replica's leadership has started, and otherwise the error of activeTerm.
func (l *leader) checkLeading() error {
	_, err := l.activeTerm()
	return err
}

// awaitLeadershipStart waits briefly if this replica is elected but has not applied its LeaderStarted
// command yet. A follower forwards proposals as soon as it learns of a new leader. If they were
// refused, the follower would retry only when it learns that LeaderStarted is committed, which takes up
// to twice the commitTimeout.
func (l *leader) awaitLeadershipStart(ctx context.Context) {
	settled := func() bool { return l.checkLeading() == nil || l.raft.State() != raft.Leader }
	if settled() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaderRecheckInterval)
	defer cancel()
	l.leaderWatch.retryUntil(ctx, settled)
}

func (l *leader) propose(ctx context.Context, term uint64, command *slimcppb.Command) (result fsm.Result, err error) {
	begun := time.Now()
	defer func() { l.commandMetrics.observe(command, begun, result, err) }()
	leading, current := l.leadingTerm()
	if !leading || current != term {
		return fsm.Result{}, fmt.Errorf("%w: the leadership of term %d is over", ErrNotLeader, term)
	}
	command.Term = term
	ctx, cancel := withDefaultDeadline(ctx)
	defer cancel()
	return l.proposer.Propose(ctx, command, true)
}

// proposeInCurrentTerm proposes a command under the current leadership. A rejection by Apply is
// returned as an error too.
func (l *leader) proposeInCurrentTerm(ctx context.Context, command *slimcppb.Command) error {
	_, term := l.leadingTerm()
	return proposalError(l.propose(ctx, term, command))
}

// proposalError returns the error of a proposal, or else the error with which Apply rejected the command.
func proposalError(result fsm.Result, err error) error {
	if err == nil && result.Err != nil {
		err = fmt.Errorf("command refused: %w", result.Err)
	}
	return err
}

// barrier waits until all log entries that precede the call are applied on this replica. It works only
// on the leader.
func (l *leader) barrier(ctx context.Context) error {
	err := l.life.blockingCalls.await(ctx, func() error { return l.raft.Barrier(propose.EnqueueTimeout).Error() })
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
		return fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	return err
}

// drainNotifyCh reads Raft's NotifyCh until Raft has shut down. It does nothing that could block.
func (l *leader) drainNotifyCh(raftEnded <-chan struct{}) {
	for {
		select {
		case elected := <-l.electedCh:
			l.setElected(elected)
			l.leaderWatch.requestRecheck()
		case <-raftEnded:
			return
		}
	}
}

// runLeaderships runs one leadership after another until the context ends. Two leaderships never overlap.
func (l *leader) runLeaderships(ctx context.Context) {
	for {
		select {
		case <-l.electedChanged:
		case <-ctx.Done():
			return
		}
		round := l.newContext(ctx)
		if round == nil {
			continue
		}
		if term, ok := l.startLeadership(round); ok {
			l.runWorkers(round, term, l.leaderWatch.requestRecheck, func() { l.life.fail(ErrWorkStuck) })
		}
	}
}

// startLeadership proposes LeaderStarted, the command with which a leadership begins, and retries until
// it is applied. It gives up when the leadership is lost, or if this replica's state must not be
// served.
func (l *leader) startLeadership(ctx context.Context) (term uint64, ok bool) {
	began := time.Now()
	for first := true; ; first = false {
		if l.dir.CorruptionReason() != "" {
			l.abdicate(ctx)
			return 0, false
		}
		term, err := l.tryStartLeadership(ctx, first)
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
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(began) > max(stuckTransferTimeout, 2*l.electionTimeout) {
			// The library never clears its "transfer in progress" flag here; only a restart does
			// (hashicorp/raft#696).
			l.life.fail(fmt.Errorf("%w for %s", ErrTransferStuck, time.Since(began).Round(time.Second)))
			return 0, false
		}
		l.limitedLogger.Warn("leadership could not start yet", "error", err)
		if !sleep.For(ctx, startRetryInterval) {
			return 0, false
		}
	}
}

// tryStartLeadership proposes LeaderStarted once. A barrier before it completes the state, but takes a
// write on a majority of the disks. So the first attempt does without if the state has a cluster id,
// and with that the generation, which only a snapshot changes.
func (l *leader) tryStartLeadership(ctx context.Context, first bool) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderStartTimeout)
	defer cancel()
	if !first || l.store.View().ClusterID() == "" {
		if err := l.barrier(ctx); err != nil {
			return 0, err
		}
	}
	// If the leadership is lost and won again after this line, the command's term differs from its
	// entry's term, and Apply ignores the command.
	term := l.raft.CurrentTerm()
	if err := l.ensureClusterID(ctx); err != nil {
		return 0, err
	}
	return term, proposalError(l.proposer.ProposeAtLeaderStart(ctx, &slimcppb.Command{
		Term: term,
		Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{
			Term: term, ReplicaId: l.raft.ownID, BootId: l.bootID,
		}},
	}))
}

// ensureClusterID gives a new cluster its id and the newest schema, since no older replica can be a member
// yet. A state without an id must be complete.
func (l *leader) ensureClusterID(ctx context.Context) error {
	if id := l.store.View().ClusterID(); id != "" || l.dir.ClusterID() != "" {
		return l.dir.AdoptClusterID(id)
	}
	err := proposalError(l.proposer.ProposeAtLeaderStart(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{
			ClusterId: uuid.NewString(), ActiveSchema: l.initialSchema, MembershipKey: newMembershipKey(),
		}},
	}))
	if err != nil {
		return err
	}
	return l.dir.AdoptClusterID(l.store.View().ClusterID())
}

// abdicate transfers the leadership away from a replica whose state must not be served, each time it is
// elected. If that keeps failing, it stops the replica.
func (l *leader) abdicate(ctx context.Context) {
	for range maxAbdicateTries {
		err := l.life.blockingCalls.await(ctx, func() error { return l.raft.LeadershipTransfer().Error() })
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.logger.Warn("a leader whose state differs could not transfer the leadership", "error", err)
		}
		if !sleep.For(ctx, abdicateRetryInterval) {
			return
		}
	}
	l.life.fail(fmt.Errorf("%w: it must not lead", ErrTransferStuck))
}

package peers

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// quorumInterval is how often a replica without a leader polls the members.
	quorumInterval = 250 * time.Millisecond
	// quorumPollTimeout is the timeout of one poll of the members. It is short, since callers should get
	// an error within 2 s, and noticing the lost leader may take 1 s of that.
	quorumPollTimeout = 500 * time.Millisecond
	// quorumLossGrace is how long the quorum must be lost before callers stop waiting for a leader. A
	// replica that is just starting returns within that time.
	quorumLossGrace = 250 * time.Millisecond
	// quorumLogDelay is how long the quorum must be lost before that is logged.
	quorumLogDelay = 5 * time.Second
)

// NoLeaderError says why this replica cannot get a leader, and what to do. It matches ErrNoLeader.
type NoLeaderError struct {
	Advice     health.Finding
	QuorumLost bool
}

func (e *NoLeaderError) Error() string { return "no leader, " + e.Advice.Text() }

// Is makes errors.Is(err, ErrNoLeader) true.
func (e *NoLeaderError) Is(target error) bool { return target == errs.ErrNoLeader }

// QuorumWatch detects, while this replica has no leader, that it waits for one in vain: too few voters
// answer to elect one, or they refuse this replica.
type QuorumWatch struct {
	Raft   Raft
	Poller *Poller
	// Self returns what the verdict needs to know of this replica.
	Self func() health.Self
	// LeaderChanged returns a channel that is closed when the leader is lost, or another may lead.
	LeaderChanged func() <-chan struct{}
	// IsDraining reports whether this replica shuts down.
	IsDraining func() bool
	Logger     hclog.Logger

	mu         sync.Mutex
	lostSince  time.Time // zero while there is a quorum
	lossLogged bool
	// waitCtx is cancelled, with a NoLeaderError as its cause, when callers should stop waiting for a leader.
	waitCtx    context.Context
	cancelWait context.CancelCauseFunc
}

// recordPoll stores the result of a poll that ran from began until now. lost is nil if there is a quorum.
func (q *QuorumWatch) recordPoll(lost *NoLeaderError, began, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if lost == nil {
		q.lostSince = time.Time{}
		if q.waitCtx != nil && q.waitCtx.Err() != nil {
			q.waitCtx = nil
		}
		return
	}
	if q.lostSince.IsZero() {
		q.lostSince = began
	}
	if now.Sub(q.lostSince) >= quorumLossGrace {
		// A context keeps its first cause, but later callers must get the present advice.
		if told, ok := errors.AsType[*NoLeaderError](context.Cause(q.waitContext())); ok && *told != *lost {
			q.waitCtx = nil
			q.lossLogged = q.lossLogged && told.Advice.Reason == lost.Advice.Reason
		}
		q.waitContext()
		q.cancelWait(lost)
	}
}

// waitContext returns the context that is cancelled when the quorum is lost, and creates it if
// necessary. q.mu is held.
func (q *QuorumWatch) waitContext() context.Context {
	if q.waitCtx == nil {
		q.waitCtx, q.cancelWait = context.WithCancelCause(context.Background())
	}
	return q.waitCtx
}

// takeUnloggedChange reports whether the loss or the return of the quorum should be logged now. It reports
// each change once.
func (q *QuorumWatch) takeUnloggedChange(now time.Time) (lost, back bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.lossLogged && q.lostSince.IsZero():
		q.lossLogged = false
		return false, true
	case !q.lossLogged && !q.lostSince.IsZero() && now.Sub(q.lostSince) >= quorumLogDelay:
		q.lossLogged = true
		return true, false
	}
	return false, false
}

// WhileQuorum returns a context that is also cancelled, with a NoLeaderError as its cause, when this replica
// waits for a leader in vain.
func (q *QuorumWatch) WhileQuorum(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if q.Raft.LeaderID() != "" { // A known leader shows that there is a quorum; the next poll may be half a second away.
		q.recordPoll(nil, time.Time{}, time.Time{})
	}
	q.mu.Lock()
	lost := q.waitContext()
	q.mu.Unlock()
	end := func() { cancel(context.Cause(lost)) }
	if lost.Err() != nil {
		end() // AfterFunc would cancel in another goroutine, which may be too late
	}
	stop := context.AfterFunc(lost, end)
	return ctx, func() { stop(); cancel(nil) }
}

// Run polls the other members while this replica has no leader.
func (q *QuorumWatch) Run(ctx context.Context) {
	sleep.EveryAligned(ctx, quorumInterval, func() {
		// While there is a leader, wait for a change instead of polling. Get the channel before reading
		// the leader, so that no change is missed.
		changed, led := q.LeaderChanged(), q.Raft.LeaderID() != ""
		q.checkQuorum(ctx)
		if led {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
}

// checkQuorum polls the members, records whether there is a quorum, and logs a change.
func (q *QuorumWatch) checkQuorum(ctx context.Context) {
	began := time.Now()
	lost := q.pollMembers(ctx)
	if ctx.Err() != nil {
		return
	}
	now := time.Now()
	q.recordPoll(lost, began, now)
	if lost != nil && q.IsDraining() {
		return // this replica is stopping, and so are the others: do not log the loss
	}
	switch lostNow, back := q.takeUnloggedChange(now); {
	case lostNow && !lost.QuorumLost:
		q.Logger.Warn("this replica cannot get a leader", "reason", lost)
	case lostNow:
		q.Logger.Error("quorum lost: no change is possible until a majority of the voters runs", "reason", lost)
	case back:
		q.Logger.Info("quorum restored")
	}
}

// pollMembers returns an error if this replica waits for a leader in vain, and nil otherwise.
func (q *QuorumWatch) pollMembers(ctx context.Context) *NoLeaderError {
	if q.Raft.LeaderID() != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, quorumPollTimeout)
	defer cancel()
	members := q.Poller.PollAll(ctx)
	verdict := health.Assess(members, q.Self())
	if !verdict.IsWaitInVain() {
		return nil
	}
	return &NoLeaderError{Advice: *verdict.Advice, QuorumLost: verdict.QuorumLost}
}

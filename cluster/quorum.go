package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// quorumInterval is how often a replica without a leader polls the voters.
	quorumInterval = 250 * time.Millisecond
	// quorumPollTimeout is the timeout of one poll of the voters. It is short, since callers should get
	// an error within 2 s, and noticing the lost leader may take 1 s of that.
	quorumPollTimeout = 500 * time.Millisecond
	// quorumLossGrace is how long the quorum must be lost before callers stop waiting for a leader. A
	// replica that is just starting returns within that time.
	quorumLossGrace = 250 * time.Millisecond
	// quorumLogDelay is how long the quorum must be lost before that is logged.
	quorumLogDelay = 5 * time.Second
)

// QuorumLostError reports that too few voters answer to elect a leader. It matches ErrNoLeader.
type QuorumLostError struct {
	Answering, Voters int
	Missing           []string // ids of the voters that do not answer
}

func (e *QuorumLostError) Error() string {
	return fmt.Sprintf("no leader, quorum lost: %d of %d voters answer, %d are needed (no answer from %s): start the others again; "+
		"if they are lost for good, save what this one has with slim-cp snapshot save --stale, stop it, and run slim-cp cluster recover",
		e.Answering, e.Voters, e.Voters/2+1, strings.Join(e.Missing, ", "))
}

// Is makes errors.Is(err, ErrNoLeader) true.
func (e *QuorumLostError) Is(target error) bool { return target == ErrNoLeader }

// quorumWatch detects, while this replica has no leader, that too few voters answer to elect one.
type quorumWatch struct {
	raft        consensus
	leaderWatch *leaderWatch
	poller      *memberPoller
	draining    *atomic.Bool // true while this replica shuts down
	logger      hclog.Logger

	mu         sync.Mutex
	lostSince  time.Time // zero while there is a quorum
	lossLogged bool
	// waitCtx is cancelled, with a QuorumLostError as its cause, when callers should stop waiting for a leader.
	waitCtx    context.Context
	cancelWait context.CancelCauseFunc
}

// recordPoll stores the result of a poll that ran from began until now. lost is nil if there is a quorum.
func (q *quorumWatch) recordPoll(lost *QuorumLostError, began, now time.Time) {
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
		q.waitContext()
		q.cancelWait(lost)
	}
}

// waitContext returns the context that is cancelled when the quorum is lost, and creates it if
// necessary. q.mu is held.
func (q *quorumWatch) waitContext() context.Context {
	if q.waitCtx == nil {
		q.waitCtx, q.cancelWait = context.WithCancelCause(context.Background())
	}
	return q.waitCtx
}

// takeUnloggedChange reports whether the loss or the return of the quorum should be logged now. It reports
// each change once.
func (q *quorumWatch) takeUnloggedChange(now time.Time) (lost, back bool) {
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

// WhileQuorum returns a context that is also cancelled, with a QuorumLostError as its cause, when no
// leader can be elected. Callers that wait for a leader then fail at once.
func (r *Replica) WhileQuorum(ctx context.Context) (context.Context, context.CancelFunc) {
	return r.quorumWatch.whileQuorum(ctx)
}

func (q *quorumWatch) whileQuorum(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if q.raft.leaderID() != "" { // A known leader shows that there is a quorum; the next poll may be half a second away.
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

// watch polls the other voters while this replica has no leader.
func (q *quorumWatch) watch(ctx context.Context) {
	sleep.EveryAligned(ctx, quorumInterval, func() {
		// While there is a leader, wait for a change instead of polling. Get the channel before reading
		// the leader, so that no change is missed.
		changed, led := q.leaderWatch.changedCh(), q.raft.leaderID() != ""
		q.checkQuorum(ctx)
		if led {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
}

// checkQuorum polls the voters, records whether there is a quorum, and logs a change.
func (q *quorumWatch) checkQuorum(ctx context.Context) {
	began := time.Now()
	lost := q.pollVoters(ctx)
	if ctx.Err() != nil {
		return
	}
	now := time.Now()
	q.recordPoll(lost, began, now)
	if lost != nil && q.draining.Load() {
		return // this replica is stopping, and so are the others: do not log the loss
	}
	switch lostNow, back := q.takeUnloggedChange(now); {
	case lostNow:
		q.logger.Error("quorum lost: no change is possible until a majority of the voters runs", "reason", lost)
	case back:
		q.logger.Info("quorum restored")
	}
}

// pollVoters returns an error if too few voters answer to elect a leader, and nil if there is a leader
// or a quorum.
func (q *quorumWatch) pollVoters(ctx context.Context) *QuorumLostError {
	if q.raft.leaderID() != "" {
		return nil
	}
	voters := q.raft.voters()
	ctx, cancel := context.WithTimeout(ctx, quorumPollTimeout)
	defer cancel()
	lost := &QuorumLostError{Voters: len(voters)}
	for _, status := range q.poller.poll(ctx, voters) {
		if status.Contact == health.Silent {
			lost.Missing = append(lost.Missing, status.ReplicaID)
		}
	}
	lost.Answering = lost.Voters - len(lost.Missing)
	if lost.Voters == 0 || lost.Answering > lost.Voters/2 || q.raft.leaderID() != "" {
		return nil
	}
	return lost
}

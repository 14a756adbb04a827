package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// quorumInterval is how often a replica without a leader asks who answers.
	quorumInterval = 250 * time.Millisecond
	// quorumAskTimeout bounds an answer. It is short: callers are told within 2 s, of
	// which it may take one until a lost leader is noticed.
	quorumAskTimeout = 500 * time.Millisecond
	// quorumHold is for how long the quorum has to be lost until callers do not wait
	// for a leader any more: a replica that is just being started comes back sooner.
	quorumHold = 250 * time.Millisecond
	// quorumLogDelay is for how long until the log says so.
	quorumLogDelay = 5 * time.Second
)

// QuorumLostError says that no leader can be elected. It is an ErrNoLeader.
type QuorumLostError struct {
	Answering, Voters int
	Missing           []string // who does not answer
}

func (e *QuorumLostError) Error() string {
	return fmt.Sprintf("no leader, quorum lost: %d of %d voters answer, %d are needed (no answer from %s): start the others again; "+
		"if they are lost for good, save what this one has with slim-cp snapshot save --stale, stop it, and run slim-cp cluster recover",
		e.Answering, e.Voters, e.Voters/2+1, strings.Join(e.Missing, ", "))
}

// Is makes errors.Is(err, ErrNoLeader) true.
func (e *QuorumLostError) Is(target error) bool { return target == ErrNoLeader }

// quorum is what a replica knows of the quorum while it has no leader.
type quorum struct {
	raft     consensus
	leaders  *leaderWatch
	survey   *survey
	draining *atomic.Bool // this replica is shutting down
	logger   hclog.Logger

	mu     sync.Mutex
	since  time.Time // when it was found lost; zero: it is not
	logged bool
	// waiting ends, with the reason, when nobody should wait for a leader.
	waiting context.Context
	end     context.CancelCauseFunc
}

// note keeps what was found between two times: nil if there is a quorum.
func (q *quorum) note(lost *QuorumLostError, began, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if lost == nil {
		q.since = time.Time{}
		if q.waiting != nil && q.waiting.Err() != nil {
			q.waiting = nil
		}
		return
	}
	if q.since.IsZero() {
		q.since = began
	}
	if now.Sub(q.since) >= quorumHold {
		q.context()
		q.end(lost)
	}
}

// context returns the one that ends when the quorum is lost. q.mu is held.
func (q *quorum) context() context.Context {
	if q.waiting == nil {
		q.waiting, q.end = context.WithCancelCause(context.Background())
	}
	return q.waiting
}

// report says whether there is something for the log.
func (q *quorum) report(now time.Time) (lost, back bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.logged && q.since.IsZero():
		q.logged = false
		return false, true
	case !q.logged && !q.since.IsZero() && now.Sub(q.since) >= quorumLogDelay:
		q.logged = true
		return true, false
	}
	return false, false
}

// WhileQuorum returns a context that also ends, with a QuorumLostError as its cause,
// when no leader can be elected: whoever waits for one is told at once.
func (r *Replica) WhileQuorum(ctx context.Context) (context.Context, context.CancelFunc) {
	return r.quorum.while(ctx)
}

func (q *quorum) while(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if q.raft.leaderID() != "" { // the next look may be half a second away
		q.note(nil, time.Time{}, time.Time{})
	}
	q.mu.Lock()
	lost := q.context()
	q.mu.Unlock()
	end := func() { cancel(context.Cause(lost)) }
	if lost.Err() != nil {
		end() // AfterFunc calls it in another goroutine, which may be too late
	}
	stop := context.AfterFunc(lost, end)
	return ctx, func() { stop(); cancel(nil) }
}

// watch asks the other voters whether they are there while this replica has no
// leader.
func (q *quorum) watch(ctx context.Context) {
	sleep.Every(ctx, quorumInterval, func() {
		// While there is a leader there is nothing to check. The channel is taken first, so
		// that no change is missed.
		changed, led := q.leaders.watch(), q.raft.leaderID() != ""
		q.check(ctx)
		if led {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
}

// check notes whether there is a quorum, and logs a change.
func (q *quorum) check(ctx context.Context) {
	began := time.Now()
	lost := q.look(ctx)
	if ctx.Err() != nil {
		return
	}
	now := time.Now()
	q.note(lost, began, now)
	if lost != nil && q.draining.Load() {
		return // the others were stopped, too
	}
	switch lostNow, back := q.report(now); {
	case lostNow:
		q.logger.Error("quorum lost: no change is possible until a majority of the voters runs", "reason", lost)
	case back:
		q.logger.Info("quorum restored")
	}
}

// look says why no leader can be elected, nil if one leads or can be.
func (q *quorum) look(ctx context.Context) *QuorumLostError {
	if q.raft.leaderID() != "" {
		return nil
	}
	voters := q.raft.voters()
	ctx, cancel := context.WithTimeout(ctx, quorumAskTimeout)
	defer cancel()
	lost := &QuorumLostError{Voters: len(voters)}
	for _, status := range q.survey.these(ctx, voters) {
		if status.BootID == "" {
			lost.Missing = append(lost.Missing, status.ReplicaID)
		}
	}
	lost.Answering = lost.Voters - len(lost.Missing)
	if lost.Voters == 0 || lost.Answering > lost.Voters/2 || q.raft.leaderID() != "" {
		return nil
	}
	return lost
}

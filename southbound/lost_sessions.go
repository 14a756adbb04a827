package southbound

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// proposeTimeout bounds one try of a proposal.
	proposeTimeout = 5 * time.Second
	// lossWorkers bounds the SessionLost proposals in flight.
	lossWorkers = 16
)

// Propose commits a command, as Proposer.Propose does.
type Propose func(context.Context, *slimcppb.Command) (fsm.Result, error)

// LostSessions proposes SessionLost for sessions that are over, until each is
// committed (protocol S2) or its context ends.
type LostSessions struct {
	ctx     context.Context
	store   *fsm.Store
	propose Propose
	workers int // at most
	running sync.WaitGroup

	mu      sync.Mutex
	queue   []lostSession
	working int
	waiting map[fsm.SessionName]struct{} // queued, or being proposed
}

type lostSession struct {
	name     fsm.SessionName
	reason   slimcppb.LossReason
	goneNode string // The sidecar of this node has lost it.
	goodbye  bool   // That node has ended for good.
}

// NewLostSessions returns an empty queue. Wait for it when its context has ended.
func NewLostSessions(ctx context.Context, store *fsm.Store, workers int, propose Propose) *LostSessions {
	return &LostSessions{
		ctx: ctx, store: store, propose: propose, workers: workers, waiting: map[fsm.SessionName]struct{}{},
	}
}

// Add never blocks. A session that waits already is not added again.
func (l *LostSessions) Add(name fsm.SessionName, reason slimcppb.LossReason) {
	l.add(lostSession{name: name, reason: reason})
}

func (l *LostSessions) add(lost lostSession) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, waiting := l.waiting[lost.name]; waiting {
		return
	}
	l.queue = append(l.queue, lost)
	l.waiting[lost.name] = struct{}{}
	if l.working < l.workers {
		l.working++
		l.running.Go(l.work)
	}
}

// Len returns how many ends are not committed yet.
func (l *LostSessions) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting)
}

// Wait returns when nothing is proposed any more. Nothing may be added meanwhile.
func (l *LostSessions) Wait() { l.running.Wait() }

// holds reports whether the end of a session is not committed yet.
func (l *LostSessions) holds(name fsm.SessionName) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, waiting := l.waiting[name]
	return waiting
}

func (l *LostSessions) next() (lostSession, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		l.working--
		return lostSession{}, false
	}
	lost := l.queue[0]
	l.queue = l.queue[1:]
	return lost, true
}

func (l *LostSessions) work() {
	for lost, ok := l.next(); ok; lost, ok = l.next() {
		l.end(lost)
		l.mu.Lock()
		delete(l.waiting, lost.name)
		l.mu.Unlock()
	}
}

// end proposes the end of one session.
func (l *LostSessions) end(lost lostSession) {
	command := &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
		Session: lost.name.Proto(), Reason: lost.reason, GoneNodeId: lost.goneNode, Goodbye: lost.goodbye,
	}}}
	var tries retry.Backoff
	for l.ctx.Err() == nil {
		result, err := tryPropose(l.ctx, l.store, l.propose, command)
		if err == nil && !retriable(result.Err) {
			return
		}
		tries.Wait(l.ctx)
	}
}

// tryPropose is one try of a proposal, decided under the present generation.
func tryPropose(ctx context.Context, store *fsm.Store, propose Propose, command *slimcppb.Command) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	command.Generation = store.View().Generation()
	return propose(ctx, command)
}

// propose is one try of a proposal.
func (s *Service) propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return tryPropose(ctx, s.store, s.proposer.Propose, command)
}

// retriable reports whether Apply refused a command for what will pass.
func retriable(err error) bool {
	return errors.Is(err, fsm.ErrStaleGeneration) || errors.Is(err, fsm.ErrNotInitialised)
}

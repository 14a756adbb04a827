package southbound

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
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
	ctx        context.Context
	store      *fsm.Store
	propose    Propose
	maxWorkers int
	running    sync.WaitGroup

	mu            sync.Mutex
	queue         []lostSession
	activeWorkers int
	pending       map[fsm.SessionName]struct{} // queued, or being proposed
}

type lostSession struct {
	name       fsm.SessionName
	reason     slimcppb.LossReason
	goneNodeID string                // set if the node's sidecar has reported that the node is gone
	goneNote   *slimcppb.SidecarNote // that report
}

// NewLostSessions returns an empty queue. Call Wait after the context has ended.
func NewLostSessions(ctx context.Context, store *fsm.Store, workers int, propose Propose) *LostSessions {
	return &LostSessions{
		ctx: ctx, store: store, propose: propose, maxWorkers: workers, pending: map[fsm.SessionName]struct{}{},
	}
}

// Add queues the end of a session without blocking. A session that is already queued is not added again.
func (l *LostSessions) Add(name fsm.SessionName, reason slimcppb.LossReason) {
	l.add(lostSession{name: name, reason: reason})
}

func (l *LostSessions) add(lost lostSession) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, waiting := l.pending[lost.name]; waiting {
		return
	}
	l.queue = append(l.queue, lost)
	l.pending[lost.name] = struct{}{}
	if l.activeWorkers < l.maxWorkers {
		l.activeWorkers++
		l.running.Go(l.work)
	}
}

// Len returns the number of session ends that are not committed yet.
func (l *LostSessions) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending)
}

// Wait blocks until all workers have stopped. Nothing may be added meanwhile.
func (l *LostSessions) Wait() { l.running.Wait() }

// isPending reports whether the end of a session is queued or being proposed.
func (l *LostSessions) isPending(name fsm.SessionName) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, waiting := l.pending[name]
	return waiting
}

func (l *LostSessions) next() (lostSession, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		l.activeWorkers--
		return lostSession{}, false
	}
	lost := l.queue[0]
	l.queue = l.queue[1:]
	return lost, true
}

func (l *LostSessions) work() {
	for lost, ok := l.next(); ok; lost, ok = l.next() {
		l.proposeLoss(lost)
		l.mu.Lock()
		delete(l.pending, lost.name)
		l.mu.Unlock()
	}
}

// proposeLoss proposes SessionLost for one session, and retries until it is committed or the context ends.
func (l *LostSessions) proposeLoss(lost lostSession) {
	command := &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
		Session: lost.name.Proto(), Reason: lost.reason,
		GoneNodeId: lost.goneNodeID, Goodbye: lost.goneNote.GetGoodbye(), NodeFailed: lost.goneNote.GetNodeFailed(),
	}}}
	var tries sleep.Backoff
	for l.ctx.Err() == nil {
		result, err := tryPropose(l.ctx, l.store, l.propose, command)
		if err == nil && !retriable(result.Err) {
			return
		}
		tries.Wait(l.ctx)
	}
}

// tryPropose proposes a command once, with a timeout and the state's current generation.
func tryPropose(ctx context.Context, store *fsm.Store, propose Propose, command *slimcppb.Command) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	command.Generation = store.View().Generation()
	return propose(ctx, command)
}

// propose proposes a command once, as tryPropose does.
func (s *Service) propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return tryPropose(ctx, s.store, s.proposer.Propose, command)
}

// retriable reports whether Apply has refused a command for a temporary reason.
func retriable(err error) bool {
	return errors.Is(err, fsm.ErrStaleGeneration) || errors.Is(err, fsm.ErrNotInitialised)
}

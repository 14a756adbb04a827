package propose

import (
	"container/list"
	"fmt"
	"sync"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// queue holds the proposals that wait to be sent, and hands them out in batches.
type queue struct {
	wake   chan struct{} // signalled when a proposal is added
	closed chan struct{}

	mu         sync.Mutex
	waiting    list.List // of *proposal
	closeCause error
}

func newQueue() *queue {
	return &queue{wake: make(chan struct{}, 1), closed: make(chan struct{})}
}

// add queues a proposal, whose outcome will arrive on its done channel. If the queue is closed, it
// returns the cause.
func (q *queue) add(waiting *proposal) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closeCause != nil {
		return q.closeCause
	}
	waiting.element, waiting.done = q.waiting.PushBack(waiting), make(chan outcome, 1)
	sleep.Wake(q.wake)
	return nil
}

// remove takes a proposal out of the queue. It reports whether the proposal was still queued, and so
// was certainly not sent.
func (q *queue) remove(waiting *proposal) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waiting.element == nil {
		return false
	}
	q.waiting.Remove(waiting.element)
	waiting.element = nil
	return true
}

// stopWaiting returns the outcome for a caller that stops waiting. A proposal that is still queued is
// removed, and so certainly not proposed. Otherwise the outcome is unknown, unless it has just arrived.
func (q *queue) stopWaiting(waiting *proposal, cause error) (out outcome, unsent bool) {
	if q.remove(waiting) {
		return outcome{err: fmt.Errorf("not proposed: %w", cause)}, true
	}
	select {
	case out := <-waiting.done:
		return out, false
	default:
		return outcome{err: &errs.UnknownOutcomeError{Cause: cause}}, false
	}
}

// nextBatch waits for proposals, and removes as many as fit into one entry. It returns nil once the
// queue is closed.
func (q *queue) nextBatch() []*proposal {
	for {
		if batch := q.popBatch(); len(batch) > 0 {
			return batch
		}
		select {
		case <-q.wake:
		case <-q.closed:
			return nil
		}
	}
}

func (q *queue) popBatch() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	var batch []*proposal
	size := 0
	for e := q.waiting.Front(); e != nil && len(batch) < MaxEntryCommands; e = q.waiting.Front() {
		waiting := e.Value.(*proposal)
		if size += len(waiting.encoded); size > MaxEntryBytes && len(batch) > 0 {
			break
		}
		q.waiting.Remove(e)
		waiting.element = nil
		batch = append(batch, waiting)
	}
	return batch
}

// close fails the queued proposals with the cause, returns them, and refuses further ones. Only the
// first call has an effect. The failures are delivered under the lock, so a caller that stops waiting
// at the same time still learns that its proposal was certainly not sent.
func (q *queue) close(cause error) []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closeCause != nil {
		return nil
	}
	q.closeCause = cause
	close(q.closed)
	var left []*proposal
	for e := q.waiting.Front(); e != nil; e = q.waiting.Front() {
		waiting := e.Value.(*proposal)
		q.waiting.Remove(e)
		waiting.element = nil
		waiting.done <- outcome{err: cause} // never blocks: this is the proposal's only outcome
		left = append(left, waiting)
	}
	return left
}

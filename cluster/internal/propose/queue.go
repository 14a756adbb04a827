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
	wake   chan struct{} // holds a token while a proposal may wait
	closed chan struct{}

	mu      sync.Mutex
	waiting list.List // of *proposal
	cause   error     // why it was closed
}

func newQueue() *queue {
	return &queue{wake: make(chan struct{}, 1), closed: make(chan struct{})}
}

// add returns the cause if the queue was closed. The outcome comes on the proposal's done.
func (q *queue) add(waiting *proposal) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.cause != nil {
		return q.cause
	}
	waiting.element, waiting.done = q.waiting.PushBack(waiting), make(chan outcome, 1)
	sleep.Wake(q.wake)
	return nil
}

// remove reports whether a proposal was still in the queue, so that it is surely
// not sent.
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

// giveUp ends the wait for a proposal. One that is still in the queue is taken out, so
// that it is surely not proposed.
func (q *queue) giveUp(waiting *proposal, cause error) (out outcome, unsent bool) {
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

// next waits for proposals and takes out as many as fit into one entry; nil once the
// queue was closed.
func (q *queue) next() []*proposal {
	for {
		if batch := q.take(); len(batch) > 0 {
			return batch
		}
		select {
		case <-q.wake:
		case <-q.closed:
			return nil
		}
	}
}

func (q *queue) take() []*proposal {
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

// close refuses further proposals and those that were left, which it returns. Only the
// first cause counts. Who gives up waiting meanwhile learns from it that his proposal was
// surely not sent.
func (q *queue) close(cause error) []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.cause != nil {
		return nil
	}
	q.cause = cause
	close(q.closed)
	var left []*proposal
	for e := q.waiting.Front(); e != nil; e = q.waiting.Front() {
		waiting := e.Value.(*proposal)
		q.waiting.Remove(e)
		waiting.element = nil
		waiting.done <- outcome{err: cause} // never blocks: it is the only outcome
		left = append(left, waiting)
	}
	return left
}

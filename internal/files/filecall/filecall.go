package filecall

import (
	"errors"
	"io"
	"sync"
	"time"
)

const (
	// Timeout is the usual timeout: long enough for a slow disk, and well within the time of a stop.
	Timeout = 5 * time.Second
	// ShortTimeout is for a call that moves next to no data, and that a request or a handover waits for.
	ShortTimeout = 2 * time.Second
)

// ErrHung means that a call has not returned in time. It may still take effect later.
var ErrHung = errors.New("the file system does not answer")

// queue lets the calls with one key run one after the other.
type queue struct {
	key  any
	turn chan struct{} // full while a call runs

	// These fields are guarded by queuesMu.
	calls int  // the calls that run or wait
	hung  bool // true while an abandoned call runs
}

var (
	queuesMu sync.Mutex
	queues   = map[any]*queue{} // only those with a call
)

// Run is Get for a call without a result.
func Run(key any, timeout time.Duration, call func() error) error {
	_, err := Get(key, timeout, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// Get returns the result of call, or ErrHung if call takes longer than the timeout. call may outlive
// Get, so it must share no unguarded variable with its caller. A result that comes too late is closed,
// if it is an io.Closer.
//
// key stands for the files that call touches, and is usually a path. Calls with equal keys run one at a
// time, so an abandoned write cannot overtake a later one. A call waits for its turn for at most another
// timeout, and fails at once while an abandoned call still runs. So a file that hangs costs one thread,
// and its callers wait once.
func Get[T any](key any, timeout time.Duration, call func() (T, error)) (T, error) {
	var none T
	q := awaitTurn(key, timeout)
	if q == nil {
		return none, ErrHung
	}
	var result T
	var err error
	returned := make(chan struct{})
	go func() {
		result, err = call()
		if abandoned := q.endTurn(returned); abandoned && err == nil {
			if closer, ok := any(result).(io.Closer); ok {
				_ = closer.Close() // Nobody is left to hear of an error.
			}
		}
	}()
	select {
	case <-returned:
	case <-time.After(timeout):
		if q.abandon(returned) {
			return none, ErrHung
		}
	}
	return result, err
}

// awaitTurn returns the key's queue once no other call runs, or nil if another call hangs.
func awaitTurn(key any, timeout time.Duration) *queue {
	q := join(key)
	if q == nil {
		return nil
	}
	select {
	case q.turn <- struct{}{}:
		return q
	case <-time.After(timeout):
		queuesMu.Lock()
		defer queuesMu.Unlock()
		q.leave()
		return nil
	}
}

// join counts a call in the key's queue. It returns nil while an abandoned call runs.
func join(key any) *queue {
	queuesMu.Lock()
	defer queuesMu.Unlock()
	q := queues[key]
	if q == nil {
		q = &queue{key: key, turn: make(chan struct{}, 1)}
		queues[key] = q
	}
	if q.hung {
		return nil
	}
	q.calls++
	return q
}

// leave undoes join. The caller holds queuesMu.
func (q *queue) leave() {
	if q.calls--; q.calls == 0 {
		delete(queues, q.key)
	}
}

// abandon gives up the running call. It returns false if that has returned just now.
func (q *queue) abandon(returned <-chan struct{}) bool {
	queuesMu.Lock()
	defer queuesMu.Unlock()
	select {
	case <-returned:
		return false
	default:
		q.hung = true
		return true
	}
}

// endTurn announces that the running call has returned, and reports whether it was abandoned.
func (q *queue) endTurn(returned chan<- struct{}) (abandoned bool) {
	queuesMu.Lock()
	defer queuesMu.Unlock()
	abandoned, q.hung = q.hung, false
	close(returned)
	<-q.turn
	q.leave()
	return abandoned
}

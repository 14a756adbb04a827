package southbound

import (
	"context"
	"sync"
)

const (
	// maxQuarantined bounds the streams in quarantine, whose nodes are not refused until a leader
	// confirms the reason (protocol A6).
	maxQuarantined = 100
	// maxUnregistered bounds the streams that have got their response headers, but no answer to a
	// registration yet. Further streams wait for their headers, which does no harm to a node.
	maxUnregistered = 1000
)

// streamLimiter bounds the streams that are in one state (protocol A7).
type streamLimiter struct {
	limit int

	mu    sync.Mutex
	count int
	freed chan struct{} // closed and replaced when a stream leaves
}

func newStreamLimiter(limit int) *streamLimiter {
	return &streamLimiter{limit: limit, freed: make(chan struct{})}
}

func (r *streamLimiter) size() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count
}

// enter counts a stream without blocking, even beyond the limit.
func (r *streamLimiter) enter() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count++
}

// tryEnter counts a stream and returns nil, unless the limiter is full. It then returns a channel that
// is closed when a stream leaves.
func (r *streamLimiter) tryEnter() (freed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count >= r.limit {
		return r.freed
	}
	r.count++
	return nil
}

func (r *streamLimiter) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count--
	close(r.freed)
	r.freed = make(chan struct{})
}

// waitEnter counts a stream as soon as there is capacity, or the replica drains and so must answer all
// streams. It calls full before it waits.
func (r *streamLimiter) waitEnter(ctx context.Context, draining <-chan struct{}, full func()) error {
	for {
		freed := r.tryEnter()
		if freed == nil {
			return nil
		}
		if full != nil {
			full()
			full = nil
		}
		select {
		case <-freed:
		case <-draining:
			r.enter()
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

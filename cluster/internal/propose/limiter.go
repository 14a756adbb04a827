package propose

import (
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// Bounds of what is in flight on one replica (protocol X1).
const (
	MaxProposals     = 1024
	MaxProposalBytes = 8 << 20
)

// limiter bounds the number and the bytes of proposals in flight, first come first
// served. A proposal is in flight until its outcome is known, also when its caller has
// given up: else a hanging disk would let them pile up.
type limiter struct {
	number, size     *semaphore.Weighted
	proposals, bytes atomic.Int64 // admitted; the semaphores do not tell
	closed           context.Context
	close            context.CancelCauseFunc // refuses everything from now on with the cause, callers that wait included
}

func newLimiter() *limiter {
	a := &limiter{number: semaphore.NewWeighted(MaxProposals), size: semaphore.NewWeighted(MaxProposalBytes)}
	a.closed, a.close = context.WithCancelCause(context.Background())
	return a
}

// acquire admits a proposal of the given size. If there is no room it waits for
// it, or returns ErrOverloaded when told not to wait. It admits nothing whose context
// has ended. The number of callers that wait is not bounded here: each is a goroutine of
// its caller.
func (a *limiter) acquire(ctx context.Context, size int, wait bool) error {
	if a.closed.Err() != nil {
		return context.Cause(a.closed)
	}
	if err := ctx.Err(); err != nil { // once queued, its outcome could be unknown
		return fmt.Errorf("not proposed: %w", err)
	}
	if !a.tryAcquire(size) {
		if !wait {
			proposals, bytes := a.inFlight()
			return fmt.Errorf("%w: %d proposals, %d bytes", errs.ErrOverloaded, proposals, bytes)
		}
		if err := a.wait(ctx, size); err != nil {
			return err
		}
	}
	a.proposals.Add(1)
	a.bytes.Add(int64(size))
	return nil
}

// tryAcquire fails while others wait.
func (a *limiter) tryAcquire(size int) bool {
	if !a.number.TryAcquire(1) {
		return false
	}
	if !a.size.TryAcquire(int64(size)) {
		a.number.Release(1)
		return false
	}
	return true
}

func (a *limiter) wait(ctx context.Context, size int) error {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.closed, cancel)()
	err := a.number.Acquire(waiting, 1)
	if err == nil {
		if err = a.size.Acquire(waiting, int64(size)); err != nil {
			a.number.Release(1)
		}
	}
	switch {
	case err == nil:
		return nil
	case a.closed.Err() != nil:
		return context.Cause(a.closed)
	default:
		return fmt.Errorf("%w: waited for room: %w", errs.ErrOverloaded, ctx.Err())
	}
}

// release ends a proposal's flight.
func (a *limiter) release(size int) {
	a.proposals.Add(-1)
	a.bytes.Add(-int64(size))
	a.size.Release(int64(size))
	a.number.Release(1)
}

// inFlight returns how many proposals were admitted and have no outcome yet, and their
// bytes.
func (a *limiter) inFlight() (proposals, bytes int) {
	return int(a.proposals.Load()), int(a.bytes.Load())
}

package propose

import (
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// The limits for the number and the bytes of proposals in flight on one replica (protocol X1).
const (
	MaxProposals     = 1024
	MaxProposalBytes = 8 << 20
)

// limiter bounds the number and the bytes of proposals in flight, first come first served. A proposal
// is in flight until its outcome is known, even if its caller has given up. Otherwise proposals would
// pile up while the disk hangs.
type limiter struct {
	countSem, bytesSem *semaphore.Weighted
	proposals, bytes   atomic.Int64 // what is in flight; counted here, since the semaphores do not expose it
	closedCtx          context.Context
	close              context.CancelCauseFunc // fails all waiting and later calls with the cause
}

func newLimiter() *limiter {
	a := &limiter{countSem: semaphore.NewWeighted(MaxProposals), bytesSem: semaphore.NewWeighted(MaxProposalBytes)}
	a.closedCtx, a.close = context.WithCancelCause(context.Background())
	return a
}

// acquire admits a proposal of the given size. If there is no capacity, it waits if wait is true, and
// otherwise returns ErrOverloaded. It admits nothing whose context has ended. The number of waiters is
// not limited here, since each is a goroutine of its caller.
func (a *limiter) acquire(ctx context.Context, size int, wait bool) error {
	if a.closedCtx.Err() != nil {
		return context.Cause(a.closedCtx)
	}
	if err := ctx.Err(); err != nil { // do not queue it: the caller would give up at once, perhaps with an unknown outcome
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

// tryAcquire acquires capacity for a proposal without blocking. It fails while other callers are waiting.
func (a *limiter) tryAcquire(size int) bool {
	if !a.countSem.TryAcquire(1) {
		return false
	}
	if !a.bytesSem.TryAcquire(int64(size)) {
		a.countSem.Release(1)
		return false
	}
	return true
}

func (a *limiter) wait(ctx context.Context, size int) error {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.closedCtx, cancel)()
	err := a.countSem.Acquire(waiting, 1)
	if err == nil {
		if err = a.bytesSem.Acquire(waiting, int64(size)); err != nil {
			a.countSem.Release(1)
		}
	}
	switch {
	case err == nil:
		return nil
	case a.closedCtx.Err() != nil:
		return context.Cause(a.closedCtx)
	default:
		return fmt.Errorf("%w: waited for capacity: %w", errs.ErrOverloaded, ctx.Err())
	}
}

// release returns the capacity of a proposal whose outcome is known.
func (a *limiter) release(size int) {
	a.proposals.Add(-1)
	a.bytes.Add(-int64(size))
	a.bytesSem.Release(int64(size))
	a.countSem.Release(1)
}

// inFlight returns how many proposals were admitted and have no outcome yet, and their
// bytes.
func (a *limiter) inFlight() (proposals, bytes int) {
	return int(a.proposals.Load()), int(a.bytes.Load())
}

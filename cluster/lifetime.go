package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
)

// lifetime lets any component of a replica stop the whole replica, and notifies all components when it stops.
type lifetime struct {
	logger         hclog.Logger
	persistRemoval func(reason string) error
	blockingCalls  callTracker
	ctx            context.Context // ends when the replica has failed or shuts down
	cancel         context.CancelFunc
	failedCtx      context.Context // cancelled with the replica's first fatal error as its cause
	setFailed      context.CancelCauseFunc
	failOnce       sync.Once
}

func newLifetime(logger hclog.Logger, markRemoved func(reason string) error) *lifetime {
	l := &lifetime{logger: logger, persistRemoval: markRemoved}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.failedCtx, l.setFailed = context.WithCancelCause(context.Background())
	return l
}

// fail stops the replica permanently. It does not block, and may be called from a callback of the Raft library.
func (l *lifetime) fail(err error) {
	first, err := false, datadir.WithAdvice(err)
	l.failOnce.Do(func() { first = true; l.setFailed(err) })
	switch {
	case !first:
	case errors.Is(err, ErrRemoved): // a removal is deliberate, so it is not logged as an error
		l.logger.Info("this replica stops: it was removed from its cluster", "reason", err)
	default:
		l.logger.Error("this replica failed and stops", "error", err)
	}
}

// recordRemovalAndFail stops a replica that was removed, or whose id another process uses. For a
// removal it first writes a marker file to the data directory.
func (l *lifetime) recordRemovalAndFail(err error) {
	if errors.Is(err, ErrRemoved) && l.failure() == nil {
		// Write the marker through the callTracker, so that a shutdown waits for it.
		if noted := l.blockingCalls.await(context.Background(), func() error { return l.persistRemoval(err.Error()) }); noted != nil {
			l.logger.Warn("could not persist the removal marker", "error", noted)
		}
	}
	l.fail(err)
}

// failure returns why the replica has failed, nil if it has not.
func (l *lifetime) failure() error { return context.Cause(l.failedCtx) }

// stopCause returns the error with which the replica has failed, or else ErrShutdown.
func (l *lifetime) stopCause() error { return cmp.Or(l.failure(), ErrShutdown) }

// callTracker tracks the goroutines that are blocked in calls to the Raft library. Raft's futures take
// no context, and some never complete once Raft has shut down, so a shutdown waits for these goroutines
// first.
type callTracker struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// run calls f in a tracked goroutine. After close it returns false and does not call f.
func (c *callTracker) run(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.running.Go(f)
	return true
}

// await calls f in a tracked goroutine and returns its error. If the context ends first, it returns the
// context's error, and f keeps running.
func (c *callTracker) await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	if !c.run(func() { done <- f() }) {
		return ErrShutdown
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// close refuses further calls and waits for those that run.
func (c *callTracker) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.running.Wait()
}

// withDefaultDeadline adds defaultDeadline to a context that has no deadline.
func withDefaultDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, defaultDeadline)
}

package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// lifetime is how a replica's parts stop it, and learn that it stops.
type lifetime struct {
	logger      hclog.Logger
	markRemoved func(reason string) error
	calls       calls
	ctx         context.Context // ends when the replica has failed or shuts down
	end         context.CancelFunc
	failed      context.Context // ends with the first reason why the replica cannot go on
	setFailed   context.CancelCauseFunc
	once        sync.Once
}

func newLifetime(logger hclog.Logger, markRemoved func(reason string) error) *lifetime {
	l := &lifetime{logger: logger, markRemoved: markRemoved}
	l.ctx, l.end = context.WithCancel(context.Background())
	l.failed, l.setFailed = context.WithCancelCause(context.Background())
	return l
}

// fail stops the replica for good. It does not block, and may be called from
// inside the library.
func (l *lifetime) fail(err error) {
	first := false
	l.once.Do(func() { first = true; l.setFailed(err) })
	switch {
	case !first:
	case errors.Is(err, ErrRemoved): // somebody asked for it
		l.logger.Info("this replica stops: it was removed from its cluster", "reason", err)
	default:
		l.logger.Error("this replica failed and stops", "error", err)
	}
}

// dismiss stops a replica that was removed, or is a duplicate. A removal is noted first.
func (l *lifetime) dismiss(err error) {
	if errors.Is(err, ErrRemoved) && l.err() == nil {
		// The write is not left behind by the end of a shutdown.
		if noted := l.calls.await(context.Background(), func() error { return l.markRemoved(err.Error()) }); noted != nil {
			l.logger.Warn("could not persist the removal marker", "error", noted)
		}
	}
	l.fail(err)
}

// err returns why the replica has failed, nil if it has not.
func (l *lifetime) err() error { return context.Cause(l.failed) }

// stopCause says why a replica has stopped.
func (l *lifetime) stopCause() error { return cmp.Or(l.err(), ErrShutdown) }

// calls tracks goroutines that are inside a call of the library. Its futures
// know no context and some are never answered once Raft has shut down, so they
// are waited for before that.
type calls struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// run calls f in a goroutine; false after close.
func (c *calls) run(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.running.Go(f)
	return true
}

// await calls f in a goroutine and returns its error, or the context's if that
// ends first. f then goes on alone.
func (c *calls) await(ctx context.Context, f func() error) error {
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
func (c *calls) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.running.Wait()
}

// withDeadline gives a call a deadline if it has none.
func withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, defaultDeadline)
}

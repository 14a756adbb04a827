package cluster

import (
	"context"
)

// changeLock serialises membership changes and restores. Raft makes one change at a time, and the
// checks before a change must still be valid when it is made.
type changeLock struct {
	semaphore chan struct{} // full while the lock is held
	// lastChangeDone is closed when Raft has finished the last membership change, even if the caller of
	// that change has stopped waiting. Only the holder of the lock uses it.
	lastChangeDone <-chan struct{}
}

// lock acquires the lock, or fails when the context ends, since the holder may take a minute. It also
// waits until Raft has finished an earlier change whose caller stopped waiting. Otherwise that change
// could take effect after the next one was checked. Raft could reject the next change by its
// configuration index, but the library does not expose that index.
func (c *changeLock) lock(ctx context.Context) error {
	select {
	case c.semaphore <- struct{}{}:
	case <-ctx.Done():
		return errChangeInProgress(ctx)
	}
	if c.lastChangeDone == nil {
		return nil
	}
	select {
	case <-c.lastChangeDone:
		return nil
	case <-ctx.Done():
		c.unlock()
		return errChangeInProgress(ctx)
	}
}

func errChangeInProgress(ctx context.Context) error {
	return refusef("another change of the cluster is under way: %w", ctx.Err())
}

func (c *changeLock) unlock() { <-c.semaphore }

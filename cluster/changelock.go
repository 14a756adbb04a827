package cluster

import (
	"context"
	"fmt"
)

// changeLock serialises changes of the membership, and restores: Raft makes one at a
// time, and what was checked must still hold.
type changeLock struct {
	changing chan struct{} // holds a token during a change
	// made is closed when Raft has answered the last change. Who made it may have
	// given up on it before. It belongs to whoever holds the lock.
	made <-chan struct{}
}

// lock waits for its turn; unlock ends it. A change may take a minute, so whoever
// waits for one does not wait longer than its context. A change that its maker gave
// up on is waited for too: Raft could make it after the next one's checks, and does
// not tell the index of its configuration, which would make it refuse the next one.
func (c *changeLock) lock(ctx context.Context) error {
	select {
	case c.changing <- struct{}{}:
	case <-ctx.Done():
		return changeUnderWay(ctx)
	}
	if c.made == nil {
		return nil
	}
	select {
	case <-c.made:
		return nil
	case <-ctx.Done():
		c.unlock()
		return changeUnderWay(ctx)
	}
}

func changeUnderWay(ctx context.Context) error {
	return fmt.Errorf("%w: another change of the cluster is under way: %w", ErrMembership, ctx.Err())
}

func (c *changeLock) unlock() { <-c.changing }

// Package retry waits between the tries of what has to succeed in the end.
package retry

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	first   = 50 * time.Millisecond
	longest = 2 * time.Second
)

// Backoff waits longer each time, with jitter, so that streams that lost their
// leader together do not all try at once. Its zero value begins with the shortest
// wait.
type Backoff struct{ tries int }

// Wait returns false if the context ended first.
func (b *Backoff) Wait(ctx context.Context) bool { return b.WaitOr(ctx, nil) }

// WaitOr is Wait, and ends early when the channel is closed. The next wait is then the
// shortest again.
func (b *Backoff) WaitOr(ctx context.Context, changed <-chan struct{}) bool {
	delay := min(first<<min(b.tries, 10), longest)
	b.tries++
	select {
	case <-time.After(delay/2 + rand.N(delay/2)):
	case <-changed:
		b.tries = 0
	case <-ctx.Done():
		return false
	}
	return true
}

// Pause waits for a time; false if the context ended first.
func Pause(ctx context.Context, d time.Duration) bool { return sleep.For(ctx, d) }

package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

const (
	minDelay = 50 * time.Millisecond
	maxDelay = 2 * time.Second
)

// Doubled returns the wait after a number of failures in a row: first after one or none, twice as long
// after each further one, and at most longest.
func Doubled(first, longest time.Duration, failures int) time.Duration {
	for ; failures > 1 && 0 < first && first < longest; failures-- {
		first *= 2
	}
	return min(first, longest)
}

// Backoff waits longer each time, with jitter, so that streams that lost their
// leader together do not all try at once. Its zero value begins with the shortest
// wait.
type Backoff struct{ tries int }

// Wait sleeps for the next back-off delay. It returns false if the context ends first.
func (b *Backoff) Wait(ctx context.Context) bool { return b.WaitOr(ctx, nil) }

// WaitOr is like Wait, but ends early when the channel is closed. That also resets the back-off.
func (b *Backoff) WaitOr(ctx context.Context, changed <-chan struct{}) bool {
	b.tries++
	delay := Doubled(minDelay, maxDelay, b.tries)
	select {
	case <-time.After(delay/2 + rand.N(delay/2)):
	case <-changed:
		b.tries = 0
	case <-ctx.Done():
		return false
	}
	return true
}

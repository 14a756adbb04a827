package sleep

import (
	"context"
	"time"
)

// For waits for a time; false if the context ended first.
func For(ctx context.Context, pause time.Duration) bool {
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls a function at an interval until the context ends.
func Every(ctx context.Context, interval time.Duration, do func()) { EveryAnd(ctx, interval, nil, do) }

// EveryAnd is Every with a call also for each token of a channel.
func EveryAnd(ctx context.Context, interval time.Duration, tokens <-chan struct{}, do func()) {
	for ticks := time.Tick(interval); ; do() {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-tokens:
		}
	}
}

// Wake leaves a token in a channel that holds one. It never waits.
func Wake(sleeper chan<- struct{}) {
	select {
	case sleeper <- struct{}{}:
	default:
	}
}

package sleep

import (
	"context"
	"time"
)

// For waits for the given duration. It returns false if the context ends first.
func For(ctx context.Context, pause time.Duration) bool {
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls a function at an interval until the context ends.
func Every(ctx context.Context, interval time.Duration, do func()) {
	EveryOrOnWake(ctx, interval, nil, do)
}

// EveryOrOnWake is like Every, but also calls the function for each value received from tokens.
func EveryOrOnWake(ctx context.Context, interval time.Duration, tokens <-chan struct{}, do func()) {
	OnEach(ctx, time.Tick(interval), tokens, do)
}

// OnEach calls a function for each tick and each token, until the context ends.
func OnEach(ctx context.Context, ticks <-chan time.Time, tokens <-chan struct{}, do func()) {
	for ; ; do() {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-tokens:
		}
	}
}

// Wake signals a channel with a buffer of one, unless a signal is already pending. It never blocks.
func Wake(sleeper chan<- struct{}) {
	select {
	case sleeper <- struct{}{}:
	default:
	}
}

package sleep

import (
	"context"
	"time"
)

// grain is the time between two moments at which an idle replica wakes. Waking a Go process costs more
// than any of a replica's periodic checks, so they all share these moments.
const grain = 250 * time.Millisecond

// AlignedTicks is like time.Tick, but ticks together with all other aligned intervals. The first tick may
// come up to grain late. An interval that is no multiple of grain is not aligned.
//
// It is only for replicas. All sidecars of a fleet would call at the same moments.
func AlignedTicks(interval time.Duration) <-chan time.Time {
	ticker := time.NewTicker(interval)
	if Aligned(interval) != interval {
		time.AfterFunc(Aligned(grain), func() { ticker.Reset(interval) })
	}
	return ticker.C
}

// Aligned shortens a pause, by less than grain, so that it ends together with aligned ticks.
func Aligned(pause time.Duration) time.Duration {
	if pause%grain != 0 {
		return pause
	}
	return pause - time.Duration(time.Now().UnixNano())%grain
}

// EveryAligned is like Every, with AlignedTicks.
func EveryAligned(ctx context.Context, interval time.Duration, do func()) {
	OnEach(ctx, AlignedTicks(interval), nil, do)
}

package sidecar

import (
	"context"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/sidecar/links/traffic"
)

const (
	// minProgressBytes is how many bytes a stopping hub must relay for a neighbour between two samples
	// to count as still draining. It is more than stray messages, and less than a network of 256 kbit/s
	// carries in that time.
	minProgressBytes = 4 << 10
	// backlogIdleTimeout is how long a stopping hub waits while none of its queued messages move. It
	// also lets the last bytes leave the socket on a slow network.
	backlogIdleTimeout = 3 * time.Second
)

// awaitBacklog waits while messages between other groups still pass through a hub whose routes have
// moved away (protocol B2). It returns the sorted names of the neighbours that still have messages in
// transit.
func awaitBacklog(ctx context.Context, sample func() map[string]traffic.Transit) (left []string) {
	movedAt, hasMoved := time.Now(), false
	for before := sample(); sleep.For(ctx, inFlightTime); {
		now := sample()
		left = nil
		for group, transit := range now {
			moves := transit.Bytes >= before[group].Bytes+minProgressBytes
			if moves {
				movedAt, hasMoved = time.Now(), true
			}
			if moves || transit.HasQueuedMessages {
				left = append(left, group)
			}
		}
		if before = now; len(left) == 0 && !hasMoved || time.Since(movedAt) >= backlogIdleTimeout {
			break
		}
	}
	slices.Sort(left)
	return left
}

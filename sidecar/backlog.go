package sidecar

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/internal/text/bytesize"
	"github.com/slim-cp/slim-cp/sidecar/links/traffic"
)

const (
	// minProgressBytes is how many bytes a stopping hub must relay for a neighbour between two samples
	// to count as still draining. It is more than stray messages, and less than a network of 256 kbit/s
	// carries in that time.
	minProgressBytes = 4 << 10
	// backlogIdleTimeout is how long a stopping hub waits while no outbox has a backlog, and none of
	// the messages that are queued in nodes move. It also lets the last bytes leave the socket on a slow network.
	backlogIdleTimeout = 3 * time.Second
)

// awaitBacklog waits while messages between other groups still pass through a hub whose routes have
// moved away, or wait in its outboxes (protocol B2). It describes the neighbours that have some left,
// in the order of their names.
func awaitBacklog(ctx context.Context, sample func() map[string]traffic.Transit) (left []string) {
	movedAt, hasMoved := time.Now(), false
	before := sample()
	left, _ = compareSamples(before, before) // This is the result if no time is left.
	for sleep.For(ctx, inFlightTime) {
		now, moves := sample(), false
		if left, moves = compareSamples(before, now); moves {
			movedAt, hasMoved = time.Now(), true
		}
		if before = now; len(left) == 0 && !hasMoved || time.Since(movedAt) >= backlogIdleTimeout {
			break
		}
	}
	return left
}

// compareSamples describes the neighbours that have messages left, and reports whether waiting may get
// any of them through. A backlog counts even if it does not move: its receiver may wake up, and its
// senders cannot send it again by the other hub.
func compareSamples(before, now map[string]traffic.Transit) (left []string, moves bool) {
	for group, transit := range now {
		isMoving := transit.Bytes >= before[group].Bytes+minProgressBytes
		if waiting := transit.Outbox; hasBacklog(transit) {
			left = append(left, fmt.Sprintf("%s (%d in its outbox, %s)", group, waiting.Messages, bytesize.Text(waiting.Bytes)))
		} else if isMoving || transit.HasQueuedMessages {
			left = append(left, group)
		}
		moves = moves || isMoving || hasBacklog(transit)
	}
	slices.Sort(left)
	return left, moves
}

// hasBacklog reports whether messages wait in a neighbour's outbox for more than a moment. Those of the
// hub's own applications never cease, and may be there at any time.
func hasBacklog(transit traffic.Transit) bool { return transit.Outbox.Wait >= inFlightTime }

package sidecar

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// A node that has lost a link withdraws the link's names one by one. Once it has withdrawn a name, it
// can no longer delete any route of that name, on any link (protocol N6).
//
// Say that the lost link with hub-a had 5,000 names, which take two seconds to withdraw. After one
// second the leader sends the routes over hub-b. The node sets the route of name x, and only then
// withdraws x, so the new route is undeletable. When hub-a returns, only closing the healthy link with
// hub-b removes that route. And that makes the node withdraw x again.
//
// The leader learns of withdrawals late, through the log. The sidecar sees them at once, so it delays
// commands until the withdrawals are over (protocol H13).

const (
	// longRunWithdrawals is how many names the node must withdraw in a row before the sidecar delays
	// commands. So many withdrawals may still be under way when the leader sends new routes.
	longRunWithdrawals = 32
	// withdrawalPause is the time without a withdrawal that ends a run of them.
	withdrawalPause = 100 * time.Millisecond
	// maxCommandDelay is how long commands to the node are delayed at most, from the start of a run of
	// withdrawals. It is bounded because messages are lost until the delayed routes are set.
	maxCommandDelay = 3 * time.Second
)

// withdrawalRun tracks the burst of withdrawals that a node sends after losing a link, for the names
// that it reached over that link.
type withdrawalRun struct {
	mu              sync.Mutex
	beganAt, lastAt time.Time
	count           int
	// forwarding is true while a withdrawal is being sent to the replica. Later withdrawals are not
	// read meanwhile.
	forwarding bool
}

// beginForwarding counts withdrawals that are about to be sent to a replica. Call endForwarding when
// they are sent.
func (f *withdrawalRun) beginForwarding(withdrawals int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.lastAt) >= withdrawalPause {
		f.beganAt, f.count = time.Now(), 0
	}
	f.count += withdrawals
	f.forwarding = true
}

func (f *withdrawalRun) endForwarding() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastAt, f.forwarding = time.Now(), false
}

// awaitEnd blocks while a long run of withdrawals lasts, but at most until maxCommandDelay after its
// start or until the context ends.
func (f *withdrawalRun) awaitEnd(ctx context.Context) {
	for left := f.timeUntilEnd(); left > 0 && sleep.For(ctx, left); {
		left = f.timeUntilEnd()
	}
}

// timeUntilEnd returns the time until a long run of withdrawals may be over. It is not positive if there is
// no such run.
func (f *withdrawalRun) timeUntilEnd() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count < longRunWithdrawals {
		return 0
	}
	pause := withdrawalPause
	if !f.forwarding {
		pause -= time.Since(f.lastAt)
	}
	return min(pause, maxCommandDelay-time.Since(f.beganAt))
}

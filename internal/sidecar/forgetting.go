package sidecar

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// A node that has lost a link withdraws the link's names one after the other. With each name it forgets how
// to delete any route of that name, on any link (protocol N6).
//
// Say that the link with hub-a had 5,000 names, which takes the node two seconds. After one second the leader
// sends the routes over hub-b. The node sets x, and then gets to x in its withdrawals. When hub-a returns, only
// the end of the healthy link with hub-b removes that route. And that end makes the node forget x again.
//
// The leader hears of withdrawals late, through the log. The sidecar sees them at once, so it is the one
// that holds commands back until they are over (protocol H13).

const (
	// manyWithdrawals are too many for the node to be done with them before the leader can react.
	manyWithdrawals = 32
	// withdrawalPause is the time without a withdrawal that ends a run of them.
	withdrawalPause = 100 * time.Millisecond
	// forgettingLimit counts from the start of a run. Messages are lost while their routes wait.
	forgettingLimit = 3 * time.Second
)

// forgetting follows the runs in which a node withdraws names that are not its own.
type forgetting struct {
	mu          sync.Mutex
	began, last time.Time
	count       int
	// passing says that a withdrawal waits for the uplink, so that further ones are not seen yet.
	passing bool
}

// begin precedes the passing of so many withdrawals to a replica, and end follows it.
func (f *forgetting) begin(withdrawals int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.last) >= withdrawalPause {
		f.began, f.count = time.Now(), 0
	}
	f.count += withdrawals
	f.passing = true
}

func (f *forgetting) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.passing = time.Now(), false
}

// await returns when new routes are safe from a long run, when that has reached its limit, or when the context ends.
func (f *forgetting) await(ctx context.Context) {
	for left := f.left(); left > 0 && sleep.For(ctx, left); {
		left = f.left()
	}
}

// left returns the time until a long run may be over.
func (f *forgetting) left() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count < manyWithdrawals {
		return 0
	}
	pause := withdrawalPause
	if !f.passing {
		pause -= time.Since(f.last)
	}
	return min(pause, forgettingLimit-time.Since(f.began))
}

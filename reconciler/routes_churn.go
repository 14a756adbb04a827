package reconciler

import (
	"math"
	"time"
)

// A name that comes or goes costs each gateway a command, and then a log entry which confirms that the
// gateway has its routes. With 100 groups and 200 changes a second that would be 20,000 of each. So a
// driver whose names keep changing batches them (protocol C8). A lone change waits for nothing.

const (
	// busyNamesPerSecond is the rate of changed names above which a node counts as busy, and gets its
	// route changes in batches.
	busyNamesPerSecond = 50
	// maxNamesPerPass is the most names that one pass adds to the measured rate of changed names. So a
	// node that registers with 1,000 names does not look like sustained churn.
	maxNamesPerPass = 10
	// A node whose names keep changing gets one command per tick. A new client's first reply waits for
	// its route, so the tick should be short. It is tickPerNode for each node of the fleet, up to
	// maxTick.
	tickPerNode = 400 * time.Microsecond
	maxTick     = 80 * time.Millisecond

	// confirmInterval limits how often the log records that a node has applied its routes, when only
	// names have changed: confirmBurst times in quick succession, and then once per interval.
	confirmInterval = time.Second
	confirmBurst    = 8
)

// churnLimiter limits how often a driver compares routes, and how often it confirms them in the log,
// while names keep changing.
type churnLimiter struct {
	// namesPerSecond is a moving average of the changed names, as of the last pass.
	namesPerSecond float64
	lastPassAt     time.Time
	// isPassScheduled is true if the rate limit has delayed the driver's last pass over routes, and
	// another pass is queued for the end of that delay.
	isPassScheduled bool

	// confirmBurstRefilledAt is when the driver may again propose confirmBurst confirmations of its
	// routes without a delay.
	confirmBurstRefilledAt time.Time
	// delayedConfirmIndex is a log index up to which the node has all its routes, but which the rate
	// limit has so far kept from being confirmed in the log. It is 0 if there is none.
	delayedConfirmIndex uint64
}

// passDelay returns the time until a pass over some changed names may begin. If it returns 0, the pass
// counts as begun. The delays of all drivers end at the same ticks, so the process wakes once for all
// of them.
func (c *churnLimiter) passDelay(now time.Time, names, nodes int) time.Duration {
	tick := min(time.Duration(nodes)*tickPerNode, maxTick)
	if wait := untilNextPeriod(tick, c.lastPassAt, now); c.namesPerSecond > busyNamesPerSecond && wait > 0 {
		c.isPassScheduled = true
		return wait
	}
	c.namesPerSecond = c.namesPerSecond*math.Exp(-now.Sub(c.lastPassAt).Seconds()) + float64(min(names, maxNamesPerPass))
	c.lastPassAt = now
	return 0
}

// confirmDelay returns the time until the driver may propose that its node has applied changes of
// names. If it returns 0, that proposal counts as made. The delays of all drivers end together, so
// their proposals share one log entry.
func (c *churnLimiter) confirmDelay(now time.Time) time.Duration {
	if wait := c.confirmBurstRefilledAt.Sub(now.Add((confirmBurst - 1) * confirmInterval)); wait > 0 {
		return wait
	}
	if c.confirmBurstRefilledAt.After(now) {
		c.confirmBurstRefilledAt = c.confirmBurstRefilledAt.Add(confirmInterval)
	} else {
		c.confirmBurstRefilledAt = now.Add(untilNextPeriod(confirmInterval, now, now))
	}
	return 0
}

// untilNextPeriod returns the time from now to the first multiple of period that follows after. It uses
// the monotonic clock, which Truncate alone would drop, so a wall clock that is set back delays
// nothing.
func untilNextPeriod(period time.Duration, after, now time.Time) time.Duration {
	return period - after.Sub(after.Truncate(period)) - now.Sub(after)
}

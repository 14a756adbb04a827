package reconciler

import (
	"math"
	"time"
)

// A name that comes or goes costs each gateway a command, and the log a confirmation. With 100 groups and
// 200 changes a second that would be 20,000 of each. So a driver whose names keep changing takes them
// together (protocol C8). A lone change waits for nothing.

const (
	// busyNames is how many changed names a second make a node busy.
	busyNames = 50
	// maxCounted is the most that one pass adds to that rate. A node that arrives with 1,000 names is one change.
	maxCounted = 10
	// A busy node gets one command in each beat. A new client's first reply waits for its route, so the beat
	// is short where commands are few: it grows by beatPerNode with the fleet, up to maxBeat.
	beatPerNode = 400 * time.Microsecond
	maxBeat     = 80 * time.Millisecond

	// confirmInterval is how often the log hears that a node has only kept up with names, once it has used
	// up confirmBurst confirmations.
	confirmInterval = time.Second
	confirmBurst    = 8
)

// churn is a driver's memory of how fast its names change.
type churn struct {
	// rate is the names of about the last second, as of the last pass.
	rate     float64
	lastPass time.Time
	// awaitsBeat says that the driver's last pass over routes has queued it for the next beat.
	awaitsBeat bool

	// refilled is when the whole burst of confirmations is available again.
	refilled time.Time
	// unconfirmed is an index that the node has reached, and of which the log has not been told; else 0.
	unconfirmed uint64
}

// passWait returns the time until a pass over some changed names may begin. If that is now, the pass
// counts as begun. All drivers share the beat, so the process wakes once for all of them.
func (c *churn) passWait(now time.Time, names, nodes int) time.Duration {
	beat := min(time.Duration(nodes)*beatPerNode, maxBeat)
	if wait := untilNext(beat, c.lastPass, now); c.rate > busyNames && wait > 0 {
		c.awaitsBeat = true
		return wait
	}
	c.rate = c.rate*math.Exp(-now.Sub(c.lastPass).Seconds()) + float64(min(names, maxCounted))
	c.lastPass = now
	return 0
}

// confirmWait returns the time until a routine confirmation may be proposed. If that is now, it counts as
// proposed. The confirmations that have waited share one entry of the log.
func (c *churn) confirmWait(now time.Time) time.Duration {
	if wait := c.refilled.Sub(now.Add((confirmBurst - 1) * confirmInterval)); wait > 0 {
		return wait
	}
	if c.refilled.After(now) {
		c.refilled = c.refilled.Add(confirmInterval)
	} else {
		c.refilled = now.Add(untilNext(confirmInterval, now, now))
	}
	return 0
}

// untilNext returns the time from now to the first whole period after a moment. It keeps to the monotonic
// clock, which Truncate alone would drop, so a wall clock that is set back delays nothing.
func untilNext(period time.Duration, after, now time.Time) time.Duration {
	return period - after.Sub(after.Truncate(period)) - now.Sub(after)
}

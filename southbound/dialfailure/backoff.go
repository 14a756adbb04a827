package dialfailure

import (
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// maxIsolatedWait caps the redial wait of a node without a working link. It leaves a second for the
// leader's round trips, and a second for the last SYN of the previous dial.
const maxIsolatedWait = 3 * time.Second

// BackOff returns the wait after the given number of consecutive failures: 1 s, doubled each time, and
// at most 60 s.
func BackOff(failures uint32) time.Duration {
	return sleep.Doubled(time.Second, time.Minute, int(failures))
}

// RedialWait returns how long the leader waits before it redials a link, after the given number of
// consecutive failures (protocol C11). The diagnosis uses it to show when the next try is due. An
// isolated node, which has no working link, is retried sooner. Only a dial can show that a firewall was
// opened, and such a node has no routes that the dial could delay.
func RedialWait(failures uint32, isolated bool) time.Duration {
	if isolated {
		return min(BackOff(failures), maxIsolatedWait)
	}
	return BackOff(failures)
}

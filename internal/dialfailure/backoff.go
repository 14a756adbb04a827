package dialfailure

import "time"

// isolatedWait leaves a second for the leader's round trips, and one for the last SYN of the dial before.
const isolatedWait = 3 * time.Second

// BackOff is the wait after so many failures in a row: 1 s, doubled each time, and 60 s at most.
func BackOff(failures uint32) time.Duration {
	return min(time.Second<<min(max(failures, 1)-1, 6), time.Minute)
}

// RedialWait is how long a link waits after so many failed dials in a row (protocol C11). The leader waits so
// long, and the diagnosis tells operators when the next try is due. Nothing reports an opened firewall, so an
// isolated node, which has no working link, tries again soon. It has no routes that its dial could hold back.
func RedialWait(failures uint32, isolated bool) time.Duration {
	if isolated {
		return min(BackOff(failures), isolatedWait)
	}
	return BackOff(failures)
}

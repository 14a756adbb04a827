package dialfailure

import "time"

// BackOff is how long a link waits after so many failed dials in a row: 1 s, doubled each time, and 60 s at
// most (protocol C11). The leader waits so long, and the diagnosis tells operators when the next try is due.
func BackOff(failures uint32) time.Duration {
	return min(time.Second<<min(max(failures, 1)-1, 6), time.Minute)
}

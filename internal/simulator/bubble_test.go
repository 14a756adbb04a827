package simulator

import "time"

// pass lets the time of the bubble pass: it takes no real time.
func pass(d time.Duration) { <-time.After(d) }

package bubble

import "time"

// Pass lets time pass. Any goroutine of the bubble may call it, unlike synctest.Sleep.
func Pass(d time.Duration) { <-time.After(d) }

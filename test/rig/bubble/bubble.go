package bubble

import (
	"testing/synctest"
	"time"
)

// Pass lets time pass. Any goroutine of the bubble may call it.
func Pass(d time.Duration) { <-time.After(d) }

// PassAndSettle lets time pass, and then waits until all other goroutines of the bubble are blocked.
func PassAndSettle(d time.Duration) {
	Pass(d)
	synctest.Wait()
}

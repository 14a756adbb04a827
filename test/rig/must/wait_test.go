package must_test

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// A wait that always succeeded would let many tests pass unseen.
func TestWaitEndsWithTheConditionOrTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wait, began := must.Wait{Timeout: time.Minute, Interval: time.Second}, time.Now()
		if !wait.Holds(func() bool { return time.Since(began) >= time.Minute }) || time.Since(began) != time.Minute {
			t.Errorf("a condition that holds after a minute ended the wait after %s", time.Since(began))
		}
		if wait.Holds(func() bool { return false }) {
			t.Error("a false condition holds")
		}
		if err := wait.Poll(func() error { return io.EOF }); !errors.Is(err, io.EOF) {
			t.Errorf("the cause is lost: %v", err)
		}
	})
}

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

// fatalRecorder records a failure instead of ending the test.
type fatalRecorder struct {
	testing.TB
	failed bool
}

func (r *fatalRecorder) Fatal(...any)          { r.failed = true }
func (r *fatalRecorder) Fatalf(string, ...any) { r.failed = true }

func TestOnlyAWaitInVainEndsTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wait := must.Wait{Timeout: time.Minute, Interval: time.Second}
		for _, err := range []error{nil, io.EOF} {
			untilTrue, untilNoError := &fatalRecorder{TB: t}, &fatalRecorder{TB: t}
			wait.UntilTrue(untilTrue, "no error", func() bool { return err == nil })
			wait.UntilNoError(untilNoError, func() error { return err })
			if want := err != nil; untilTrue.failed != want || untilNoError.failed != want {
				t.Errorf("with the error %v, UntilTrue failed: %v, UntilNoError failed: %v", err, untilTrue.failed, untilNoError.failed)
			}
		}
	})
}

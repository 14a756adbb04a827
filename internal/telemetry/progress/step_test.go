package progress

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyThePresentStepIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var step Step
		expectAfterAMinute := func(what string, want time.Duration) {
			t.Helper()
			<-time.After(time.Minute)
			if got := step.Elapsed(); got != want {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		expectAfterAMinute("a new loop", 0)
		step.Begin()
		expectAfterAMinute("the first step", time.Minute)
		step.Begin()
		expectAfterAMinute("the second step", time.Minute)
		step.End()
		expectAfterAMinute("an idle loop", 0)
	})
}

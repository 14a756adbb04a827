package northbound

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestACallerThatWaitsLongerGivesSlowDisksMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := commitWait(t.Context()); got != mutationTimeout {
			t.Errorf("without a deadline it waits %v", got)
		}
		for timeout, want := range map[time.Duration]time.Duration{15 * time.Second: 8 * time.Second, 20 * time.Second: 13 * time.Second, time.Hour: 68 * time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			if got := commitWait(ctx); got != want {
				t.Errorf("with the timeout %v it waits %v, want %v", timeout, got, want)
			}
			cancel()
		}
	})
}

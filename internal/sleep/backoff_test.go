package sleep_test

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

func TestDoubledNeitherOverflowsNorSpins(t *testing.T) {
	for failures, want := range map[int]time.Duration{-1: 3, 0: 3, 1: 3, 2: 6, 3: 12, 4: 20, 64: 20, math.MaxInt: 20} {
		if got := sleep.Doubled(3, 20, failures); got != want {
			t.Errorf("after %d failures: %d, want %d", failures, got, want)
		}
	}
	if got := sleep.Doubled(0, 20, math.MaxInt); got != 0 {
		t.Errorf("no wait became %d", got)
	}
}

func TestBackoffGrowsUpToItsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries sleep.Backoff
		for i, most := range []time.Duration{50, 100, 200, 400, 800, 1600, 2000, 2000} {
			most *= time.Millisecond
			begun := time.Now()
			if !tries.Wait(t.Context()) {
				t.Fatal("the wait was cut short")
			}
			if waited := time.Since(begun); waited < most/2 || waited > most {
				t.Errorf("wait %d took %s, want %s to %s", i, waited, most/2, most)
			}
		}
		changed, begun := make(chan struct{}), time.Now()
		close(changed)
		if !tries.WaitOr(t.Context(), changed) || !tries.Wait(t.Context()) || time.Since(begun) > 50*time.Millisecond {
			t.Errorf("two waits took %s after a change", time.Since(begun))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if tries.Wait(ctx) {
			t.Error("the wait outlived its context")
		}
	})
}

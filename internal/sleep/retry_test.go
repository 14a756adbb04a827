package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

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

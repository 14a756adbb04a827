package siblings

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAGroupThatNeverRestsIsPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, begun := &groupState{timer: time.NewTimer(time.Hour)}, time.Now()
		for range 100 {
			g.pollWhenQuiet()
			select {
			case <-g.timer.C:
				if took := time.Since(begun); took != longestWait {
					t.Errorf("the look is due after %v", took)
				}
				return
			case <-time.After(3 * time.Second):
			}
		}
		t.Error("events put the look off for ever")
	})
}

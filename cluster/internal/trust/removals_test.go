package trust

import (
	"testing"
	"time"
)

// A replica that was just removed knows its leader for a moment; what others say then
// is true. One that is told so for long while it has a leader should say it.
func TestSomebodySaysThatThisReplicaWasRemoved(t *testing.T) {
	var d removals
	begin := time.Now()
	for _, step := range []struct {
		at   time.Duration
		from string
		want bool
	}{
		{0, "a", false},
		{removalDoubt - 1, "a", false},
		{removalDoubt, "a", true},
		{removalDoubt, "b", false},
		{2 * removalDoubt, "b", true},
		{2*removalDoubt + removalMemory + 1, "b", false},
	} {
		if got := d.persists(step.from, begin.Add(step.at)); got != step.want {
			t.Errorf("%s after %v: %v", step.from, step.at, got)
		}
	}
}

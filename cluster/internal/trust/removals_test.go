package trust

import (
	"testing"
	"time"
)

// A replica that was just removed knows its leader for a moment; what others say then
// is true. One that is told so for long while it has a leader should say it.
func TestSomebodySaysThatThisReplicaWasRemoved(t *testing.T) {
	var d removalReports
	begin := time.Now()
	for _, step := range []struct {
		at   time.Duration
		from string
		want bool
	}{
		{0, "a", false},
		{removalWarnAfter - 1, "a", false},
		{removalWarnAfter, "a", true},
		{removalWarnAfter, "b", false},
		{2 * removalWarnAfter, "b", true},
		{2*removalWarnAfter + removalReportExpiry + 1, "b", false},
	} {
		if got := d.recordAndCheckPersistent(step.from, begin.Add(step.at)); got != step.want {
			t.Errorf("%s after %v: %v", step.from, step.at, got)
		}
	}
}

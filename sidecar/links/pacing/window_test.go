package pacing

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// A node ends a connection on which it gets more data than it has given credit for.
func TestNoEndGetsMoreCreditThanTheOtherHasGiven(t *testing.T) {
	const given = 1000
	w := newWindow()
	w.recordDelivery(initialWindow)
	w.withholdCredit(given)
	if first, second := w.releaseDueCredit(), w.releaseDueCredit(); first != given || second != 0 {
		t.Errorf("the grants are %d and %d, want %d and 0", first, second, given)
	}
}

// The line may have become slow meanwhile.
func TestWindowIsSmallAgainAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWindow()
		w.withholdCredit(frames.MaxWindow)
		w.recordDelivery(initialWindow)
		for range 4 {
			w.recordDelivery(w.releaseDueCredit())
		}
		<-time.After(2 * period)
		if credit := w.releaseDueCredit(); credit != initialWindow {
			t.Errorf("the grant is %d, want %d", credit, initialWindow)
		}
	})
}

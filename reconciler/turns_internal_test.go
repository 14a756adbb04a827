package reconciler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

func TestChangesWithoutEndDoNotHoldRoutesBackForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock moveClock
		view := fsm.New().View()
		for i := range 4 * maxTurns {
			clock.note(fsm.Changes{Trees: true}, view)
			if planned := clock.turns().planned; planned != (i < 3*maxTurns) {
				t.Fatalf("after %d changes, turns are taken: %v", i, planned)
			}
			<-time.After(turnLength)
		}
	})
}

// Messages are lost until the routes have moved, so none of them waits.
func TestNoTurnsAreTakenAfterALinkIsLost(t *testing.T) {
	var clock moveClock
	lost := fsm.LinkChange{LinkID: "lost", Before: &fsm.Link{ID: "lost", Status: fsm.LinkApplied}}
	clock.note(fsm.Changes{Trees: true, Links: []fsm.LinkChange{lost}}, fsm.New().View())
	if clock.turns().planned {
		t.Error("turns are taken")
	}
}

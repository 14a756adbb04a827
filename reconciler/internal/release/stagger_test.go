package release

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

func TestChangesWithoutEndDoNotDelayRoutesForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock MoveClock
		view := fsm.New().View()
		for i := range 4 * maxHops {
			clock.Follow(fsm.Changes{Trees: true}, view)
			if planned := clock.Stagger().Active; planned != (i < 3*maxHops) {
				t.Fatalf("after %d changes, turns are taken: %v", i, planned)
			}
			<-time.After(hopDelay)
		}
	})
}

// Messages are lost until the routes have moved, so none of them waits.
func TestNoMoveIsStaggeredAfterALinkIsLost(t *testing.T) {
	var clock MoveClock
	lost := fsm.LinkChange{LinkID: "lost", Before: &fsm.Link{ID: "lost", Status: fsm.LinkApplied}}
	clock.Follow(fsm.Changes{Trees: true, Links: []fsm.LinkChange{lost}}, fsm.New().View())
	if clock.Stagger().Active {
		t.Error("turns are taken")
	}
}

func TestMovesAreStaggeredAgainAfterAQuietTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock MoveClock
		for hour := range 2 {
			if clock.Follow(fsm.Changes{Trees: true}, fsm.New().View()); !clock.Stagger().Active {
				t.Errorf("no turns are taken in hour %d", hour)
			}
			wait(time.Hour)
		}
	})
}

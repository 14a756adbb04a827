package resync

import (
	"slices"
	"testing"
	"time"
)

func TestStaleMirrorLastsUntilALaterRouteListIsTaken(t *testing.T) {
	var s Schedule
	want := func(when string, doubts ...Reason) {
		t.Helper()
		if got := s.ReasonsNeedingRouteList(); !slices.Equal(got, doubts) {
			t.Errorf("%s the doubts are %v, want %v", when, got, doubts)
		}
	}
	s.Request(Sweep)
	s.RequestAt(InheritedRoute, time.Unix(1, 0))
	s.BeginRead(false)
	s.OnRoutesListed()
	want("after the connections", InheritedRoute)
	s.Request(RequestFailed)
	s.BeginRead(false)
	s.Request(DeletionUnproven)
	want("during a list", DeletionUnproven, InheritedRoute)
	s.OnRoutesListed()
	want("after it", DeletionUnproven)
}

package reconciler

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

func TestAgeOfARouteInASessionThatBeganAtIndex20(t *testing.T) {
	for name, c := range map[string]struct {
		ackedEarlier, linkRevision, nameRevision uint64
		want                                     mirror.RouteAge
	}{
		"a confirmed name":             {10, 1, 10, mirror.SetBeforeStream},
		"a name from the outage":       {10, 1, 11, mirror.AgeUnknown},
		"a link from the outage":       {10, 19, 1, mirror.AgeUnknown},
		"a name from the session":      {10, 1, 20, mirror.SetInStream},
		"a link from the session":      {10, 20, 1, mirror.SetInStream},
		"no earlier index is known":    {0, 1, 11, mirror.SetBeforeStream},
		"none is, and the name is new": {0, 1, 25, mirror.SetInStream},
	} {
		d := &driverState{id: "b/n", session: fsm.Session{Epoch: 20}}
		link := &fsm.Link{SourceNode: "a/n", DestNode: "b/n", DestRevision: c.linkRevision}
		got := d.routeAgeByState(&fsm.Node{AckedEarlier: c.ackedEarlier}, link, &fsm.NameRecord{Revision: c.nameRevision})
		if got != c.want {
			t.Errorf("%s: age %d, want %d", name, got, c.want)
		}
	}
}

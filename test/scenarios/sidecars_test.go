package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The accepting node loses its stream while it has the route of a name, and so cannot delete it.
func TestNoLinkIsReplacedForAPing(t *testing.T) {
	suite.Long(t)
	for name, c := range map[string]struct {
		first, second fsm.InstanceID
		replaced      bool
	}{
		"applications":                     {fsm.InstanceID{1}, fsm.InstanceID{2}, true},
		"pings":                            {note.NewPingID(), note.NewPingID(), false},
		"an application after such a ping": {note.NewPingID(), fsm.InstanceID{2}, true},
	} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				b, a := s.add("b", "n"), s.add("a", "n", world.NoExternal)
				first, second := fsm.Name{C0: "org", C1: "ns", C2: "probe", ID: c.first}, fsm.Name{C0: "org", C1: "ns", C2: "probe", ID: c.second}
				a.Announce(first.Wire())
				s.Settle()
				s.reconnect(b)
				before := s.Link("a", "b").ID
				a.Withdraw(first.Wire())
				bubble.Pass(time.Second)
				b.Announce(second.Wire())
				bubble.Pass(time.Hour)
				if replaced := s.Link("a", "b").ID != before; replaced != c.replaced {
					t.Errorf("the link was replaced: %v", replaced)
				}
				for tombstone := range s.View().Tombstones() {
					t.Errorf("status still waits for the removal of %v", tombstone.Name)
				}
			})
		})
	}
}

package reconciler_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/test/world"
)

// The tests of this file are about the routes that peers keep for good (E15, E17).

func withSlowKeepalive(options *dataplane.NodeOptions) { options.ServerKeepalive = time.Minute }

// strandedGateway makes a hub of three whose gateway cannot delete its routes over a silent link,
// so that a sibling has to dial the spoke. It returns the ids of all nodes.
func strandedGateway(s *sites) []string {
	old := s.add("hub", "old", withSlowKeepalive)
	ids := []string{old.ID(), s.add("a", "n").ID(), s.add("hub", "n1", world.NoExternal).ID(), s.add("hub", "n2", world.NoExternal).ID()}
	s.Settle()
	s.reconnect(old)
	old.RefuseConnections(true)
	s.Network.Silence(s.Link("hub", "a").ID)
	return ids
}

func TestHandoverOutlivesTheLeader(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~a"}, func(_ *testing.T, s *sites) {
		ids := strandedGateway(s)
		pass(40 * time.Second)
		s.Resign()
		s.Lead()
		s.expectGap(21*time.Second, ids...)
	})
}

func TestDetourThroughASiblingWaitsForTheOldGateway(t *testing.T) {
	withSites(t, world.Options{}, ring, func(t *testing.T, s *sites) {
		old := s.add("a", "n1", withSlowKeepalive)
		s.addGroups("c")
		b := s.add("b", "n")
		s.Settle()
		old.RefuseConnections(true)
		ids := []string{old.ID(), s.add("a", "n2").ID(), s.add("a", "n3").ID(), "c/n"}
		s.add("d", "n", world.NoExternal)
		s.Settle()
		s.reconnect(old)
		expectForwards(t, s.World, old.ID(), "c/n", "b")
		b.PowerOff()
		s.expectGap(61*time.Second, ids...)
	})
}

// The work on links and that on routes race for a node. If the second wins, the node has a name
// over two links at once.
func TestRemovedLinkEndsBeforeItsNamesGetOtherRoutes(t *testing.T) {
	for range 5 {
		withSites(t, world.Options{}, []string{"*~*"}, func(t *testing.T, s *sites) {
			groups := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}
			s.addGroups(groups...)
			s.Taps.Record()
			s.SetTopology(world.Segment("all", "a~*"))
			s.Settle()
			for _, group := range groups[2:] {
				if first := s.Taps.Commands(group + "/n")[0]; len(first.GetRoutesToSet()) > 0 {
					t.Errorf("group %s got routes before it ended its links", group)
				}
			}
		})
	}
}

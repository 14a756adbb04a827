package scenarios_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about the routes that peers keep for good (E15, E17).

func withSlowKeepalive(options *simulator.NodeOptions) { options.ServerKeepalive = time.Minute }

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

func TestReleaseOutlivesTheLeader(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~a"}, func(_ *testing.T, s *sites) {
		ids := strandedGateway(s)
		bubble.Pass(40 * time.Second)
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
	suite.Long(t)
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

// A link may be removed while its routes are being set, or while a sibling of its end gets the same names.
// The group of three dials with even seeds, and accepts with odd ones.
func TestTopologyChangesAgainWhileRoutesMove(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	choices := [][]string{{"a~b", "d~a"}, {"a~b", "a~c", "d~a"}, {"d~a"}, {"a~b"}}
	for seed := range uint64(70) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withSites(t, world.Options{}, ring, func(t *testing.T, s *sites) {
				var ids []string
				for _, id := range []string{"a/n1", "a/n2", "a/n3", "b/n", "c/n", "d/n"} {
					group, node, _ := strings.Cut(id, "/")
					if seed%2 == 0 && group == "a" || seed%2 == 1 && (group == "b" || group == "d") {
						s.add(group, node, world.NoExternal)
					} else {
						s.add(group, node)
					}
					ids = append(ids, id)
				}
				s.Settle()
				s.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
					return func(*southbound.Answer) { bubble.Pass(3 * roundTrip) }
				})
				random := rand.New(rand.NewPCG(seed, 0))
				for range 12 {
					s.SetTopology(world.Segment("all", append(choices[random.IntN(len(choices))], "b~c", "c~d")...))
					bubble.Pass(time.Duration(random.IntN(1500)) * time.Millisecond)
				}
				bubble.Pass(10 * time.Second)
				if err := s.arrive(ids...); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A name moves between two gateways of a group of three, and the old one cannot delete its route.
// Its link is replaced (N6) when the new one offers the name already.
func TestReplacedLinkLeavesNoRouteAtAThirdNode(t *testing.T) {
	links := []string{"a~b", "b~x", "x~c", "a~d"}
	withSites(t, world.Options{}, links, func(t *testing.T, s *sites) {
		ids := []string{s.add("a", "n1").ID(), s.add("a", "n2").ID(), s.add("a", "n3").ID(), "c/n"}
		s.add("b", "n", world.NoExternal)
		s.addGroups("x", "c")
		old, before := s.gateway("a", "b"), s.Link("a", "b").ID
		old.RefuseConnections(true)
		s.add("d", "n", world.NoExternal)
		s.Settle()
		old.RefuseConnections(false)
		if old == s.gateway("a", "d") {
			t.Fatal("one node has both links")
		}
		s.reconnect(old)
		bubble.Pass(10 * time.Second)
		s.SetTopology(world.Segment("all", append(links, "d~c")...))
		s.expectGap(4*time.Second, ids...)
		if s.Link("a", "b").ID == before {
			t.Error("the link was not replaced")
		}
	})
}

package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file judge by the messages that arrive, and by the seconds in which they
// do not.

// twoByTwo makes two nodes of group a that dial two of group b.
func twoByTwo(s *sites, changes ...func(*simulator.NodeOptions)) {
	for _, id := range []string{"n1", "n2"} {
		s.add("b", id, changes...)
		s.add("a", id, append(changes, world.NoExternal)...)
	}
	s.Settle()
}

func TestGatewayWithASiblingFails(t *testing.T) {
	suite.Long(t)
	for _, fault := range []struct {
		name  string
		cause func(*simulator.Node)
		gap   time.Duration
	}{
		{"killed", (*simulator.Node).Kill, 3 * time.Second},
		{"loses power", (*simulator.Node).PowerOff, 20 * time.Second},
	} {
		for role, groups := range map[string][2]string{"dialling": {"a", "b"}, "accepting": {"b", "a"}} {
			t.Run(role+" "+fault.name, func(t *testing.T) {
				onBothKinds(t, []string{"a~b"}, func(_ *testing.T, s *sites) {
					twoByTwo(s)
					victim, peer := s.gateway(groups[0], groups[1]), s.gateway(groups[1], groups[0])
					sibling := s.other(victim)
					fault.cause(victim)
					s.expectGap(fault.gap, sibling, peer.ID())
					s.Settle()
				})
			})
		}
	}
}

func TestFailedLinkIsNotDialledWhileItsEndpointHasNoSession(t *testing.T) {
	graces := world.DefaultGraces()
	graces.FailoverMs = 60_000
	withSites(t, world.Options{Graces: graces}, []string{"a~b"}, func(t *testing.T, s *sites) {
		twoByTwo(s)
		victim := s.gateway("b", "a")
		victim.Kill()
		bubble.Pass(30 * time.Second)
		if failures := s.Link("a", "b").Failures; failures != 1 {
			t.Errorf("%d dials have failed", failures)
		}
		s.Start(victim)
		s.expectGap(3*time.Second, s.gateway("a", "b").ID(), victim.ID())
	})
}

func TestSiblingKeepsTheLinkIDIfTheOldConnectionHasEnded(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(t *testing.T, s *sites) {
		twoByTwo(s, withServerKeepalive)
		id := s.Link("a", "b").ID
		s.gateway("a", "b").PowerOff()
		s.Settle()
		if now := s.Link("a", "b").ID; now != id {
			t.Errorf("link %s has become %s", id, now)
		}
	})
}

func TestLinkFallsSilent(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(_ *testing.T, s *sites) {
		s.addGroups("a", "b")
		s.Network.Silence(s.Link("a", "b").ID)
		s.expectGap(15*time.Second, "a/n", "b/n")
		s.Settle()
	})
}

// The accepting end has no route over the link when it falls silent, so its driver has no
// reason of its own to read a list. A later route must not be set on the dead connection.
func TestLinkFallsSilentWhileItsAcceptingEndHasNoRoutes(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(_ *testing.T, s *sites) {
		s.add("b", "n")
		bubble.Pass(10 * time.Second)
		a := s.Join("a", "n")
		s.Settle()
		s.Network.Silence(s.Link("a", "b").ID)
		bubble.Pass(20 * time.Second)
		a.Announce(world.Name(a.ID()))
		s.expectGap(time.Second, "a/n", "b/n")
	})
}

func TestLinkFallsSilentAfterItsAcceptingEndReconnected(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(_ *testing.T, s *sites) {
		b := s.add("b", "n", withServerKeepalive)
		s.addGroups("a")
		s.reconnect(b)
		s.Network.Silence(s.Link("a", "b").ID)
		s.expectGap(15*time.Second, "a/n", "b/n")
	})
}

func TestLinkCanNoLongerBeDialled(t *testing.T) {
	suite.Long(t)
	onBothKinds(t, []string{"*~*"}, func(_ *testing.T, s *sites) {
		s.addGroups("c", "b", "a")
		s.Network.Block("a", "b", true)
		s.expectGap(15*time.Second, "a/n", "b/n", "c/n")
		s.add("c", "late")
		s.expectGap(9*time.Second, "a/n", "b/n", "c/late") // A new route waits for one redial at most (protocol C11).
		s.Network.Block("a", "b", false)
		s.Settle()
	})
}

// transitRing makes a ring in which a and c talk through b.
func transitRing(s *sites, transit ...func(*simulator.NodeOptions)) *simulator.Node {
	s.addGroups("a", "c", "d")
	b := s.add("b", "n", transit...)
	s.Settle()
	expectForwards(s.t, s.World, "a/n", "c/n", "b")
	return b
}

func TestTransitGroupIsKilled(t *testing.T) {
	onBothKinds(t, ring, func(t *testing.T, s *sites) {
		transitRing(s).Kill()
		bubble.Pass(3 * time.Second)
		if _, kept := s.View().NameRecord(world.Key(world.Name("b/n"))); !kept {
			t.Error("the group's own name has gone before its grace is over")
		}
		expectForwards(t, s.World, "a/n", "c/n", "d")
		s.expectGap(0, "a/n", "c/n")
		s.Settle()
	})
}

func TestDetourWaitsForTheElectionGraceOnlyIfTheLeaderFoundTheGroupAway(t *testing.T) {
	for _, found := range []bool{false, true} {
		withSites(t, world.Options{}, ring, func(t *testing.T, s *sites) {
			b := transitRing(s)
			s.Resign()
			if found {
				s.Lead()
				s.Replica().Refuse(func(command *slimcppb.Command) error {
					if command.GetAvoidLinks() != nil {
						return cluster.ErrNoLeader
					}
					return nil
				})
				b.Kill()
				bubble.Pass(time.Second)
				s.Resign()
				s.Replica().Refuse(nil)
			}
			s.Lead()
			bubble.Pass(time.Second)
			b.Kill()
			bubble.Pass(3 * time.Second)
			if flows := s.arrive("a/n", "c/n") == nil; flows == found {
				t.Errorf("the leader found the group away: %v; messages flow: %v", found, flows)
			}
			s.expectGap(9*time.Second, "a/n", "c/n")
		})
	}
}

func TestTransitGroupLosesPower(t *testing.T) {
	onBothKinds(t, ring, func(_ *testing.T, s *sites) {
		transitRing(s).PowerOff()
		s.expectGap(20*time.Second, "a/n", "c/n")
		s.Settle()
	})
}

func TestTransitGroupReturnsWithoutLoss(t *testing.T) {
	suite.Long(t)
	onBothKinds(t, ring, func(t *testing.T, s *sites) {
		b := transitRing(s)
		b.Kill()
		s.Settle()
		s.Start(b)
		s.expectGap(0, "a/n", "c/n", "d/n")
		expectForwards(t, s.World, "a/n", "c/n", "b")
	})
}

func TestLinkIsAddedWithoutLoss(t *testing.T) {
	suite.Long(t)
	chain := []string{"a~b", "b~c", "c~d", "d~e"}
	for _, blocked := range []bool{false, true} {
		t.Run(fmt.Sprint("blocked=", blocked), func(t *testing.T) {
			onBothKinds(t, chain, func(t *testing.T, s *sites) {
				s.addGroups("a", "b", "c", "d", "e")
				s.Network.Block("a", "e", blocked)
				s.SetTopology(world.Segment("all", append(chain, "a~e")...))
				s.expectGap(0, "a/n", "b/n", "c/n", "d/n", "e/n")
				expectForwards(t, s.World, "b/n", "e/n", map[bool]string{false: "a", true: "c"}[blocked])
			})
		})
	}
}

// A node tells its peers of a name under the id of its first route, and withdraws it under
// that of its last. If the two differ, the peers keep their route for good.
func TestRouteThatMovesLeavesNothingAtPeers(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "b~c"}, func(t *testing.T, s *sites) {
		s.addGroups("a", "b", "c")
		peer := s.add("a", "peer", world.NoExternal)
		s.Network.Node("c/n").RefuseConnections(true) // so that c dials a/n
		s.SetTopology(world.Segment("all", "a~b", "b~c", "a~c"))
		s.Settle()
		expectForwards(t, s.World, "a/n", "c/n", "c")
		s.Network.Node("c/n").Withdraw(world.Name("c/n"))
		s.Settle()
		peer.Announce(world.Name("c/n"))
		bubble.Pass(time.Second)
		if share := s.Network.Share(peer.ID(), world.Name("c/n")); share < 1 {
			t.Errorf("%v of the messages reach an application on their own node", share)
		}
	})
}

func TestDeadSiteLosesItsRoutesWithItsDeparture(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
		s.addGroups("hub", "a", "b")
		s.Network.Node("b/n").Kill()
		bubble.Pass(12 * time.Second)
		if left := s.Network.Leftovers(); len(left) > 0 {
			t.Errorf("routes to the dead site: %v", left)
		}
	})
}

func TestLinkMovesInsideAHubOfThree(t *testing.T) {
	suite.Long(t)
	for name, reconnected := range map[string]bool{"routes can be deleted": false, "routes cannot be deleted": true} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"hub~a"}, func(t *testing.T, s *sites) {
				slow := func(options *simulator.NodeOptions) { options.ServerKeepalive = 40 * time.Second }
				ids := []string{s.add("hub", "n1", slow).ID(), s.add("hub", "n2", slow).ID(), s.add("hub", "n3", slow).ID()}
				ids = append(ids, s.add("a", "n", world.NoExternal).ID())
				s.Settle()
				old, gap := s.gateway("hub", "a"), 20*time.Second
				if reconnected {
					s.reconnect(old)
					gap = 41 * time.Second
				}
				old.RefuseConnections(true)
				s.Network.Silence(s.Link("hub", "a").ID)
				s.expectGap(gap, ids...)
				s.expectGap(0, ids...) // the old connection ends in this time at the latest
				if s.gateway("hub", "a") == old {
					t.Error("the link has not moved")
				}
			})
		})
	}
}

func TestEachLinkCarriesMessagesAsSoonAsItStands(t *testing.T) {
	onBothKinds(t, []string{"hub~*"}, func(t *testing.T, s *sites) {
		spokes := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
		s.addGroups(spokes...)
		hub := s.add("hub", "n")
		s.Settle()
		hub.CloseStream()
		bubble.Pass(4 * dialTime)
		flowing := 0
		for _, spoke := range spokes {
			if s.arrive(hub.ID(), spoke+"/n") == nil {
				flowing++
			}
		}
		if flowing == 0 || flowing == len(spokes) {
			t.Errorf("%d of %d links carry messages after the time of four dials", flowing, len(spokes))
		}
	})
}

// The last attempt of protocol C11 must not hang a node on an endpoint that nobody has any more.
func TestEndpointMovesWhileItRefuses(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(t *testing.T, s *sites) {
		b := s.add("b", "n")
		b.RefuseConnections(true)
		s.add("a", "n", world.NoExternal)
		bubble.Pass(time.Minute)
		b.Kill()
		b.RefuseConnections(false)
		if err := b.SetEndpoints("b.internal:2", "b.example:2"); err != nil {
			t.Fatal(err)
		}
		s.Start(b)
		s.expectGap(3*time.Second, "a/n", "b/n")
	})
}

package scenarios_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A link keeps its id when it is dialled again. A wait over it must not count from an earlier one.

func TestSecondUndeletableRouteOfALinkIsWaitedFor(t *testing.T) {
	links := []string{"a~b", "b~c", "c~d"}
	withSites(t, world.Options{}, links, func(t *testing.T, s *sites) {
		first := s.add("a", "n1")
		source := s.add("b", "n", world.NoExternal)
		source.Announce(world.Name("x"))
		source.Announce(world.Name("y"))
		s.addGroups("c", "d")
		s.add("a", "n2")
		s.add("a", "n3")
		s.drain("a/n2")
		s.drain("a/n3")
		for _, name := range []string{"x", "y"} {
			first.CloseStream()
			bubble.Pass(10 * time.Second)
			source.Withdraw(world.Name(name))
			bubble.Pass(30 * time.Second)
		}
		source.Stall(true) // So the old connection stays.
		s.SetTopology(world.Segment("all", append(links, "a~c")...))
		bubble.Pass(5 * time.Second)
		if wait := s.Record(first.ID()).Wait; wait.Reason != slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION {
			t.Errorf("a node with siblings gets a name over a second link; it waits for %+v", wait)
		}
		source.Stall(false)
		s.Settle()
	})
}

// The wait begins when the route starts to mislead, however long ago its deletion was refused.
func TestUndeletableRouteOfANameThatReturnsElsewhereIsWaitedFor(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		first := s.add("a", "n1")
		source, other := s.add("b", "n", world.NoExternal), s.add("c", "n", world.NoExternal)
		source.Announce(world.Name("x"))
		s.add("a", "n2")
		s.add("a", "n3")
		s.Settle()
		first.CloseStream()
		bubble.Pass(10 * time.Second)
		source.Withdraw(world.Name("x"))
		bubble.Pass(time.Hour)
		source.Stall(true) // So the old connection stays.
		other.Announce(world.Name("x"))
		bubble.Pass(3 * time.Second)
		if wait := s.Record(first.ID()).Wait; wait.Reason != slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION {
			t.Errorf("a node with siblings gets a name over a second link; it waits for %+v", wait)
		}
		source.Stall(false)
		s.Settle()
	})
}

func TestSecondReleaseOfALinkIsWaitedFor(t *testing.T) {
	suite.Long(t)
	withSites(t, world.Options{}, []string{"b~g", "b~c", "c~g"}, func(t *testing.T, s *sites) {
		s.add("c", "n")
		gateway := s.add("g", "n3", func(options *simulator.NodeOptions) { options.ServerKeepalive = 14 * time.Second })
		others := []string{s.add("b", "n", world.NoExternal).ID()}
		s.Settle()
		others = append(others, s.add("g", "n1").ID(), s.add("g", "n2").ID())
		s.Settle()
		before := s.Link("b", "g").ID
		s.Network.Silence(before)
		s.Network.Block("b", "g", true)
		bubble.Pass(7 * time.Second)
		gateway.Stall(true) // The connection ends before the node deletes its routes.
		bubble.Pass(9 * time.Second)
		gateway.Stall(false)
		s.Network.Block("b", "g", false)
		if bubble.Pass(time.Hour); s.Link("b", "g").ID != before {
			t.Fatal("the link was replaced")
		}
		s.SetTopology(world.Segment("all", "b~g"))
		bubble.Pass(time.Minute)
		gateway.Stall(true)
		s.Network.Silence(before)
		s.drain(gateway.ID())
		bubble.Pass(20 * time.Second)
		gateway.Stall(false)
		s.expectHealed(others...)
	})
}

// The sibling that is asked for its list may be the one that has to take the link and its routes.
func TestSlowSiblingHasTimeBetweenItsLists(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~a"}, func(t *testing.T, s *sites) {
		old := s.add("hub", "gateway", withSlowKeepalive)
		s.add("a", "n")
		s.add("hub", "n1", world.NoExternal)
		sibling := s.add("hub", "n2", world.NoExternal)
		s.Settle()
		old.Stall(true)
		s.Network.Silence(s.Link("hub", "a").ID)
		s.drain(old.ID())
		bubble.Pass(10 * time.Second)
		var lists atomic.Int32
		s.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != sibling.ID() || !call.ListRoutes || call.Brief {
				return nil
			}
			lists.Add(1)
			return func(*southbound.Answer) { bubble.Pass(500 * time.Millisecond) }
		})
		s.Resign()
		s.Lead()
		if bubble.Pass(10 * time.Second); lists.Load() < 2 || lists.Load() > 10 {
			t.Errorf("%d lists of half a second each in 10 s", lists.Load())
		}
		old.Stall(false)
	})
}

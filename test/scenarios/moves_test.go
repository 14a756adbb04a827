package scenarios_test

import (
	"testing"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about a name that moves from one link to another.

// A refusal for want of a connection also holds the new route back for a while.
func TestOldRouteStaysWhileItsSuccessorIsRefused(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "b~c"}, func(t *testing.T, s *sites) {
		s.addGroups("a", "b", "c")
		s.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != "a/n" || len(call.Command.GetRoutesToSet()) == 0 {
				return nil
			}
			routes := call.Command.GetRoutesToSet()
			call.Command = &controllerpb.ConfigurationCommand{}
			return func(answer *southbound.Answer) {
				answer.Ack = &controllerpb.ConfigurationCommandAck{}
				for _, route := range routes {
					answer.Ack.RoutesStatus = append(answer.Ack.RoutesStatus, &controllerpb.RouteAck{Route: route, ErrorMsg: "connection not found"})
				}
			}
		})
		s.SetTopology(world.Segment("all", "a~b", "b~c", "a~c"))
		for range 3 * time.Second / sampleStep {
			bubble.Pass(sampleStep)
			if share := s.Network.Share("a/n", world.Name("c/n")); share < 1 {
				t.Fatalf("%v of the messages arrive", share)
			}
		}
		expectForwards(t, s.World, "a/n", "c/n", "b")
	})
}

// Group b turns to a for the name of e. It may do so only when a no longer sends it to b.
func TestNameThatMovesToASiblingWaitsForItsHopDelay(t *testing.T) {
	chain := []string{"a~b", "b~c", "c~d", "d~e"}
	withSites(t, world.Options{}, chain, func(t *testing.T, s *sites) {
		s.addGroups("a", "d", "e")
		first := s.add("b", "n1")
		s.Settle()
		first.RefuseConnections(true)
		s.add("b", "n2")
		s.add("c", "n", world.NoExternal)
		s.Settle()
		if s.gateway("b", "a") == s.gateway("b", "c") {
			t.Fatal("one node holds both links")
		}
		s.Taps.Record()
		s.SetTopology(world.Segment("all", append(chain, "a~e")...))
		bubble.Pass(10 * time.Second)
		setAt := func(id string) time.Time {
			for _, push := range s.Taps.Pushes(id) {
				for _, route := range push.Command.GetRoutesToSet() {
					if world.Key(route.GetName()) == world.Key(world.Name("e/n")) {
						return push.At
					}
				}
			}
			t.Fatalf("node %s got no new route", id)
			return time.Time{}
		}
		if lead := setAt(s.gateway("b", "a").ID()).Sub(setAt("a/n")); lead < 2*roundTrip {
			t.Errorf("group b turns %v after group a", lead)
		}
	})
}

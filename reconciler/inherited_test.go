package reconciler_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/suite"
	"github.com/slim-cp/slim-cp/test/world"
)

// A list shows a route once, however often it was set, and a new leader does not know how often that was.
func TestARouteThatAnEarlierLeaderSetTwiceGoesWhenItsNameMoves(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		b, c, name := s.add("b", "n"), s.add("c", "n"), world.Name("moving")
		s.add("a", "n", world.NoExternal)
		b.Announce(name)
		s.Settle()
		s.Push("a/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{push.Route(world.Key(name), s.Link("a", "b").ID)}})
		s.Resign()
		s.Lead()
		pass(5 * time.Minute)
		c.Announce(name)
		pass(time.Minute)
		b.Withdraw(name)
		if pass(30 * time.Second); s.Network.Share("a/n", name) != 1 {
			t.Errorf("a share of %v arrives", s.Network.Share("a/n", name))
		}
	})
}

// The route would take sessions from an instance of the same service that starts in another group.
func TestARouteThatAnEarlierLeaderSetTwiceGoesWhenItsInstanceIsReplaced(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		b, c, a := s.add("b", "n"), s.add("c", "n"), s.add("a", "n", world.NoExternal)
		ended, next := dataplane.NewName("org", "ns", "service", 0, 1), dataplane.NewName("org", "ns", "service", 0, 2)
		b.Announce(ended)
		s.Settle()
		link := s.Link("a", "b").ID
		s.Push("a/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{push.Route(world.Key(ended), link)}})
		s.Resign()
		s.Lead()
		pass(5 * time.Minute)
		b.Withdraw(ended)
		pass(5 * time.Second)
		c.Announce(next)
		if pass(30 * time.Second); world.Routes(a)[world.Key(ended).String()+" over "+link] {
			t.Error("the route of the ended instance is still there")
		}
	})
}

func TestInheritedNamesThatMoveCostALargeFleetFewLists(t *testing.T) {
	suite.Long(t)
	withSites(t, world.Options{Reconciler: reconciler.Options{LongList: 1}}, []string{"b~*", "c~*"}, func(t *testing.T, s *sites) {
		b, c, a := s.add("b", "n"), s.add("c", "n"), s.add("a", "n", world.NoExternal)
		for i := range 60 {
			b.Announce(world.Name(fmt.Sprint("m", i)))
		}
		s.Settle()
		s.Resign()
		s.Lead()
		pass(5 * time.Minute)
		var lists atomic.Int32
		s.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.ListRoutes && call.NodeID == a.ID() {
				lists.Add(1)
			}
			return nil
		})
		for i := range 60 {
			c.Announce(world.Name(fmt.Sprint("m", i)))
			pass(500 * time.Millisecond)
			b.Withdraw(world.Name(fmt.Sprint("m", i)))
			pass(500 * time.Millisecond)
		}
		if got := lists.Load(); got < 3 || got > 8 {
			t.Errorf("%d lists for 60 moves in a minute, want about one in 15 s", got)
		}
	})
}

func TestTheDeletionOfATakeoversRouteIsCheckedIfItsServiceHasAnotherInstance(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, b *dataplane.Node) {
		ended := dataplane.NewName("org", "ns", "service", 0, 1)
		a.Announce(dataplane.NewName("org", "ns", "service", 0, 2))
		pass(10 * time.Second)
		w.Resign()
		w.Lead()
		a.Announce(ended)
		pass(time.Minute)
		w.Taps.Record()
		a.Withdraw(ended)
		if pass(20 * time.Second); lists(w, b.ID()) != 1 {
			t.Errorf("the routes of node b were read %d times, want once", lists(w, b.ID()))
		}
	})
}

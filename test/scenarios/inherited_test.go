package scenarios_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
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
		bubble.Pass(5 * time.Minute)
		c.Announce(name)
		bubble.Pass(time.Minute)
		b.Withdraw(name)
		if bubble.Pass(30 * time.Second); s.Network.Share("a/n", name) != 1 {
			t.Errorf("a share of %v arrives", s.Network.Share("a/n", name))
		}
	})
}

// The route would take sessions from an instance of the same service that starts in another group.
func TestARouteThatAnEarlierLeaderSetTwiceGoesWhenItsInstanceIsReplaced(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		b, c, a := s.add("b", "n"), s.add("c", "n"), s.add("a", "n", world.NoExternal)
		ended, next := simulator.NewName("org", "ns", "service", 0, 1), simulator.NewName("org", "ns", "service", 0, 2)
		b.Announce(ended)
		s.Settle()
		link := s.Link("a", "b").ID
		s.Push("a/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{push.Route(world.Key(ended), link)}})
		s.Resign()
		s.Lead()
		bubble.Pass(5 * time.Minute)
		b.Withdraw(ended)
		bubble.Pass(5 * time.Second)
		c.Announce(next)
		if bubble.Pass(30 * time.Second); world.Routes(a)[world.Key(ended).String()+" over "+link] {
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
		bubble.Pass(5 * time.Minute)
		var lists atomic.Int32
		s.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.ListRoutes && call.NodeID == a.ID() {
				lists.Add(1)
			}
			return nil
		})
		for i := range 60 {
			c.Announce(world.Name(fmt.Sprint("m", i)))
			bubble.Pass(500 * time.Millisecond)
			b.Withdraw(world.Name(fmt.Sprint("m", i)))
			bubble.Pass(500 * time.Millisecond)
		}
		if got := lists.Load(); got < 3 || got > 8 {
			t.Errorf("%d lists for 60 moves in a minute, want about one in 15 s", got)
		}
	})
}

// A node takes no command while it makes its list, so a list in the middle of a move would delay the other names.
func TestInheritedRoutesThatHaveMovedAndReturnedMoveAgainWithoutAList(t *testing.T) {
	withHubs(t, world.Options{Reconciler: reconciler.Options{LongList: 1}}, func(t *testing.T, f *hubFleet) {
		moveTo := func(hub string) {
			f.setDrained(f.a, hub == "b")
			bubble.Pass(5 * time.Second)
			f.expectCarrier(hub)
		}
		f.Resign()
		f.Lead()
		bubble.Pass(5 * time.Minute)
		moveTo("b")
		moveTo("a")
		bubble.Pass(time.Minute)
		f.Taps.Record()
		if moveTo("b"); lists(f.World, "x/n") != 0 {
			t.Errorf("the routes of site x were read %d times during the move, want never", lists(f.World, "x/n"))
		}
	})
}

// withRouteSetTwice plays with a large fleet without sweeps. Node a/n links groups b and c, and an earlier leader
// has set its route to the instance at b/n twice.
func withRouteSetTwice(t *testing.T, play func(t *testing.T, s *sites, a, b, c *simulator.Node)) {
	t.Helper()
	withRouteSetTwiceAnd(t, reconciler.Options{LongList: 1}, play)
}

func withRouteSetTwiceAnd(t *testing.T, options reconciler.Options, play func(t *testing.T, s *sites, a, b, c *simulator.Node)) {
	t.Helper()
	withSites(t, noSweep(world.Options{Reconciler: options}), []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		b, c, a := s.add("b", "n"), s.add("c", "n"), s.add("a", "n", world.NoExternal)
		b.Announce(serviceInstance(1))
		s.Settle()
		route := push.Route(world.Key(serviceInstance(1)), s.Link("a", "b").ID)
		s.Push("a/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{route}})
		s.Resign()
		s.Lead()
		bubble.Pass(5 * time.Minute)
		play(t, s, a, b, c)
	})
}

func TestRouteSetTwiceGoesInALargeFleetOnceItTakesSessions(t *testing.T) {
	for name, test := range map[string]struct {
		startsFirst, isLocal bool
	}{
		"another group has an instance":     {startsFirst: true},
		"another group gets one later":      {},
		"the node itself has an instance":   {startsFirst: true, isLocal: true},
		"the node itself gets one later on": {isLocal: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRouteSetTwice(t, func(t *testing.T, s *sites, a, b, host *simulator.Node) {
				if test.isLocal {
					host = a
				}
				route := world.Key(serviceInstance(1)).String() + " over " + s.Link("a", "b").ID
				if test.startsFirst {
					host.Announce(serviceInstance(2))
					bubble.Pass(time.Minute)
				}
				b.Withdraw(serviceInstance(1))
				if !test.startsFirst {
					if bubble.Pass(time.Hour); !world.Routes(a)[route] {
						t.Fatal("the route has not outlasted its deletion")
					}
					host.Announce(serviceInstance(2))
				}
				if bubble.Pass(20 * time.Second); world.Routes(a)[route] {
					t.Error("the route of the ended instance is still there")
				}
			})
		})
	}
}

// Another instance can lose sessions to the route only after the paths have changed.
func TestRouteSetTwiceGoesWhenAnotherInstanceGetsANewPath(t *testing.T) {
	withRouteSetTwice(t, func(t *testing.T, s *sites, a, b, c *simulator.Node) {
		s.SetTopology(world.Segment("default", "a~b", "b~c"))
		bubble.Pass(time.Minute)
		c.Announce(serviceInstance(2))
		bubble.Pass(time.Minute)
		route := world.Key(serviceInstance(1)).String() + " over " + s.Link("a", "b").ID
		b.Withdraw(serviceInstance(1))
		if bubble.Pass(time.Minute); !world.Routes(a)[route] {
			t.Fatal("the route has not outlasted its deletion")
		}
		s.SetTopology(world.Segment("default", "a~b", "a~c"))
		if bubble.Pass(time.Minute); world.Routes(a)[route] {
			t.Error("the route of the ended instance is still there")
		}
	})
}

// A node takes no command while it makes its list, so the restart of an agent must not cost each site one.
func TestInheritedInstanceThatIsReplacedInItsGroupCostsNoList(t *testing.T) {
	withRouteSetTwice(t, func(t *testing.T, s *sites, a, b, _ *simulator.Node) {
		s.Taps.Record()
		b.Withdraw(serviceInstance(1))
		bubble.Pass(time.Minute)
		b.Announce(serviceInstance(2))
		if bubble.Pass(time.Minute); lists(s.World, a.ID()) != 0 {
			t.Errorf("the routes of node a were read %d times, want never", lists(s.World, a.ID()))
		}
	})
}

// A list shows the route once, whether or not the node has kept it beside the new one.
func TestRouteSetTwiceGoesAfterItsInstanceHasReturnedAndEndedAgain(t *testing.T) {
	withRouteSetTwice(t, func(t *testing.T, s *sites, a, b, c *simulator.Node) {
		route := world.Key(serviceInstance(1)).String() + " over " + s.Link("a", "b").ID
		s.Taps.Record()
		b.Withdraw(serviceInstance(1))
		bubble.Pass(time.Minute)
		b.Announce(serviceInstance(1))
		if bubble.Pass(time.Minute); lists(s.World, a.ID()) != 0 {
			t.Errorf("the return has cost %d lists, which can prove nothing", lists(s.World, a.ID()))
		}
		b.Withdraw(serviceInstance(1))
		bubble.Pass(time.Minute)
		c.Announce(serviceInstance(2))
		if bubble.Pass(20 * time.Second); world.Routes(a)[route] {
			t.Error("the route of the ended instance is still there")
		}
	})
}

// In a small fleet a list follows each deletion of an inherited route. It proves nothing if the route is back by then.
func TestRouteSetTwiceGoesAfterItsInstanceHasReturnedAheadOfTheList(t *testing.T) {
	withRouteSetTwiceAnd(t, reconciler.Options{}, func(t *testing.T, s *sites, a, b, c *simulator.Node) {
		route := world.Key(serviceInstance(1)).String() + " over " + s.Link("a", "b").ID
		b.Withdraw(serviceInstance(1))
		bubble.Pass(5 * time.Second)
		b.Announce(serviceInstance(1))
		bubble.Pass(time.Minute)
		b.Withdraw(serviceInstance(1))
		bubble.Pass(time.Minute)
		c.Announce(serviceInstance(2))
		if bubble.Pass(20 * time.Second); world.Routes(a)[route] {
			t.Error("the route of the ended instance is still there")
		}
	})
}

// The list that checks a recall can be minutes away, and the ledger believes the node's acknowledgement.
func TestUnprovenDeletionIsRememberedWhenTheSidecarMoves(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.SetTopology(world.Segment("default", "a~b"))
		for i := range 100 { // The checks of recalls are spread over a second for each group.
			w.Join(fmt.Sprint("unlinked-", i), "n")
		}
		a.Announce(serviceInstance(1))
		bubble.Pass(time.Minute)
		w.Resign()
		w.Lead()
		bubble.Pass(3 * time.Minute)
		a.Withdraw(serviceInstance(1))
		bubble.Pass(time.Minute)
		lists := countNodeLists(w, b)
		w.CloseStream(b)
		bubble.Pass(5 * time.Second)
		b.Announce(serviceInstance(2))
		if bubble.Pass(20 * time.Second); lists() != 1 {
			t.Errorf("the routes of node b were read %d times, want once", lists())
		}
	})
}

func TestHarmlessDeletionsOfInheritedRoutesCostOneListForAThousand(t *testing.T) {
	suite.Long(t)
	large(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		const count = 1500
		for id := range uint64(count) {
			a.Announce(serviceInstance(id + 1))
			bubble.Pass(20 * time.Millisecond)
		}
		bubble.Pass(time.Minute)
		w.Resign()
		w.Lead()
		bubble.Pass(time.Minute)
		w.Taps.Record()
		for id := range uint64(count) {
			a.Withdraw(serviceInstance(id + 1))
			bubble.Pass(100 * time.Millisecond)
		}
		if bubble.Pass(time.Minute); lists(w, b.ID()) != 1 {
			t.Errorf("the routes of node b were read %d times, want once", lists(w, b.ID()))
		}
	})
}

// An earlier leader may have left a route of the same name behind, so the node may have this one twice.
func TestDeletionOfATakeoversRouteIsCheckedIfItCouldTakeSessions(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		b.Announce(serviceInstance(2))
		bubble.Pass(10 * time.Second)
		w.Resign()
		w.Lead()
		a.Announce(serviceInstance(1))
		bubble.Pass(time.Minute)
		w.Taps.Record()
		a.Withdraw(serviceInstance(1))
		if bubble.Pass(20 * time.Second); lists(w, b.ID()) != 1 {
			t.Errorf("the routes of node b were read %d times, want once", lists(w, b.ID()))
		}
	})
}

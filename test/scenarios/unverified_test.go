package scenarios_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// slowLists makes the route lists of nodes come late.
func slowLists(w *world.World, delay time.Duration) {
	w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		if !call.ListRoutes {
			return nil
		}
		return func(*southbound.Answer) { bubble.Pass(delay) }
	})
}

func announced(w *world.World, node *simulator.Node, name *dataplanepb.Name) bool {
	return slices.Contains(slices.Collect(w.View().NamesOf(node.ID())), world.Key(name))
}

// servedByBoth joins two nodes, whose groups are linked, that both serve one name.
func servedByBoth(w *world.World) (a, b *simulator.Node, name *dataplanepb.Name) {
	a, b = w.Join("a", "n"), w.Join("b", "n")
	name = world.Name("x")
	a.Announce(name)
	b.Announce(name)
	w.Settle()
	return a, b, name
}

// When a link ends each end withdraws the names that it routed, also those that it
// serves itself. They stay: the node says so in its list, which takes its time if
// the node is dialling.
func TestSlowListKeepsAServedName(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b, x := servedByBoth(w)
		slowLists(w, 2500*time.Millisecond)
		w.Network.Break(w.Link("a", "b").ID)
		for range 100 {
			bubble.Pass(100 * time.Millisecond)
			if !announced(w, a, x) || !announced(w, b, x) {
				t.Fatalf("a name that is served has gone: at a %v, at b %v", announced(w, a, x), announced(w, b, x))
			}
		}
		w.Taps.Set(nil)
		w.Settle()
	})
}

// A list that comes when the withdrawal stands already cannot be used for the name,
// and another one is read at once.
func TestServedNameComesBackWithALateList(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b, x := servedByBoth(w)
		slowLists(w, 9*time.Second)
		w.Network.Break(w.Link("a", "b").ID)
		bubble.Pass(8 * time.Second)
		if announced(w, a, x) || announced(w, b, x) {
			t.Errorf("withdrawals without an answer stand after 8 s: at a %v, at b %v", !announced(w, a, x), !announced(w, b, x))
		}
		w.Taps.Set(nil)
		w.Eventually("the name is back", 3*time.Second, func() error {
			if !announced(w, a, x) || !announced(w, b, x) {
				return errors.New("it is not")
			}
			return nil
		})
		w.Settle()
	})
}

// Each name has its own time: that of one withdrawal is not up because that of
// another one is.
func TestEachUnverifiedWithdrawalHasItsOwnTime(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Join("b", "n")
		a := w.Join("a", "n")
		x, y := world.Name("x"), world.Name("y")
		a.Announce(x)
		a.Announce(y)
		w.Settle()
		a.CloseStream() // it says both again, so that a withdrawal is doubted
		w.Settle()
		slowLists(w, 30*time.Second)
		a.Withdraw(x)
		bubble.Pass(3500 * time.Millisecond)
		if !announced(w, a, x) {
			t.Error("the first withdrawal stands already")
		}
		a.Withdraw(y)
		bubble.Pass(3 * time.Second)
		if announced(w, a, x) {
			t.Error("the first withdrawal does not stand after 6.5 s")
		}
		if !announced(w, a, y) {
			t.Error("the second withdrawal stands after 3 s")
		}
		bubble.Pass(4 * time.Second)
		if announced(w, a, y) {
			t.Error("the second withdrawal does not stand after 7 s")
		}
		w.Taps.Set(nil)
		w.Settle()
	})
}

// A name is announced anew after its doubted withdrawal was let stand. What was known
// of the withdrawal makes no storm of lists then.
func TestUnverifiedWithdrawalMakesNoStormOfLists(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, _, x := servedByBoth(w)
		slowLists(w, 9*time.Second)
		w.Network.Break(w.Link("a", "b").ID)
		bubble.Pass(7 * time.Second)
		if announced(w, a, x) {
			t.Fatal("the withdrawal does not stand after 7 s")
		}
		a.Withdraw(x)
		a.Announce(x)
		slowLists(w, 10*time.Millisecond)
		bubble.Pass(20 * time.Second)
		w.Taps.Record()
		bubble.Pass(10 * time.Second)
		if n := len(w.Taps.Pushes(a.ID())); n > 0 {
			t.Fatalf("%d requests in ten seconds in which nothing happened", n)
		}
		w.Taps.Set(nil)
		w.Settle()
	})
}

// Names that are served come back also if the log took their withdrawals late, and
// nobody was told that it had.
func TestServedNamesComeBackAfterALogThatStoodStill(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		servedByBoth(w)
		slowLists(w, 4500*time.Millisecond)
		w.Network.Break(w.Link("a", "b").ID)
		bubble.Pass(4 * time.Second)
		w.Replica().Stall(true)
		bubble.Pass(6 * time.Second)
		w.Replica().Forget(2)
		w.Replica().Stall(false)
		bubble.Pass(time.Second)
		w.Replica().Forget(0)
		w.Taps.Set(nil)
		w.Settle()
	})
}

// While the log stands still, a withdrawal that no list has settled is not proposed
// again and again.
func TestUnverifiedWithdrawalIsSettledOnceWhileTheLogStandsStill(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, _, x := servedByBoth(w)
		slowLists(w, time.Minute)
		a.Withdraw(x)
		bubble.Pass(3 * time.Second)
		settled := map[*slimcppb.Audit]bool{}
		var mu sync.Mutex
		w.Replica().Refuse(func(command *slimcppb.Command) error {
			mu.Lock()
			defer mu.Unlock()
			if audit := command.GetObserved().GetAudit(); len(audit.GetAbsent()) > 0 {
				settled[audit] = true
			}
			return nil
		})
		w.Replica().Stall(true)
		bubble.Pass(9 * time.Second) // less than a proposal may take
		mu.Lock()
		if len(settled) != 1 {
			t.Errorf("%d proposals wait for the log", len(settled))
		}
		mu.Unlock()
		w.Replica().Stall(false)
		w.Taps.Set(nil)
		w.Settle()
	})
}

// A leader may change while a withdrawal is doubted. The next one asks the node for the
// name, also if the link that it was withdrawn over has gone for good.
func TestALeaderChangeSettlesAnUnverifiedWithdrawalByTheNodesAnswer(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b, x := servedByBoth(w)
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if !call.ListRoutes {
				return nil
			}
			return func(*southbound.Answer) { bubble.Pass(3 * time.Second) }
		})
		w.Network.Break(w.Link("a", "b").ID)
		w.SetTopology()
		bubble.Pass(time.Second) // the links end, the ends withdraw, and no list has come
		record, _ := w.View().NameRecord(world.Key(x))
		for _, announcer := range record.Announcers {
			if announcer.UnverifiedAt == 0 {
				t.Errorf("no withdrawal of %s is doubted", announcer.NodeID)
			}
		}
		w.Resign()
		w.Taps.Set(nil)
		w.Lead()
		for range 10_000 {
			bubble.Pass(time.Millisecond)
			if !announced(w, a, x) || !announced(w, b, x) {
				t.Fatalf("a name that is served has gone: at a %v, at b %v", announced(w, a, x), announced(w, b, x))
			}
		}
		w.Settle()
	})
}

// The accepting end cannot delete its route to the other announcer, so the link is replaced. The node then
// withdraws the name, which by now has no other announcer.
func TestTheLastAnnouncerKeepsANameWhoseOldRouteEnds(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		_, _, x := servedByBoth(s.World)
		link := s.Link("a", "b")
		source, accepting := s.Network.Node(link.SourceNode), s.Network.Node(link.DestNode)
		s.reconnect(accepting)
		accepting.Withdraw(x) // A name that was only repeated at a registration would be doubted.
		s.Settle()
		accepting.Announce(x)
		s.Settle()
		source.Withdraw(x)
		bubble.Pass(10 * time.Second)
		if share := s.Network.Share(source.ID(), x); share != 1 || s.Link("a", "b").ID == link.ID {
			t.Errorf("a share of %v arrives over link %s, which was %s", share, s.Link("a", "b").ID, link.ID)
		}
	})
}

// A withdrawal makes a node forget all its routes of the name, also one whose acknowledgement is on its way.
func TestARouteThatIsForgottenBeforeItsAcknowledgementGoesWithItsName(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~*"}, func(t *testing.T, s *sites) {
		x := world.Name("x")
		s.Join("a", "n", world.NoExternal)
		s.Join("b", "n").Announce(x)
		c := s.Join("c", "n")
		s.Settle()
		s.Taps.Set(slowNode("a/n", 2*time.Second))
		c.Announce(x)
		bubble.Pass(time.Second)
		s.Network.Break(s.Link("a", "b").ID)
		s.Taps.Set(nil)
		s.Settle()
		s.Join("d", "n", withTLS) // Its link is dialled with a full state.
		bubble.Pass(10 * time.Second)
		link := s.Link("a", "c").ID
		c.Withdraw(x) // The node acknowledges the deletion, and keeps one of two routes.
		if s.Settle(); world.Routes(s.Network.Node("a/n"))[world.Key(x).String()+" over "+link] {
			t.Error("the route is still there")
		}
	})
}

// A node that loses a peer withdraws the names that it routed there, also one that it serves itself. By then
// the state may know no other announcer.
func TestANameStaysWhenASiblingThatServedItTooIsGone(t *testing.T) {
	for _, when := range []string{"before the fault", "after the departure"} {
		t.Run("announced "+when, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				caller, stays, x := s.Join("b", "1"), s.Join("a", "1"), world.Name("x")
				s.Settle()
				dies := s.Join("a", "2")
				dies.Announce(x)
				if when == "before the fault" {
					stays.Announce(x)
				}
				s.Settle()
				s.Isolate(dies, true)
				bubble.Pass(45 * time.Second)
				if announced(s.World, dies, x) {
					t.Fatal("the sibling has not departed")
				}
				if when == "after the departure" {
					stays.Announce(x)
				}
				bubble.Pass(3 * time.Minute) // longer than a tombstone stays
				dies.Kill()
				bubble.Pass(10 * time.Second)
				if share := s.Network.Share(caller.ID(), x); share != 1 {
					t.Errorf("a share of %v arrives", share)
				}
				stays.Withdraw(x)
				bubble.Pass(time.Second)
				if announced(s.World, stays, x) {
					t.Error("the name outlasts its application")
				}
			})
		})
	}
}

package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about what a sidecar's ledger spares, and about when it must not be
// believed (protocol H10, H11).

// largeAndHeld is like large, with sidecars. Node a dials, and node b has routes to its names x and y.
func largeAndHeld(t *testing.T, play func(t *testing.T, w *world.World, a, b *simulator.Node)) {
	t.Helper()
	options := world.Options{Reconciler: reconciler.Options{LongList: 1, ReconcilePeriod: 24 * time.Hour}, Journal: true}
	world.Run(t, options, func(t *testing.T, w *world.World) {
		bubble.Pass(time.Second)
		a, b := w.Join("a", "n", world.WithSidecar, world.NoExternal), w.Join("b", "n", world.WithSidecar)
		bubble.Pass(10 * time.Second)
		a.Announce(world.Name("x"))
		a.Announce(world.Name("y"))
		b.Announce(world.Name("of b"))
		bubble.Pass(5 * time.Minute)
		link := w.Link("a", "b").ID
		play(t, w, a, b)
		bubble.Pass(2 * time.Minute)
		if defects, doubled := w.Defects(), w.Network.Duplicates(); len(defects)+len(doubled) > 0 {
			t.Errorf("defects: %v, set twice: %v", defects, doubled)
		}
		if now := w.Link("a", "b").ID; now != link {
			t.Errorf("the link %s was replaced by %s", link, now)
		}
	})
}

// countNodeLists returns how many route lists the nodes have made since the call, for whoever has asked.
func countNodeLists(w *world.World, nodes ...*simulator.Node) func() int {
	total := func() (lists int) {
		for _, node := range nodes {
			lists += w.RouteLists(node)
		}
		return lists
	}
	before := total()
	return func() int { return total() - before }
}

func wantRouted(t *testing.T, w *world.World, from *simulator.Node, name string, want bool) {
	t.Helper()
	if _, known := w.View().NameRecord(world.Key(world.Name(name))); known != want {
		t.Errorf("the state has the name %s: %v", name, known)
	}
	if share := w.Network.Share(from.ID(), world.Name(name)); (share == 1) != want {
		t.Errorf("of the messages from %s to %s, a share of %v arrives", from.ID(), name, share)
	}
}

// changesOfCluster each take away the leader, the nodes' streams or both while something happens.
var changesOfCluster = map[string]func(w *world.World, nodes []*simulator.Node, meanwhile func()){
	"the leader": func(w *world.World, _ []*simulator.Node, meanwhile func()) {
		w.Resign()
		meanwhile()
		w.Lead()
	},
	"the replica": func(w *world.World, nodes []*simulator.Node, meanwhile func()) {
		for _, node := range nodes {
			w.Isolate(node, true)
		}
		meanwhile()
		for _, node := range nodes {
			w.Isolate(node, false)
		}
	},
	"both": func(w *world.World, _ []*simulator.Node, meanwhile func()) { w.Outage(meanwhile) },
}

func TestAChangeOfLeaderOrReplicaNeedsNoRouteList(t *testing.T) {
	suite.Long(t)
	for name, change := range changesOfCluster {
		t.Run(name, func(t *testing.T) {
			largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
				lists := countNodeLists(w, a, b)
				change(w, []*simulator.Node{a, b}, func() {
					a.Announce(world.Name("new"))
					a.Withdraw(world.Name("x"))
					b.Announce(world.Name("new of b"))
					bubble.Pass(100 * time.Millisecond)
				})
				bubble.Pass(3 * time.Second)
				a.Withdraw(world.Name("y")) // The name is from before the change, and its end needs no list either.
				bubble.Pass(time.Second)
				wantRouted(t, w, b, "new", true)
				wantRouted(t, w, a, "new of b", true)
				wantRouted(t, w, b, "x", false)
				wantRouted(t, w, b, "y", false)
				if lists() != 0 || len(world.Routes(b)) != 1 {
					t.Errorf("%d route lists were made, and node b has the routes %v", lists(), world.Routes(b))
				}
				if bubble.Pass(time.Minute); lists() != 2 {
					t.Errorf("%d route lists have checked the two ledgers", lists())
				}
			})
		})
	}
}

// The old leader's last command has arrived or not, and its answer is lost with the stream.
func TestACommandInFlightIsNeitherLostNorRepeated(t *testing.T) {
	suite.Long(t)
	for name, change := range changesOfCluster {
		for _, arrived := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", arrived ", arrived), func(t *testing.T) {
				largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
					w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
						if call.Command == nil {
							return nil
						}
						if !arrived {
							call.Command = nil
						}
						return func(*southbound.Answer) { bubble.Pass(4 * time.Second) }
					})
					a.Announce(world.Name("new"))
					a.Withdraw(world.Name("x"))
					bubble.Pass(100 * time.Millisecond)
					w.Taps.Set(nil)
					lists := countNodeLists(w, a, b)
					change(w, []*simulator.Node{a, b}, func() { bubble.Pass(100 * time.Millisecond) })
					bubble.Pass(5 * time.Second)
					wantRouted(t, w, b, "new", true)
					if lists() != 0 || len(world.Routes(b)) != 2 {
						t.Errorf("%d route lists were made, and node b has the routes %v", lists(), world.Routes(b))
					}
				})
			})
		}
	}
}

// A replica has heard the notice long ago, but its log has never taken it.
func TestAnUnconfirmedNoticeIsSentAgainHoweverOld(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.Replica().Stall(true)
		a.Announce(world.Name("new"))
		a.Withdraw(world.Name("x"))
		bubble.Pass(2 * time.Minute)
		lists := countNodeLists(w, a)
		w.Crash()
		bubble.Pass(3 * time.Second)
		wantRouted(t, w, b, "new", true)
		wantRouted(t, w, b, "x", false)
		if lists() != 0 {
			t.Errorf("node a has made %d route lists", lists())
		}
	})
}

func TestConfirmedNoticesLeaveCapacityForFurtherOnes(t *testing.T) {
	suite.Long(t)
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		for i := range 200 {
			a.Announce(world.Name(fmt.Sprint("agent ", i)))
			bubble.Pass(100 * time.Millisecond)
		}
		lists := countNodeLists(w, a)
		w.Outage(func() { a.Announce(world.Name("new")) })
		bubble.Pass(3 * time.Second)
		if wantRouted(t, w, b, "new", true); lists() != 0 {
			t.Errorf("node a has made %d route lists", lists())
		}
	})
}

func TestMoreNoticesThanALedgerKeepsAreRepeatedFromTheList(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.Outage(func() {
			for i := range 200 {
				a.Announce(world.Name(fmt.Sprint("agent ", i)))
				bubble.Pass(100 * time.Millisecond)
			}
			a.Withdraw(world.Name("x"))
		})
		bubble.Pass(12 * time.Second)
		wantRouted(t, w, b, "agent 0", true)
		wantRouted(t, w, b, "agent 199", true)
		wantRouted(t, w, b, "x", false)
	})
}

// The cluster has confirmed a name, and then forgets it.
func TestALedgerDoesNotHideARestore(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		saved := w.Save()
		a.Announce(world.Name("new"))
		a.Withdraw(world.Name("x"))
		bubble.Pass(time.Second)
		w.Restore(saved)
		w.Crash()
		bubble.Pass(time.Minute)
		wantRouted(t, w, b, "new", true)
		wantRouted(t, w, b, "x", false)
	})
}

func TestRoutesThatEndBehindALedgersBackAreFound(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, _, b *simulator.Node) {
		w.Outage(b.Forget)
		bubble.Pass(30 * time.Second)
		wantRouted(t, w, b, "x", true)
	})
}

func TestANameOutlivesAnOverlappingRestartDuringAnOutage(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.Outage(func() {
			a.Announce(world.Name("x"))
			bubble.Pass(100 * time.Millisecond)
			a.Withdraw(world.Name("x"))
		})
		for range 30 {
			bubble.Pass(time.Second)
			wantRouted(t, w, b, "x", true)
		}
	})
}

// The second application is not told apart from a repetition of the first, unless the replica marks it.
func TestANameOutlivesOneOfTwoApplicationsAfterAMove(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.CloseStream(a)
		bubble.Pass(time.Minute)
		a.Announce(world.Name("x"))
		bubble.Pass(time.Second)
		a.Withdraw(world.Name("x"))
		bubble.Pass(time.Minute)
		wantRouted(t, w, b, "x", true)
	})
}

// The node may have dropped names in a burst. The list that would show them is lost with the stream.
func TestAListThatTheLastDriverWantedIsReadAfterAMove(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, _ *simulator.Node) {
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if !call.ListRoutes {
				return nil
			}
			return func(*southbound.Answer) { bubble.Pass(4 * time.Second) }
		})
		lists := countNodeLists(w, a)
		announceBurst(a)
		if bubble.Pass(2 * time.Second); lists() != 1 {
			t.Fatalf("the burst has caused %d route lists", lists())
		}
		w.Taps.Set(nil)
		w.CloseStream(a)
		if bubble.Pass(5 * time.Second); lists() != 2 {
			t.Errorf("%d route lists have followed the move, want 1", lists()-1)
		}
	})
}

func announceBurst(node *simulator.Node) {
	for i := range 70 {
		node.Announce(world.Name(fmt.Sprint("agent ", i)))
		bubble.Pass(time.Millisecond)
	}
}

// A repetition has the names that are left, and says nothing of those that have ended.
func TestANameThatARepetitionLacksEndsBeforeTheRecallIsChecked(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.Outage(func() {
			announceBurst(a)
			a.Withdraw(world.Name("x"))
			bubble.Pass(100 * time.Millisecond)
		})
		bubble.Pass(5 * time.Second)
		wantRouted(t, w, b, "x", false)
	})
}

// After a restore, deletions wait for the unread nodes. A recall tells none of a node's own names.
func TestANodeIsUnreadUntilAListHasCheckedItsRecall(t *testing.T) {
	largeAndHeld(t, func(t *testing.T, w *world.World, _, _ *simulator.Node) {
		unread := func() float64 {
			return scrape.Collect(t, w.Reconciler().Collectors()...).Series["slimcp_reconciler_unread_nodes"]
		}
		w.Resign()
		w.Lead()
		if bubble.Pass(5 * time.Second); unread() != 2 {
			t.Errorf("%v nodes are unread after the recalls", unread())
		}
		if bubble.Pass(time.Minute); unread() != 0 {
			t.Errorf("%v nodes are unread after the lists", unread())
		}
	})
}

package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// large plays in a settled fleet whose lists count as long. Node b has routes to the names x
// and y of node a. No sweep comes in the time of a test.
func large(t *testing.T, play func(t *testing.T, w *world.World, a, b *simulator.Node)) {
	t.Helper()
	world.Run(t, world.Options{Reconciler: reconciler.Options{LongList: 1, ReconcilePeriod: 24 * time.Hour}}, func(t *testing.T, w *world.World) {
		bubble.Pass(time.Second) // the leadership begins before any session
		a, b := w.Join("a", "n"), w.Join("b", "n")
		bubble.Pass(10 * time.Second)
		a.Announce(world.Name("x"))
		a.Announce(world.Name("y"))
		b.Announce(world.Name("of b"))
		bubble.Pass(10 * time.Second)
		play(t, w, a, b)
		bubble.Pass(2 * time.Minute) // tombstones go
		if defects, doubled := w.Defects(), w.Network.Duplicates(); len(defects)+len(doubled) > 0 {
			t.Errorf("defects: %v, set twice: %v", defects, doubled)
		}
	})
}

// countLists returns a check of the route lists that are read from now on.
func countLists(t *testing.T, w *world.World) func(matched, differed, decoded float64) {
	read := func() (counts [3]float64) {
		series := scrape.Collect(t, w.Reconciler().Collectors()...).Series
		for i, result := range []string{"matched", "differed", "decoded"} {
			counts[i] = series[fmt.Sprintf("slimcp_reconciler_route_lists_total{result=%q}", result)]
		}
		return counts
	}
	before := read()
	return func(matched, differed, decoded float64) {
		t.Helper()
		now := read()
		if got, want := [3]float64{now[0] - before[0], now[1] - before[1], now[2] - before[2]}, [3]float64{matched, differed, decoded}; got != want {
			t.Errorf("lists that matched, differed and were decoded: %v, want %v", got, want)
		}
	}
}

func TestChangesGoOnBeforeANewLeaderHasReadAnyRoutes(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.Resign()
		wantLists := countLists(t, w)
		a.Announce(world.Name("new"))
		a.Withdraw(world.Name("x"))
		w.Lead()
		bubble.Pass(time.Second)
		if arrivals(t, w, b.ID(), world.Name("new"), a.ID()) != 1 || len(world.Routes(b)) != 2 {
			t.Errorf("node b has the routes %v", world.Routes(b))
		}
		wantLists(0, 0, 0)
		bubble.Pass(10 * time.Second)
		wantLists(2, 0, 0)
	})
}

// In a busy fleet each gateway would stand in line for its list, again and again, and set no route meanwhile.
func TestAgentsThatStartDuringATakeoverEndWithoutAList(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, _ *simulator.Node) {
		w.Resign()
		w.Lead()
		wantLists := countLists(t, w)
		a.Announce(world.Name("brief"))
		a.Announce(world.Name("lasting"))
		bubble.Pass(500 * time.Millisecond)
		a.Withdraw(world.Name("brief"))
		bubble.Pass(500 * time.Millisecond)
		wantLists(0, 0, 0)
		bubble.Pass(time.Minute)
		a.Withdraw(world.Name("lasting"))
		bubble.Pass(time.Minute)
		wantLists(2, 0, 0)
	})
}

func TestANameThatWasRoutedDuringATakeoverMovesOnlyWithAList(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		w.Resign()
		w.Lead()
		a.Announce(world.Name("new"))
		bubble.Pass(time.Minute)
		c := w.Join("c", "n")
		bubble.Pass(time.Minute)
		c.Announce(world.Name("new"))
		bubble.Pass(time.Minute)
		w.Taps.Record()
		a.Withdraw(world.Name("new"))
		bubble.Pass(time.Second)
		for _, push := range w.Taps.Pushes(b.ID()) {
			if push.Command == nil && !push.Connections {
				return
			}
		}
		t.Error("the routes of node b were not read")
	})
}

func TestANewLeaderFindsRoutesThatWereLost(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, _, b *simulator.Node) {
		w.Resign()
		if b.Forget(); len(world.Routes(b)) > 0 {
			t.Fatal("the node has lost nothing")
		}
		w.Lead()
	})
}

func TestANewLeaderFindsALinkThatWasLost(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, _, _ *simulator.Node) {
		w.Resign()
		w.Replica().Refuse(func(command *slimcppb.Command) error {
			if command.GetAnnounce() != nil {
				return cluster.ErrInvalidCommand // the nodes' hints
			}
			return nil
		})
		w.Network.Break(w.Link("a", "b").ID)
		w.Lead()
		if bubble.Pass(time.Second); len(w.Network.Links()) != 1 {
			t.Error("the link was not dialled again")
		}
	})
}

// What a predecessor has sent without recording it may have arrived or not.
func TestUnconfirmedNamesTravelBesideTheDigest(t *testing.T) {
	for _, arrived := range []bool{true, false} {
		large(t, func(t *testing.T, w *world.World, a, _ *simulator.Node) {
			w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
				if !arrived {
					call.Command = nil
				}
				return func(*southbound.Answer) { bubble.Pass(2 * time.Second) }
			})
			a.Announce(world.Name("new"))
			bubble.Pass(500 * time.Millisecond)
			a.Withdraw(world.Name("x"))
			bubble.Pass(500 * time.Millisecond)
			w.Resign()
			w.Taps.Set(nil)
			wantLists := countLists(t, w)
			w.Lead()
			bubble.Pass(11 * time.Second)
			wantLists(2, 0, 0)
		})
	}
}

func TestADigestThatDiffersHasTheListReadInFull(t *testing.T) {
	for what, spoil := range map[string]func(*slimcppb.Digest){
		"another sum": func(digest *slimcppb.Digest) { digest.Sums[0]++ },
		"no sums":     func(digest *slimcppb.Digest) { digest.Sums = nil },
	} {
		t.Run(what, func(t *testing.T) {
			large(t, func(t *testing.T, w *world.World, _, b *simulator.Node) {
				w.Resign()
				w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
					if call.NodeID != b.ID() || call.Digest == nil {
						return nil
					}
					return func(answer *southbound.Answer) { spoil(answer.Digest) }
				})
				wantLists := countLists(t, w)
				w.Lead()
				bubble.Pass(11 * time.Second)
				wantLists(1, 1, 1)
			})
		})
	}
}

func TestAnOlderReplicaAnswersWithTheRoutes(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, _, _ *simulator.Node) {
		w.Resign()
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) { call.Digest = nil; return nil })
		wantLists := countLists(t, w)
		w.Lead()
		bubble.Pass(11 * time.Second)
		wantLists(0, 0, 2)
	})
}

func TestANodeWithoutLinksIsListedOnlyIfAWithdrawalIsUnverified(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, _, _ *simulator.Node) {
		node, wantLists := w.AddNode("a", "other"), countLists(t, w)
		node.Announce(world.Name("z"))
		w.Start(node)
		bubble.Pass(10 * time.Second)
		node.CloseStream()
		bubble.Pass(3 * time.Second)
		wantLists(0, 0, 0)
		node.Kill()
		node.Withdraw(world.Name("z"))
		w.Start(node)
		bubble.Pass(10 * time.Second)
		if _, announced := w.View().NameRecord(world.Key(world.Name("z"))); announced {
			t.Error("a name that ended with the node's process is still announced")
		}
	})
}

func TestSuspendedDetectionOfSilenceIsShown(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		held := func(cause string) bool {
			return scrape.Collect(t, w.Reconciler().Collectors()...).Series[fmt.Sprintf("slimcp_reconciler_silence_held{cause=%q}", cause)] == 1
		}
		var nodes []*simulator.Node
		for i := range 8 {
			nodes = append(nodes, w.Join("a", fmt.Sprint("n", i)))
		}
		if bubble.Pass(time.Second); !held("new_leader") || held("many_nodes") {
			t.Error("a new leader's hold is not shown as such")
		}
		for _, node := range nodes {
			node.Stall(true)
			defer node.Stall(false)
		}
		if bubble.Pass(130 * time.Second); held("new_leader") || !held("many_nodes") {
			t.Error("the hold for many nodes is not shown as such")
		}
	})
}

func TestANewLeaderSetsARefusedRouteAtOnce(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
		refuse(w, b.ID(), world.Name("new"), "datapath says no")
		a.Announce(world.Name("new"))
		bubble.Pass(10 * time.Second)
		w.Resign()
		w.Taps.Set(nil)
		w.Lead()
		if bubble.Pass(time.Second); len(world.Routes(b)) != 3 {
			t.Errorf("node b has the routes %v", world.Routes(b))
		}
	})
}

func TestANewLeaderSendsAtOnceWhatNeverArrived(t *testing.T) {
	for what, change := range map[string]func(*world.World, *simulator.Node) (routes int){
		"a name":               func(_ *world.World, a *simulator.Node) int { a.Announce(world.Name("new")); return 3 },
		"a withdrawal":         func(_ *world.World, a *simulator.Node) int { a.Withdraw(world.Name("x")); return 1 },
		"the routes of a link": func(w *world.World, _ *simulator.Node) int { w.Network.Break(w.Link("a", "b").ID); return 2 },
	} {
		t.Run(what, func(t *testing.T) {
			large(t, func(t *testing.T, w *world.World, a, b *simulator.Node) {
				w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
					if len(call.Command.GetRoutesToSet())+len(call.Command.GetRoutesToDelete()) == 0 {
						return nil
					}
					call.Command = nil
					return func(answer *southbound.Answer) { *answer = southbound.Answer{Err: southbound.ErrQueueFull} }
				})
				want := change(w, a)
				if bubble.Pass(5 * time.Second); len(world.Routes(b)) == want {
					t.Fatal("the change has arrived")
				}
				w.Resign()
				w.Taps.Set(nil)
				w.Lead()
				if bubble.Pass(time.Second); len(world.Routes(b)) != want {
					t.Errorf("node b has the routes %v, want %d", world.Routes(b), want)
				}
			})
		})
	}
}

// A full state repeats routes, so the leader has to know which the node holds.
func TestANewLeaderReadsTheRoutesBeforeAFullState(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, _, b *simulator.Node) {
		w.SetTopology(world.Segment("default", "a~b"))
		w.Join("secure", "n", func(o *simulator.NodeOptions) { o.TLSRequired = true })
		bubble.Pass(time.Minute)
		w.Resign()
		w.Taps.Record()
		w.Lead()
		bubble.Pass(500 * time.Millisecond)
		w.SetTopology(world.Segment("default", "a~b", "b~secure"))
		bubble.Pass(time.Second)
		for _, push := range w.Taps.Pushes(b.ID()) {
			if push.Command != nil {
				t.Errorf("sent before the routes were read: %v", push.Command)
			} else if !push.Connections {
				break
			}
		}
		if len(w.Network.Links()) != 2 {
			t.Errorf("the links are %v", w.Network.Links())
		}
	})
}

func TestUnconfirmedNamesWaitWhileTheListsOfOthersAreRead(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, a, _ *simulator.Node) {
		w.SetTopology(world.Segment("star", "a~*"))
		for i := range 20 { // more than are listed at once
			w.Join(fmt.Sprint("g", i), "n")
		}
		bubble.Pass(time.Minute)
		w.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
			return func(*southbound.Answer) { bubble.Pass(time.Second) }
		})
		a.Announce(world.Name("new"))
		bubble.Pass(500 * time.Millisecond)
		w.Resign()
		w.Lead()
	})
}

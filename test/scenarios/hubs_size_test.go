package scenarios_test

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func (f *hubFleet) announceMany(nodeID string, count int) {
	for i := range count {
		f.Network.Node(nodeID).Announce(world.Name(fmt.Sprint("many-", i)))
	}
	bubble.Pass(5 * time.Second) // The node drops some of a burst, and its list is read.
	f.Settle()
}

// crashAndReturn fails unless x keeps its link with b, and all its routes over that.
func (f *hubFleet) crashAndReturn() {
	f.t.Helper()
	healthy, _ := f.View().LinkBetween("x", "b")
	f.a.Kill()
	bubble.Pass(8 * time.Second)
	f.expectCarrier("b")
	f.Start(f.a)
	bubble.Pass(20 * time.Second)
	f.Settle()
	f.expectCarrier("a")
	if now, _ := f.View().LinkBetween("x", "b"); now.ID != healthy.ID {
		f.t.Error("the link with the healthy hub was replaced")
	}
	if removed := f.Network.Node("x/n").RoutesRemovedByDials(); removed > 0 {
		f.t.Errorf("the dial of the hub that returned has removed %d routes", removed)
	}
}

func TestWithdrawalsThatReachTheLeaderLateCostNoRoute(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.Network.Node("x/n").WithdrawLate(simulator.Lateness{OnTheWay: 3 * time.Second})
		f.crashAndReturn()
	})
}

func TestANodeThatFirstTellsItsPeerKeepsItsHealthyLink(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.setDrained(f.addPod("second"), true) // Both links stay with x/n.
		f.announceMany("y/n", 600)
		f.Network.Node("x/n").WithdrawLate(simulator.Lateness{EachName: 4 * time.Millisecond})
		f.crashAndReturn()
	})
}

func TestANodeThatForgetsItsRoutesSlowlyKeepsItsHealthyLink(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.announceMany("y/n", 500)
		f.Network.Node("x/n").WithdrawLate(simulator.Lateness{EachReport: 5 * time.Millisecond})
		f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if !call.ListRoutes {
				return nil
			}
			return func(*southbound.Answer) { bubble.Pass(600 * time.Millisecond) } // After so slow a list, commands get a turn.
		})
		f.crashAndReturn()
	})
}

// A hub with thousands of names takes longer for its routes than the turn that it has before the sites.
func TestAKilledHubGetsItsRoutesBeforeTheMessages(t *testing.T) {
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.a.Kill()
		bubble.Pass(8 * time.Second)
		f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != "a/n" {
				return nil
			}
			return func(*southbound.Answer) { bubble.Pass(2 * time.Second) }
		})
		f.losesNothing(func() { f.Start(f.a) })
		f.Taps.Set(nil)
		f.awaitStatus()
		f.expectCarrier("a")
	})
}

// Late withdrawals make the leader doubt that the node can delete its routes over the spare. It must not leave
// a name without a route while it finds that out for all the others. The node has no sidecar, so it gets increments.
func TestMaybeUndeletableRouteOfANodeWithPeersMovesInOneGo(t *testing.T) {
	suite.Long(t)
	const roundTrip = 50 * time.Millisecond
	withHubsAnd(t, world.Options{}, func(*simulator.NodeOptions) {}, func(t *testing.T, f *hubFleet) {
		f.setDrained(f.add("x", "second", world.WithSidecar, world.NoExternal), true) // Both links stay with x/n.
		f.announceMany("y/n", 800)
		f.Network.Node("x/n").WithdrawLate(simulator.Lateness{OnTheWay: 6 * time.Second})
		f.a.Kill()
		bubble.Pass(8 * time.Second)
		f.Settle()
		f.Taps.Record()
		f.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
			return func(*southbound.Answer) { bubble.Pass(roundTrip) }
		})
		f.Start(f.a)
		bubble.Pass(20 * time.Second)
		f.expectCarrier("a")
		if moved, gap := longestGap(f.Taps.Pushes("x/n")); moved < 800 || gap > 5*roundTrip {
			t.Errorf("%d routes have moved, and one was missing for %v", moved, gap)
		}
		// A real node waits for its peer after each deletion, so further ones prolong the gap.
		if commands := mostDeletionsInAGap(f.Taps.Pushes("x/n")); commands != 1 {
			t.Errorf("a route was missing during %d commands that delete, want 1", commands)
		}
	})
}

// mostDeletionsInAGap returns the most commands that delete routes from a name's deletion until it is set again.
func mostDeletionsInAGap(pushes []world.Push) (most int) {
	deletions, deletedBy := 0, map[string]int{}
	for _, push := range pushes {
		if len(push.Command.GetRoutesToDelete()) > 0 {
			deletions++
		}
		for _, route := range push.Command.GetRoutesToDelete() {
			deletedBy[world.Key(route.GetName()).String()] = deletions
		}
		for _, route := range push.Command.GetRoutesToSet() {
			if first, deleted := deletedBy[world.Key(route.GetName()).String()]; deleted {
				most = max(most, deletions-first+1)
			}
		}
	}
	return most
}

// longestGap counts the names that were deleted and then set, and returns the longest time in between.
func longestGap(pushes []world.Push) (moved int, longest time.Duration) {
	deletedAt := map[string]time.Time{}
	for _, push := range pushes {
		for _, route := range push.Command.GetRoutesToDelete() {
			deletedAt[world.Key(route.GetName()).String()] = push.At
		}
		for _, route := range push.Command.GetRoutesToSet() {
			if at, deleted := deletedAt[world.Key(route.GetName()).String()]; deleted {
				moved, longest = moved+1, max(longest, push.At.Sub(at))
			}
		}
	}
	return moved, longest
}

// limitMemory gives the leader the smallest budget.
func (f *hubFleet) limitMemory() {
	limit := &slimcppb.NameLimit{Capacity: 100_000, Allowed: 100_000, MemoryBytes: 32 << 20}
	f.Apply(&slimcppb.Command{Term: f.View().LeaderTerm(), Payload: &slimcppb.Command_NameLimit{NameLimit: limit}})
}

// The lists of two slow nodes leave room for one full state at a time, but not for a third list. So x finds no
// room for its dial at first, unless it is the first site to dial.
func TestADialDoesNotWaitForAListThatWaitsForQuota(t *testing.T) {
	suite.Long(t)
	for _, isFirst := range []bool{true, false} {
		withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
			f.announceMany("a/n", 900)
			f.limitMemory()
			f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
				var delay time.Duration
				switch {
				case call.ListRoutes && !call.Brief:
					delay = 30 * time.Second
				case call.Command.GetReconcile():
					delay = time.Second
				case len(call.Command.GetConnectionsToCreate()) > 0 && (call.NodeID == "x/n") != isFirst:
					delay = 500 * time.Millisecond
				}
				return func(*southbound.Answer) { <-time.After(delay) }
			})
			for _, id := range []string{"y/n", "a/n", "x/n"} {
				go func() { _, _ = f.Reconciler().ListRoutes(t.Context(), id) }()
				bubble.Pass(1500 * time.Millisecond) // The second list is under way before x asks.
			}
			f.b.Kill()
			bubble.Pass(time.Second)
			f.Start(f.b)
			bubble.Pass(15 * time.Second) // The slow lists last longer.
			if link := f.Link("x", "b"); link.Status != fsm.LinkApplied {
				t.Errorf("x dials first: %v; its link is %v", isFirst, link.Status)
			}
			bubble.Pass(time.Minute)
			f.Settle()
		})
	}
}

// The budget has room for one list of all names. But the sites do not see those, and list only their own.
func TestSitesThatSeeFewNamesAreListedTogether(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.SetTopology(world.Segment("hubs", "a~b", "a~x", "a~y", "a~z", "b~x", "b~y", "b~z"))
		f.add("apart", "n", world.WithSidecar)
		f.announceMany("apart/n", 2000)
		f.limitMemory()
		asked := map[string]time.Time{}
		var mu sync.Mutex
		f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			mu.Lock()
			defer mu.Unlock()
			if _, again := asked[call.NodeID]; again || !call.ListRoutes || !slices.Contains(siteIDs, call.NodeID) {
				return nil
			}
			asked[call.NodeID] = time.Now()
			return func(*southbound.Answer) { bubble.Pass(time.Second) }
		})
		f.a.Kill()
		bubble.Pass(20 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		times := slices.SortedFunc(maps.Values(asked), time.Time.Compare)
		if len(times) != len(siteIDs) || times[len(times)-1].Sub(times[0]) >= time.Second {
			t.Errorf("the sites were asked for their routes at %v", asked)
		}
	})
}

// Each full state takes more than half of the smallest budget. The first one is answered only after a long time.
func TestFullStatesQueueAndOvertakeASlowSite(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.announceMany("a/n", 2700)
		f.limitMemory()
		var sent, open atomic.Int32
		f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			switch {
			case !call.Command.GetReconcile() || len(call.Command.GetRoutesToSet()) < 2700:
				return nil
			case sent.Add(1) == 1:
				return func(*southbound.Answer) { bubble.Pass(30 * time.Second) }
			case open.Add(1) > 1:
				t.Error("two large full states are under way beside the slow one")
			}
			return func(*southbound.Answer) {
				bubble.Pass(500 * time.Millisecond)
				open.Add(-1)
			}
		})
		f.b.Kill()
		bubble.Pass(time.Second)
		f.Start(f.b)
		if bubble.Pass(5 * time.Second); sent.Load() != 3 {
			t.Errorf("%d of 3 sites have got their full state", sent.Load())
		}
		bubble.Pass(30 * time.Second)
		f.Settle()
	})
}

package scenarios_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about pinned routes at a site of several nodes (protocol N14).

// withAgentAtPods gives x a second pod, with an agent that has the room's name. x/n has both links.
func withAgentAtPods(t *testing.T, test func(*testing.T, *hubFleet)) {
	t.Helper()
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.addPod("second").Announce(world.NewChannel("room", "agent")[0])
		f.Settle()
		f.expectGateways("x/n", "x/n")
		test(t, f)
	})
}

// expectNoTrace fails the test if one of the nodes has a route of a channel, over a link or to a peer.
func (s *sites) expectNoTrace(channel world.Channel, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		for _, entry := range s.Network.Node(id).Table() {
			if name := world.Key(entry.Name); name == world.Key(channel[0]) || name == world.Key(channel[1]) {
				s.t.Errorf("%s keeps a route of %s: %v", id, name, entry.Connections)
			}
		}
	}
}

// closeRoom lets the members leave, and expects that nothing stays of the room and that the links do.
func (f *hubFleet) closeRoom(members ...string) {
	f.t.Helper()
	before := f.Network.Links()
	f.each(room.Leave, members...)
	bubble.Pass(15 * time.Second)
	f.expectNoTrace(room, "x/n", "x/second", "y/n", "a/n", "b/n")
	if replaced := f.replaced(before); replaced > 0 {
		f.t.Errorf("%d links are replaced", replaced)
	}
}

// redial has the sites dial the spare hub again, with a full state.
func (f *hubFleet) redial() {
	f.t.Helper()
	f.Taps.Record()
	f.Network.Break(f.Link("x", "b").ID)
	bubble.Pass(time.Second)
	if f.Settle(); f.fullStates(f.Link("x", "b").SourceNode) == 0 {
		f.t.Fatal("the dial was no full state")
	}
}

// withoutRecalls leaves the leader as ignorant of pins as it is at a node without a sidecar.
func (f *hubFleet) withoutRecalls() {
	f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		call.Recall = nil
		return func(*southbound.Answer) { bubble.Pass(roundTrip) }
	})
}

// refusePins keeps each command with a pin from its node, so that the present leader sets plain routes.
// Nodes keep such routes of old versions through any upgrade.
func refusePins(w *world.World) {
	isPinned := func(route *controllerpb.Route) bool { return fsm.IsPinnedName(route.GetName()) }
	w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		if !slices.ContainsFunc(call.Command.GetRoutesToSet(), isPinned) {
			return nil
		}
		refusals := &controllerpb.ConfigurationCommandAck{}
		for _, route := range slices.Concat(call.Command.GetRoutesToSet(), call.Command.GetRoutesToDelete()) {
			refusals.RoutesStatus = append(refusals.RoutesStatus, &controllerpb.RouteAck{Route: route, ErrorMsg: "no pins"})
		}
		call.Command = &controllerpb.ConfigurationCommand{}
		return func(answer *southbound.Answer) { answer.Ack, answer.AllRoutesDone = refusals, false }
	})
}

// longestGaps samples each millisecond for some time, and returns for each name how long its messages from a node
// were lost at a stretch.
func (s *sites) longestGaps(period time.Duration, from, to string, names ...*dataplanepb.Name) []time.Duration {
	longest, present := make([]time.Duration, len(names)), make([]time.Duration, len(names))
	for began := time.Now(); time.Since(began) < period; bubble.Pass(time.Millisecond) {
		synctest.Wait()
		for i, name := range names {
			if present[i] += time.Millisecond; arrivals(s.t, s.World, from, name, to) > 0 {
				present[i] = 0
			}
			longest[i] = max(longest[i], present[i])
		}
	}
	return longest
}

func TestChannelLeavesNoRouteAtPods(t *testing.T) {
	members := []string{"y/n", "x/second", "x/n"}
	for name, open := range map[string]func(*hubFleet){
		"a member joins at the gateway":   func(f *hubFleet) { f.each(room.Join, members...) },
		"the moderator is at the gateway": func(f *hubFleet) { f.each(room.Join, "x/n", "x/second", "y/n") },
		"another replica leads":           func(f *hubFleet) { f.each(room.Join, members...); f.elect() },
		"the member joins under a new leader": func(f *hubFleet) {
			f.each(room.Join, "y/n", "x/second")
			f.elect()
			f.each(room.Join, "x/n")
		},
		"it joins again under a new leader": func(f *hubFleet) {
			f.each(room.Join, "y/n", "x/second")
			f.visit("x/n")
			f.elect()
			f.each(room.Join, "x/n")
		},
		"a new leader moves the routes": func(f *hubFleet) {
			f.each(room.Join, members...)
			f.elect()
			f.drainWithin(f.a, time.Minute)
		},
		"a third pod has lost power": func(f *hubFleet) {
			third := f.addPod("third")
			f.Settle()
			f.each(room.Join, "y/n", "x/second")
			f.PowerOff(third)
			bubble.Pass(30 * time.Second)
			f.each(room.Join, "x/n")
			bubble.Pass(15 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
				open(f)
				if bubble.Pass(3 * time.Second); arrivals(t, f.World, "x/second", room[0], "y/n") != 1 {
					t.Error("the member in y does not hear the one at the second pod")
				}
				f.closeRoom("x/n", "x/second", "y/n")
			})
		})
	}
}

// The move of a name at such a node lasts for one answer of its peer, and so does a pin.
func TestPinAtPodsInterruptsOnlyItsOwnName(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		gateway, other := f.Network.Node("x/n"), world.NewChannel("other", "host")
		f.each(other.Join, "y/n", "x/second")
		f.each(room.Join, "y/n", "x/second")
		gateway.WithdrawLate(busyPeer)
		room.Join(gateway)
		gaps := f.longestGaps(time.Second, "x/second", "y/n", room[0], room[1], other[0], world.Name("y/n"))
		if want := []time.Duration{busyPeer.EachName, busyPeer.EachName, 0, 0}; !slices.Equal(gaps, want) {
			t.Errorf("the gaps of the room's ids and of two other names are %v, want %v", gaps, want)
		}
	})
}

func TestNewRouteAtPodsIsPinnedAtOnce(t *testing.T) {
	for _, isAnswerLost := range []bool{false, true} {
		withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
			var lost atomic.Bool
			f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
				sets := call.Command.GetRoutesToSet()
				if !isAnswerLost || call.NodeID != "x/n" || len(sets) == 0 || !fsm.IsPinnedName(sets[0].GetName()) || lost.Swap(true) {
					return nil
				}
				return func(answer *southbound.Answer) { *answer = southbound.Answer{Err: southbound.ErrTimeout} }
			})
			f.Taps.Record()
			f.each(room.Join, "x/n", "y/n")
			bubble.Pass(10 * time.Second)
			for _, command := range f.Taps.Commands("x/n") {
				if len(withoutTemporaries(command.GetRoutesToDelete())) > 0 {
					t.Errorf("answer lost: %t; the gateway is told %v", isAnswerLost, command)
				}
			}
			if pins, _ := f.pinsSent("x/n"); pins != len(room) || lost.Load() != isAnswerLost {
				t.Errorf("the gateway has got %d pins; an answer was lost: %t", pins, lost.Load())
			}
			f.closeRoom("x/n", "y/n")
		})
	}
}

// Its peers would keep their routes when its link ends.
func TestGatewayWithoutAMemberGetsNoPins(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		f.Taps.Record()
		f.each(room.Join, "y/n", "x/second", "z/n")
		f.elect()
		f.redial()
		if increments, fullStates := f.pinsSent("x/n"); increments+fullStates > 0 {
			t.Errorf("the gateway has got %d pins", increments+fullStates)
		}
		f.closeRoom("y/n", "x/second", "z/n")
	})
}

func TestDialOfANewLeaderRemovesNoPinAtPods(t *testing.T) {
	addPod := func(f *hubFleet) { f.addPod("second") }
	join := func(f *hubFleet) { f.each(room.Join, "x/n") }
	leave := func(f *hubFleet) { f.each(room.Leave, "x/n") }
	losePod := func(f *hubFleet) { f.PowerOff(f.Network.Node("x/second")); bubble.Pass(time.Minute) }
	for name, steps := range map[string][]func(*hubFleet){
		"the member stays":        {addPod, join},
		"the member has left":     {addPod, join, leave},
		"the node has got a peer": {join, leave, addPod},
		"it has lost its peer":    {addPod, join, losePod},
	} {
		t.Run(name, func(t *testing.T) {
			withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
				f.each(room.Join, "y/n", "z/n")
				for _, step := range steps {
					step(f)
					bubble.Pass(3 * time.Second)
				}
				f.withoutRecalls()
				f.elect()
				f.redial()
				if removed := f.Network.Node("x/n").RoutesRemovedByDials(); removed > 0 {
					t.Errorf("the dial has removed %d routes", removed)
				}
				if arrivals(t, f.World, "x/n", room[0], "y/n") != 1 {
					t.Error("the gateway has lost its route")
				}
				f.closeRoom("x/n", "y/n", "z/n")
			})
		})
	}
}

func TestFullSyncOfANewLeaderPinsTheMovedRoutes(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		f.announceMany("y/n", 30)
		f.each(room.Join, "y/n", "x/second", "x/n")
		f.elect()
		f.Taps.Record()
		f.drainWithin(f.a, time.Minute)
		if bubble.Pass(3 * time.Second); f.fullStates("x/n") == 0 {
			t.Fatal("the routes have moved without a full state")
		}
		f.closeRoom("x/n", "x/second", "y/n")
	})
}

func TestManyChannelsArePinnedAtPods(t *testing.T) {
	withAgentAtPods(t, func(_ *testing.T, f *hubFleet) {
		var channels []world.Channel
		for i := range 20 {
			channels = append(channels, world.NewChannel("room", fmt.Sprint("host-", i)))
		}
		inAll := func(do func(world.Channel, *simulator.Node)) func(*simulator.Node) {
			return func(node *simulator.Node) {
				for _, channel := range channels {
					do(channel, node)
				}
				bubble.Pass(2 * time.Second)
			}
		}
		f.each(inAll(world.Channel.Join), "y/n", "x/n")
		f.each(inAll(world.Channel.Leave), "x/n", "y/n")
		for _, channel := range channels {
			f.expectNoTrace(channel, "x/n", "x/second")
		}
	})
}

func TestPinAtPodsIsNotRepeatedWhenASidecarMoves(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		gateway := f.Network.Node("x/n")
		f.each(room.Join, "y/n", "x/second", "x/n")
		f.Settle()
		gateway.WithdrawLate(busyPeer)
		for name, move := range map[string]func(){"its stream ends": func() { f.CloseStream(gateway) }, "its replica restarts": f.Restart} {
			move()
			if gaps := f.longestGaps(3*time.Second, "x/second", "y/n", room[0]); gaps[0] > 0 {
				t.Errorf("when %s, the channel is interrupted for %v", name, gaps[0])
			}
		}
		f.closeRoom("x/n", "x/second", "y/n")
	})
}

func TestMemberWhoseLeavingIsNotInTheLogYetIsNoFaultOfTheNode(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		other := world.NewChannel("other", "host")
		f.each(other.Join, "x/n")
		session, _ := f.Record("x/n").CommandSession()
		f.Replica().Refuse(func(command *slimcppb.Command) error {
			if proto.Equal(command.GetAnnounce().GetSession(), session.Name.Proto()) {
				return cluster.ErrOverloaded
			}
			return nil
		})
		f.each(other.Leave, "x/n")
		f.each(other.Join, "y/n") // The gateway gets a pinned route, and lists the name by that text.
		bubble.Pass(10 * time.Second)
		f.Replica().Refuse(nil)
		f.each(other.Leave, "y/n")
		bubble.Pass(15 * time.Second)
		f.expectNoTrace(other, "x/n")

		f.each(room.Join, "y/n", "x/second", "x/n") // The node goes on getting pins.
		f.closeRoom("x/n", "x/second", "y/n")
	})
}

// The node may still be connected to that pod, and so must not have both texts of a route at once.
func TestPinBesideADepartedPodIsThatOfANodeWithPeers(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		f.each(room.Join, "y/n")
		f.PowerOff(f.Network.Node("x/second"))
		f.Eventually("the pod has departed", 10*time.Minute, func() error {
			if group, _ := f.View().Group("x"); group.Present > 1 {
				return fmt.Errorf("%d pods are present", group.Present)
			}
			return nil
		})
		f.Taps.Record()
		f.each(room.Join, "x/n")
		bubble.Pass(10 * time.Second)
		for _, command := range f.Taps.Commands("x/n") {
			if len(command.GetRoutesToSet()) > 0 && len(command.GetRoutesToDelete()) > 0 {
				t.Errorf("the gateway sets a route before it deletes one: %v", command)
			}
		}
		if increments, fullStates := f.pinsSent("x/n"); increments+fullStates < len(room) {
			t.Errorf("the gateway has got %d pins", increments+fullStates)
		}
	})
}

func TestRouteThatComesWithThePinOfAnotherAtPodsIsPinnedToo(t *testing.T) {
	withAgentAndChannel(t, func(_ *testing.T, s *sites) {
		s.add("b", "sibling")
		s.Settle()
		s.each(room.Join, "a/n")
		before := s.Network.Links()
		s.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
			return func(*southbound.Answer) { bubble.Pass(2 * time.Second) }
		})
		s.Network.Node("a/n").Announce(world.Name("keeps the gateway busy"))
		bubble.Pass(100 * time.Millisecond)
		s.each(room.Join, "b/n", "c/n") // The gateway's next step has both changes.
		s.Taps.Set(nil)
		bubble.Pass(5 * time.Second)
		s.each(room.Leave, "b/n", "c/n", "a/n")
		bubble.Pass(15 * time.Second)
		s.expectNoTrace(room, "b/n", "b/sibling")
		if replaced := s.replaced(before); replaced > 0 {
			s.t.Errorf("%d links are replaced", replaced)
		}
	})
}

// The routes are older than pins at nodes with peers, and the sidecar is too old to say so. Their likely text is wrong.
func TestRouteThatIsDeletedAheadOfADialReturnsPinned(t *testing.T) {
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.addPod("second")
		refusePins(f.World)
		f.each(room.Join, "y/n", "x/n")
		f.Settle()
		f.withoutRecalls()
		f.elect()
		f.redial()
		var pinned []bool
		for _, command := range f.Taps.Commands("x/n") {
			for _, route := range withoutTemporaries(command.GetRoutesToSet()) {
				if !command.GetReconcile() {
					pinned = append(pinned, fsm.IsPinnedName(route.GetName()))
				}
			}
		}
		if want := []bool{true, true}; !slices.Equal(pinned, want) {
			t.Errorf("the routes that are set again are pinned: %v, want %v", pinned, want)
		}
		f.closeRoom("x/n", "y/n")
	})
}

func TestFullStateOfAStepKeepsTheFoundPinsOfOtherNames(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		third := f.addPod("third")
		f.each(room.Join, "y/n", "x/second", "x/n")
		f.Settle()
		f.elect()
		f.Settle()
		f.Taps.Record()
		f.PowerOff(third) // Beside a dead peer, a step is a full state.
		bubble.Pass(30 * time.Second)
		f.announceMany("y/n", 5)
		if _, repeated := f.pinsSent("x/n"); repeated < len(room) {
			t.Errorf("%d full states have repeated %d pins", f.fullStates("x/n"), repeated)
		}
		f.closeRoom("x/n", "x/second", "y/n")
	})
}

// The member has left, so a new leader would not pin the routes. Only the sidecar knows that they are pinned.
func TestNewLeaderInterruptsNoPinnedRouteAtANodeThatHasGotAPeer(t *testing.T) {
	for name, sendFullState := range map[string]func(*hubFleet){
		"a dial": (*hubFleet).redial,
		"a step beside a dead peer": func(f *hubFleet) {
			f.PowerOff(f.Network.Node("x/second"))
			bubble.Pass(30 * time.Second)
			f.announceMany("y/n", 5)
		},
	} {
		for start, longList := range map[string]int{"from lists": 0, "from the ledger": 1} {
			t.Run(name+"/"+start, func(t *testing.T) {
				withHubs(t, world.Options{Reconciler: reconciler.Options{LongList: longList}}, func(t *testing.T, f *hubFleet) {
					f.each(room.Join, "y/n", "z/n")
					f.visit("x/n")
					f.addPod("second")
					f.Settle()
					f.elect()
					f.Settle()
					f.Taps.Record()
					sendFullState(f)
					if _, repeated := f.pinsSent("x/n"); repeated == 0 || repeated != len(room)*f.fullStates("x/n") {
						t.Errorf("%d full states have repeated %d pins", f.fullStates("x/n"), repeated)
					}
					f.each(room.Leave, "y/n", "z/n")
					bubble.Pass(30 * time.Second)
					f.expectNoTrace(room, "x/n")
				})
			})
		}
	}
}

// The end of a link makes a node forget only the routes with the listed text. It takes a pinned one for set over the
// next connection with that number, and passes over it in each full state.
func TestPinnedRouteReturnsBesideADeadPeerAfterItsLinkHasEnded(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		f.each(room.Join, "y/n", "x/n")
		f.Settle()
		f.PowerOff(f.Network.Node("x/second"))
		bubble.Pass(30 * time.Second)
		f.Taps.Record()
		f.Network.Break(f.Link("x", "a").ID)
		bubble.Pass(2 * time.Minute)
		if arrivals(t, f.World, "x/n", room[0], "y/n") != 1 {
			t.Errorf("the gateway lacks the channel's route after %d full states", f.fullStates("x/n"))
		}
	})
}

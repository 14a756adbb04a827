package scenarios_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about what a node tells a sibling that connects later: one text for each
// service, and one subscription for each name (protocol E19, E20).

// leaveDuringNextCommand lets the applications of some names leave x/n while its next command with routes
// waits for the peers' first answer. The leader has then built the rest for applications that are gone.
func (f *hubFleet) leaveDuringNextCommand(names ...*dataplanepb.Name) {
	f.Network.Node("x/n").WithdrawLate(busyPeer)
	hasRoutes := func(c *controllerpb.ConfigurationCommand) bool {
		return len(c.GetRoutesToSet())+len(c.GetRoutesToDelete()) > 0
	}
	f.atNextCommand(hasRoutes, func() { time.AfterFunc(busyPeer.EachName/2, func() { f.leave(names) }) })
}

// leaveAtNextPin lets them leave just before the next command arrives that sets a pinned or a temporary route.
func (f *hubFleet) leaveAtNextPin(names ...*dataplanepb.Name) {
	isOfPin := func(route *controllerpb.Route) bool { return fsm.IsPinnedName(route.GetName()) || isTemporary(route) }
	setsPin := func(c *controllerpb.ConfigurationCommand) bool {
		return slices.ContainsFunc(c.GetRoutesToSet(), isOfPin)
	}
	f.atNextCommand(setsPin, func() { f.leave(names) })
}

func (f *hubFleet) leave(names []*dataplanepb.Name) {
	for _, name := range names {
		f.Network.Node("x/n").Withdraw(name)
	}
}

func (f *hubFleet) atNextCommand(counts func(*controllerpb.ConfigurationCommand) bool, do func()) {
	var once sync.Once
	f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		if call.NodeID == "x/n" && counts(call.Command) {
			once.Do(do)
		}
		return nil
	})
}

func isTemporary(route *controllerpb.Route) bool {
	return world.Key(route.GetName()).ID == fsm.TemporaryID
}

func withoutTemporaries(routes []*controllerpb.Route) []*controllerpb.Route {
	return slices.DeleteFunc(slices.Clone(routes), isTemporary)
}

// expectPlainTexts fails the test if a node lists a name with the pin's suffix, or keeps a temporary route.
func (f *hubFleet) expectPlainTexts(ids ...string) {
	f.t.Helper()
	for _, id := range ids {
		for _, entry := range f.Network.Node(id).Table() {
			if fsm.IsPinnedName(entry.Name) || world.Key(entry.Name).ID == fsm.TemporaryID {
				f.t.Errorf("%s lists %v", id, entry.Name)
			}
		}
	}
}

// restartSecondPod ends x/second in good order, and starts it again without applications.
func (f *hubFleet) restartSecondPod() {
	second := f.Network.Node("x/second")
	f.EndPod(second)
	bubble.Pass(time.Second)
	f.Start(second)
	bubble.Pass(30 * time.Second)
}

func TestPinIsNeverTheFirstTextAtANodeWithPeers(t *testing.T) {
	agent := world.Name("moves")
	announceAt := func(f *hubFleet, ids ...string) {
		for _, id := range ids {
			f.Network.Node(id).Announce(agent)
		}
	}
	for name, race := range map[string]func(*hubFleet){
		"a new route": func(f *hubFleet) {
			announceAt(f, "x/n")
			f.Settle()
			f.leaveAtNextPin(agent)
			announceAt(f, "y/n")
		},
		"an installed route": func(f *hubFleet) {
			announceAt(f, "y/n")
			f.Settle()
			f.leaveDuringNextCommand(agent)
			announceAt(f, "x/n")
		},
		"a full sync": func(f *hubFleet) {
			for i := range 10 { // So many new routes go out as one full state.
				f.each(world.NewChannel(fmt.Sprint("room-", i), "host").Join, "x/n", "y/n")
			}
			announceAt(f, "x/n", "y/n")
			f.Settle()
			f.Taps.Record()
			f.leaveAtNextPin(agent)
			if f.drainWithin(f.a, time.Minute); f.fullStates("x/n") == 0 {
				f.t.Fatal("the routes have moved without a full state")
			}
		},
		"a full state beside a dead peer": func(f *hubFleet) {
			third := f.addPod("third")
			announceAt(f, "x/n")
			f.Settle()
			f.PowerOff(third)
			bubble.Pass(30 * time.Second)
			f.Taps.Record()
			f.leaveAtNextPin(agent)
			f.Resign()
			announceAt(f, "y/n")
			f.Network.Node("y/n").Announce(world.Name("comes with it"))
			f.Lead()
			if bubble.Pass(time.Minute); f.fullStates("x/n") == 0 {
				f.t.Fatal("the routes were set without a full state")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
				race(f)
				bubble.Pass(30 * time.Second)
				f.expectPlainTexts("x/n", "x/second")
				if f.restartSecondPod(); arrivals(t, f.World, "x/second", agent, "y/n") != 1 {
					t.Error("the restarted pod does not reach the agent")
				}
			})
		})
	}
}

// Each id of a channel keeps the plain text while the other is deleted and set again.
func TestInstalledRoutesOfAChannelNeedNoTemporaryRoute(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		channel := world.NewChannel("other", "host")
		f.each(channel.Join, "y/n")
		f.Taps.Record()
		f.leaveDuringNextCommand(channel[:]...)
		f.each(channel.Join, "x/n")
		bubble.Pass(10 * time.Second)
		f.expectPlainTexts("x/n", "x/second")
		for _, command := range f.Taps.Commands("x/n") {
			if slices.ContainsFunc(command.GetRoutesToSet(), isTemporary) {
				t.Errorf("the gateway is told %v", command)
			}
		}
	})
}

func TestTemporaryRouteThatStaysIsFoundAndDeleted(t *testing.T) {
	withAgentAtPods(t, func(_ *testing.T, f *hubFleet) {
		f.each(room.Join, "x/n", "y/n") // The session's first pin is checked by a list anyway.
		bubble.Pass(10 * time.Second)
		var once sync.Once
		f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if deletes := call.Command.GetRoutesToDelete(); len(deletes) == 1 && isTemporary(deletes[0]) {
				once.Do(func() { deletes[0].Name = world.Name("another") })
			}
			return nil
		})
		f.each(world.NewChannel("other", "host").Join, "x/n", "y/n")
		bubble.Pass(10 * time.Second)
		f.expectPlainTexts("x/n", "x/second")
	})
}

// setPinnedFirst does what 0.8.0 did to an agent that had just moved away from x/n.
func (f *hubFleet) setPinnedFirst(agent *dataplanepb.Name) {
	route := push.Route(world.Key(agent), f.Link("x", "a").ID)
	route.Name.StrName.StrComponent_2 += fsm.PinSuffix
	f.Push("x/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{route}})
}

func TestNodeThatListsAPinnedTextGetsAFindingUntilItRestarts(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		agent := world.Name("moves")
		f.Resign()
		f.setPinnedFirst(agent)
		f.Network.Node("y/n").Announce(agent)
		f.Lead()
		bubble.Pass(time.Minute)
		expect := func(when string, want bool) {
			t.Helper()
			if got := f.Record("x/n").ListsPinnedText(); got != want || f.Record("x/second").SiblingFaults != nil {
				t.Errorf("%s, the gateway has the finding: %t, and its sibling has %v", when, got, f.Record("x/second").SiblingFaults)
			}
		}
		expect("at first", true)
		f.restartSecondPod()
		f.elect()
		bubble.Pass(time.Minute)
		expect("after a restart of the sibling and an election", true)

		gateway := f.Network.Node("x/n")
		f.EndPod(gateway)
		f.Start(gateway)
		bubble.Pass(time.Minute)
		expect("after its own restart", false)
		if arrivals(t, f.World, "x/second", agent, "y/n") != 1 {
			t.Error("the sibling does not reach the agent")
		}
	})
}

func TestSiblingThatConnectedLaterKeepsAChannelWhoseMemberLeavesTheGateway(t *testing.T) {
	for name, meanwhile := range map[string]func(*hubFleet){"one leader": func(*hubFleet) {}, "a new leader": (*hubFleet).elect} {
		t.Run(name, func(t *testing.T) {
			withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
				var channels []world.Channel
				for text := range strings.FieldsSeq("a b c d e f") {
					channels = append(channels, world.NewChannel("room-"+text, "host"))
				}
				inAll := func(do func(world.Channel, *simulator.Node), ids ...string) {
					for _, channel := range channels {
						f.each(func(node *simulator.Node) { do(channel, node) }, ids...)
					}
					bubble.Pass(3 * time.Second)
				}
				inAll(world.Channel.Join, "y/n", "x/n")
				f.Network.PreferApplicationIDs()
				f.restartSecondPod()
				inAll(world.Channel.Join, "x/second")
				meanwhile(f)
				inAll(world.Channel.Leave, "x/n")
				for _, channel := range channels {
					if arrivals(t, f.World, "x/second", channel[0], "y/n") != 1 || arrivals(t, f.World, "x/second", channel[1], "y/n") != 1 {
						t.Errorf("the member at the second pod is cut off from %v", world.Key(channel[0]))
					}
				}
				inAll(world.Channel.Leave, "x/second", "y/n")
				bubble.Pass(15 * time.Second)
				for _, channel := range channels {
					f.expectNoTrace(channel, "x/n", "x/second")
				}
			})
		})
	}
}

func TestMemberThatLeavesTheGatewayInterruptsNobodyIfTheSiblingsWereThereFirst(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		f.each(room.Join, "y/n", "x/second", "x/n")
		bubble.Pass(5 * time.Second)
		f.Taps.Record()
		f.each(room.Leave, "x/n")
		if bubble.Pass(5 * time.Second); len(f.Taps.Commands("x/n")) > 0 {
			t.Errorf("the gateway is told %v", f.Taps.Commands("x/n"))
		}
	})
}

// The state then has no announcement that is as old as the gateway's route.
func TestSiblingThatConnectedLaterKeepsAChannelWhoseOlderMembersHaveAllLeft(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		channel := world.NewChannel("other", "host")
		f.each(channel.Join, "y/n", "x/n")
		f.Network.PreferApplicationIDs()
		f.restartSecondPod()
		f.each(channel.Join, "x/second", "a/n")
		f.each(channel.Leave, "y/n", "x/n")
		bubble.Pass(5 * time.Second)
		if arrivals(t, f.World, "x/second", channel[0], "a/n") != 1 {
			t.Error("the member at the second pod is cut off")
		}
	})
}

func TestPostponedPinsAreMadeUpFor(t *testing.T) {
	for name, end := range map[string]func(*hubFleet){
		"the peer returns": func(f *hubFleet) { f.Start(f.Network.Node("x/second")); bubble.Pass(time.Minute) },
		"the peer stays away": func(f *hubFleet) {
			bubble.Pass(15 * time.Minute)
			f.Network.Node("a/n").Announce(world.Name("advances the clock of the state"))
			bubble.Pass(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
				channel := world.NewChannel("other", "host")
				f.each(channel.Join, "y/n", "x/n")
				f.PowerOff(f.Network.Node("x/second"))
				bubble.Pass(30 * time.Second)
				f.Network.Break(f.Link("x", "a").ID)
				bubble.Pass(2 * time.Minute)
				end(f)
				before := f.Network.Links()
				f.each(channel.Leave, "x/n", "y/n")
				bubble.Pass(15 * time.Second)
				f.expectNoTrace(channel, "x/n")
				if replaced := f.replaced(before); replaced > 0 {
					t.Errorf("%d links are replaced", replaced)
				}
			})
		})
	}
}

func TestRestartOfASiblingInterruptsNoChannelWhoseMemberStaysAtTheGateway(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		channel := world.NewChannel("other", "host")
		f.each(channel.Join, "y/n", "x/n")
		f.restartSecondPod()
		f.Taps.Record()
		f.each(channel.Join, "x/second")
		if bubble.Pass(5 * time.Second); len(f.Taps.Commands("x/n")) > 0 {
			t.Errorf("the gateway gets %d commands", len(f.Taps.Commands("x/n")))
		}
	})
}

// A full state deletes the plain routes of both ids before it sets a pinned one.
func TestChannelThatOneFullStatePinsGetsATemporaryRoute(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		channel, third := world.NewChannel("other", "host"), f.addPod("third")
		f.each(channel.Join, "y/n")
		f.Settle()
		f.PowerOff(third)
		bubble.Pass(30 * time.Second)
		f.Taps.Record()
		f.Resign()
		f.each(channel.Join, "x/n")
		f.Lead()
		if bubble.Pass(time.Minute); f.fullStates("x/n") == 0 {
			t.Fatal("the routes were pinned without a full state")
		}
		setsTemporary := func(c *controllerpb.ConfigurationCommand) bool {
			return slices.ContainsFunc(c.GetRoutesToSet(), isTemporary)
		}
		if !slices.ContainsFunc(f.Taps.Commands("x/n"), setsTemporary) {
			t.Error("the gateway gets no temporary route")
		}
		f.expectPlainTexts("x/n", "x/second")
	})
}

// A node withdraws no pinned route from its peers when the link ends. They would keep a route to it, and
// prefer that to the agent itself if the agent came to one of them.
func TestRouteOfAnAgentThatHasLeftTheGatewayBecomesPlain(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		agent := world.Name("moves")
		move := func(from, to string) {
			f.Network.Node(to).Announce(agent)
			bubble.Pass(3 * time.Second)
			f.Network.Node(from).Withdraw(agent)
			bubble.Pass(3 * time.Second)
		}
		f.Network.Node("x/n").Announce(agent)
		move("x/n", "y/n")
		f.Network.Break(f.Link("x", "a").ID)
		f.Settle()
		move("y/n", "x/second")
		for _, entry := range f.Network.Node("x/second").Table() {
			if world.Key(entry.Name) == world.Key(agent) && len(entry.Connections) != 1 {
				t.Errorf("the second pod routes its own agent to %v", entry.Connections)
			}
		}
	})
}

// A node that has deleted its route to an agent's earlier place does not withdraw that agent when its
// connection ends (protocol E20). No command can delete the peer's stale route, so status must explain it.
func TestStaleRouteOfAnAgentThatDidNotUnsubscribeIsExplained(t *testing.T) {
	withAgentAtPods(t, func(t *testing.T, f *hubFleet) {
		agent := world.Name("moves")
		f.Network.Node("y/n").Announce(agent)
		f.Settle()
		f.Network.Node("y/n").Abandon(agent)
		f.Network.Node("x/n").Announce(agent)
		f.Settle()
		f.Network.Node("x/n").Abandon(agent)
		bubble.Pass(3 * time.Second)
		f.Network.Node("x/second").Announce(agent)
		bubble.Pass(30 * time.Second)
		status := strings.Join(diagnose.Faults(diagnose.Input{View: f.View(), Now: time.Now()}).Summary().Texts(), "\n")
		if !strings.Contains(status, "x/second") || !strings.Contains(status, "moved with its id") {
			t.Errorf("status says %q", status)
		}
	})
}

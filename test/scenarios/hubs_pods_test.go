package scenarios_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// busyPeer is what a real node waits after each route while messages pass between it and its peer.
var busyPeer = simulator.Lateness{EachName: 40 * time.Millisecond}

// addPod gives the site x a further node.
func (f *hubFleet) addPod(id string) *simulator.Node {
	return f.add("x", id, world.WithSidecar, world.NoExternal)
}

// addBusyPods gives x a second node, and so many names that an increment takes either node 12 s.
func (f *hubFleet) addBusyPods() (second *simulator.Node) {
	f.announceMany("y/n", 300)
	second = f.addPod("second")
	f.Network.Node("x/n").WithdrawLate(busyPeer)
	second.WithdrawLate(busyPeer)
	return second
}

// reboot lasts until the hub has departed, so that it gets new links.
func (f *hubFleet) reboot(hub *simulator.Node) {
	f.ShutDown(hub)
	bubble.Pass(15 * time.Second)
	f.Start(hub)
	bubble.Pass(10 * time.Second)
	f.awaitStatus()
}

func (f *hubFleet) splitLinks() {
	f.t.Helper()
	f.reboot(f.b)
	f.expectGateways("x/n", "x/second")
}

func (f *hubFleet) expectGateways(toA, toB string) {
	f.t.Helper()
	for hub, want := range map[string]string{"a": toA, "b": toB} {
		if link := f.Link("x", hub); link.SourceNode != want || link.Status != fsm.LinkApplied {
			f.t.Fatalf("the link with %s is at %s and %v, want it up at %s", hub, link.SourceNode, link.Status, want)
		}
	}
}

func (f *hubFleet) fullStates(nodeID string) (count int) {
	for _, command := range f.Taps.Commands(nodeID) {
		if command.GetReconcile() {
			count++
		}
	}
	return count
}

func TestABusyPodWithBothLinksMovesItsNamesAtOnce(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.addBusyPods()
		f.Taps.Set(nil) // A tap would get whole answers.
		f.Taps.Record()
		f.stepAside(f.a, "has stepped aside", 3*time.Second)
		f.expectCarrier("b")
		if commands := len(f.Taps.Commands("x/n")); commands != 1 {
			t.Errorf("the move took %d commands", commands)
		}
		if count := f.fullStates("z/n"); count > 0 {
			t.Errorf("a node without peers got %d full states", count)
		}
		f.Settle()
	})
}

func TestABusyPodIsDrainedAtOnce(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.addBusyPods()
		f.expectDrained(f.Network.Node("x/n"))
	})
}

func TestAFewNewNamesCostAPodNoFullState(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.addBusyPods()
		f.Settle()
		f.Taps.Record()
		f.announceMany("y/n", 400) // A hundred of them are new.
		if count := f.fullStates("x/n"); count > 0 {
			t.Errorf("the node got %d full states", count)
		}
	})
}

func TestASiteOfPodsLosesNothingWhenEachHubReboots(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.addBusyPods()
		f.losesNothing(func() {
			f.splitLinks()
			f.reboot(f.a)
		})
		f.expectGateways("x/n", "x/second")
	})
}

func TestABusyPodKeepsItsHealthyLinkAfterACrash(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.addBusyPods()
		f.splitLinks()
		healthy := f.Link("x", "b")
		f.a.Kill()
		f.expectGap(3*time.Second, siteIDs...)
		f.losesNothing(func() { f.Start(f.a) })
		f.expectCarrier("a")
		if f.Link("x", "b").ID != healthy.ID {
			t.Error("the link with the healthy hub was replaced")
		}
	})
}

func TestAPodKeepsItsRoutesUntilItsPeerHasThem(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		second := f.addPod("second")
		f.splitLinks()
		f.losesNothing(func() {
			second.Stall(true)
			f.setDrained(f.a, true)
			bubble.Pass(8 * time.Second)
			second.Stall(false)
			bubble.Pass(2500 * time.Millisecond)
			f.expectCarrier("")
		})
	})
}

func TestAPodDoesNotWaitForItsPeerForEver(t *testing.T) {
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.addPod("second")
		f.splitLinks()
		f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != "x/second" {
				return nil
			}
			return func(*southbound.Answer) { bubble.Pass(20 * time.Second) }
		})
		f.setDrained(f.a, true)
		bubble.Pass(13 * time.Second)
		f.expectCarrier("")
	})
}

func TestAHubStopsOnlyWhenBothPodsHaveMoved(t *testing.T) {
	suite.Long(t)
	for _, slow := range []string{"x/n", "x/second"} {
		withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
			f.addPod("second")
			f.splitLinks()
			f.losesNothing(func() {
				f.Network.Node(slow).Stall(true)
				time.AfterFunc(5*time.Second, func() { f.Network.Node(slow).Stall(false) })
				f.stepAside(f.a, "has stepped aside", 8*time.Second)
				f.a.Kill()
			})
		})
	}
}

// The second pod has no route to delete, and says so.
func TestTheSpareStopsAtOnceBesideTwoGateways(t *testing.T) {
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.addPod("second")
		f.splitLinks()
		f.stepAside(f.b, "has stepped aside", 2*time.Second)
	})
}

// A node gives its next connection the number of the one that it has lost. Until it has reported that loss, it
// takes the routes of a full state for set.
func TestAPodGetsDeltasAfterAFullStateWithoutEffect(t *testing.T) {
	suite.Long(t)
	onBothKinds(t, []string{"a~*"}, func(t *testing.T, s *sites) {
		f := &hubFleet{sites: s}
		f.add("a", "n", world.WithSidecar)
		f.add("y", "n", world.WithSidecar, world.NoExternal)
		first := f.addPod("n")
		f.addBusyPods()
		f.Taps.Record()
		f.Network.Break(f.Link("x", "a").ID)
		bubble.Pass(6 * time.Second)
		if count, routes := f.fullStates("x/n"), len(world.Routes(first)); count > 3 || routes == 0 {
			t.Errorf("the node has %d routes after %d full states", routes, count)
		}
		f.Settle()
	})
}

// A sidecar of 0.5.0 passes the whole answer on.
func TestNoFullSyncIsLargerThanTheBudget(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.announceMany("y/n", 1500)
		f.addPod("second")
		f.limitMemory()
		f.Taps.Record()
		f.stepAside(f.a, "has stepped aside", 5*time.Second)
		if count := f.fullStates("x/n"); count > 0 {
			t.Errorf("the node got %d full states", count)
		}
	})
}

// A pod that has gone may be dead, so the routes go out as full states. Those must wait for a report all the same.
func TestASiteThatHasJustLostAPodKeepsItsHealthyLink(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.announceMany("y/n", 50)
		f.addPod("second")
		f.addPod("third")
		f.addPod("fourth").Kill()
		bubble.Pass(15 * time.Second)
		f.Network.Node("x/n").WithdrawLate(busyPeer)
		f.crashAndReturn()
	})
}

// journalOf returns what the journal says of some steps.
func (f *hubFleet) journalOf(steps func()) string {
	f.t.Helper()
	const mark = "the steps begin"
	f.Note(mark)
	steps()
	path, err := f.SaveJournal()
	if err != nil {
		f.t.Fatal(err)
	}
	defer func() { _ = os.Remove(path) }()
	whole, err := os.ReadFile(path)
	if err != nil {
		f.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(whole), mark)
	return rest
}

func TestTheAnswerToAFullSyncListsNoRoute(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{Journal: true}, func(t *testing.T, f *hubFleet) {
		f.announceMany("y/n", 20)
		f.addPod("second")
		f.Settle()
		f.Taps.Set(nil) // A tap would get whole answers.
		f.Taps.Record()
		journal := f.journalOf(func() { f.stepAside(f.a, "has stepped aside", 3*time.Second) })
		f.expectCarrier("b")
		answers := ""
		for line := range strings.Lines(journal) {
			if strings.Contains(line, "FROM x/n:") {
				answers += line
			}
		}
		if f.fullStates("x/n") != 1 || !strings.Contains(answers, "connections_status") {
			t.Fatalf("the node has not answered one full state:\n%s", answers)
		}
		if routes := strings.Count(answers, "routes_status"); routes > 0 {
			t.Errorf("the answer lists %d routes", routes)
		}
	})
}

func TestAShortAnswerShowsThatNoPodIsDead(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.addPod("second").Kill()
		bubble.Pass(time.Minute)
		f.Taps.Set(nil) // A tap would get whole answers.
		f.Taps.Record()
		for round := 1; round <= 3; round++ {
			f.announceMany("y/n", 10*round)
		}
		if count := f.fullStates("x/n"); count != 1 {
			t.Errorf("the node got %d full states after its sibling had stopped", count)
		}
	})
}

// The link with such a hub may have ended, so the deletions go out ahead of the sets.
func TestABusyPodLeavesAHubWithoutAStreamAtOnce(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.addBusyPods()
		f.Isolate(f.a, true)
		bubble.Pass(time.Second)
		f.setDrained(f.a, true)
		bubble.Pass(3 * time.Second)
		f.expectCarrier("b")
	})
}

func TestExplainNamesThePodForWhichAGatewayWaits(t *testing.T) {
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.a.Announce(world.Name("at-the-hub"))
		second := f.addPod("second")
		f.splitLinks()
		second.Stall(true)
		defer second.Stall(false)
		f.setDrained(f.a, true)
		bubble.Pass(4 * time.Second)
		expectExplained(t, f.World, world.Name("at-the-hub"), "x", "until node x/second has its routes over the other hub")
	})
}

// The second pod is the site's only gateway when the drain begins, and one of two when the broken link is back.
func TestADrainEndsIfASiteGetsASecondGatewayMeanwhile(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		f.addPod("second")
		f.splitLinks()
		f.Network.Break(f.Link("x", "a").ID)
		bubble.Pass(200 * time.Millisecond)
		f.setDrained(f.b, true)
		bubble.Pass(15 * time.Second)
		f.expectGateways("x/n", "x/second")
		f.expectDrained(f.b)
	})
}

func TestAHubStaysDrainedBesideTwoGatewaysWhenAnUpgradeIsFinalized(t *testing.T) {
	suite.Long(t)
	const beforePlacement = 8
	withHubs(t, world.Options{Schema: beforePlacement}, func(_ *testing.T, f *hubFleet) {
		f.addPod("second")
		for tries := 0; tries < 30 && f.Link("x", "b").SourceNode != "x/second"; tries++ {
			f.reboot(f.b) // That schema draws the node that dials.
		}
		f.expectGateways("x/n", "x/second")
		f.expectDrained(f.b)
		f.FinalizeUpgrade()
		f.expectDrained(f.b)
	})
}

func (f *hubFleet) expectDrained(node *simulator.Node) {
	f.t.Helper()
	if drain := f.drainWithin(node, 3*time.Second); drain.GetMoving() > 0 {
		f.t.Errorf("the drain is %v", drain)
	}
}

func TestAPodWaitsForItsPeerUnderANewLeaderToo(t *testing.T) {
	suite.Long(t)
	withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
		second := f.addPod("second")
		f.splitLinks()
		f.losesNothing(func() {
			second.HoldSubscriptions(true)
			f.setDrained(f.a, true)
			bubble.Pass(400 * time.Millisecond)
			f.Resign()
			f.Lead()
			bubble.Pass(4 * time.Second)
			second.HoldSubscriptions(false)
			bubble.Pass(3 * time.Second)
			f.expectCarrier("")
		})
	})
}

package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A new leader reads only the connections of a node without links, and the state has no record of the peer.
func TestRouteToADepartedPeerIsReportedAfterAnElection(t *testing.T) {
	elect := func(w *world.World) { w.Resign(); w.Lead() }
	startSuccessor := func(w *world.World) { w.Network.Node("a/1").Announce(simulator.NewName("org", "ns", "a2", 1, 2)) }
	for order, steps := range map[string][]func(*world.World){
		"the agent starts afterwards":  {elect, func(*world.World) { bubble.Pass(time.Minute) }, startSuccessor},
		"the agent starts just before": {startSuccessor, func(*world.World) { bubble.Pass(time.Second) }, elect},
	} {
		for sweeps, options := range map[string]world.Options{
			"no sweeps":   noSweep(world.Options{}),
			"rare sweeps": {Reconciler: reconciler.Options{ReconcilePeriod: time.Hour}},
		} {
			t.Run(order+"/"+sweeps, func(t *testing.T) {
				world.Run(t, options, func(_ *testing.T, w *world.World) {
					w.Join("a", "1", withStaticPeers)
					peer := w.Join("a", "2", withStaticPeers)
					peer.Announce(world.Name("a2"))
					w.Settle()
					peer.Kill()
					bubble.Pass(5 * time.Minute)
					w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_ForgetNode{ForgetNode: &slimcppb.ForgetNode{NodeId: "a/2"}}})
					for _, step := range steps {
						step(w)
					}
					awaitSiblingFindings(w, lookBound, "a/1 keeps [a2] at [a/2]")
				})
			})
		}
	}
}

// The node's last list is older than the peer.
func TestRouteToAPeerThatCameAndWentBetweenTwoListsIsReported(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(_ *testing.T, w *world.World) {
		staticGroup(w, "1")
		w.Network.Node("a/1").Announce(simulator.NewName("org", "ns", "a2", 1, 2))
		bubble.Pass(time.Minute)
		peer := w.Join("a", "2", withStaticPeers)
		peer.Announce(world.Name("a2"))
		bubble.Pass(2 * time.Second)
		peer.Kill()
		bubble.Pass(time.Second)
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_ForgetNode{ForgetNode: &slimcppb.ForgetNode{NodeId: "a/2"}}})
		awaitSiblingFindings(w, lookBound, "a/1 keeps [a2] at [a/2]")
	})
}

func TestNodeWithoutPeersIsNotReadForAChangeOfNames(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		staticGroup(w, "1")
		bubble.Pass(lookBound)
		w.Taps.Record()
		w.Network.Node("a/1").Announce(world.Name("new"))
		if bubble.Pass(lookBound); len(w.Taps.Pushes("a/1")) > 0 {
			t.Errorf("the node was asked %v", w.Taps.Pushes("a/1"))
		}
	})
}

// The next sweep is hours away, and only a tombstone tells of the change.
func TestRouteToAnInstanceThatEndsJustBeforeAnElectionIsReported(t *testing.T) {
	world.Run(t, world.Options{Reconciler: reconciler.Options{ReconcilePeriod: time.Hour}}, func(t *testing.T, w *world.World) {
		staticGroup(w, "1", "2")
		w.Network.Node("a/1").Announce(simulator.NewName("org", "ns", "a2", 3, 4))
		restartInTurn(w, "2")
		keepSiblingFindings(t, w, 5*time.Minute, "")
		w.Network.Node("a/2").Withdraw(world.Name("a2"))
		bubble.Pass(time.Second)
		w.Resign()
		w.Lead()
		awaitSiblingFindings(w, lookBound, "a/1 keeps [a2] at [a/2]")
	})
}

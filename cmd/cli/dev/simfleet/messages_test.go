package simfleet

import (
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The cluster believes in the routes throughout, so only the nodes' tables can make a ping fail.
func TestPingFollowsTheTablesOfTheNodes(t *testing.T) {
	for forgetful, want := range map[string]int{"nobody": 3, "a/1": 0, "b/1": 0} {
		t.Run(forgetful, func(t *testing.T) {
			world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
				w.SetTopology(world.Segment("all", "a~b"))
				carrier := &pingRouter{network: w.Network}
				a, b := w.Join("a", "1"), w.Join("b", "1")
				apps := map[*simulator.Node]*ping.Apps{a: {Open: carrier.opener(a.ID())}, b: {Open: carrier.opener(b.ID())}}
				for node, at := range apps {
					at.RunStep(t.Context(), nil, &slimcppb.PingStep{Name: world.Name(node.Group())})
				}
				w.Converge()
				if node := w.Network.Node(forgetful); node != nil {
					node.Stall(true)
					node.Forget()
				}
				result := apps[a].RunStep(t.Context(), nil, &slimcppb.PingStep{Name: world.Name("a"), To: world.Name("b"), Count: 3})
				if len(result.GetRoundTripsUs()) != want || result.GetProblem() != "" {
					t.Errorf("got %v, want %d answers", result, want)
				}
				for node, at := range apps {
					node.Stall(false)
					at.RunStep(t.Context(), nil, &slimcppb.PingStep{Name: world.Name(node.Group()), End: true})
					if synctest.Wait(); len(node.Names()) > 0 {
						t.Errorf("%s keeps the names %v", node.ID(), node.Names())
					}
				}
			})
		})
	}
}

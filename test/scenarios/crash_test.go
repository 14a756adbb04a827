package scenarios_test

import (
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestServiceStaysLostOnlyAfterAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		end    func(*world.World, *simulator.Node)
		isLost bool
	}{
		"a crash":         {func(_ *world.World, node *simulator.Node) { node.Kill() }, true},
		"a loss of power": {(*world.World).PowerOff, true},
		"a hang, and a stop": {func(w *world.World, node *simulator.Node) {
			node.Stall(true)
			w.ShutDown(node)
			node.Stall(false)
		}, true},
		"a hang, and the pod's hook": {func(w *world.World, node *simulator.Node) {
			node.Stall(true)
			w.ExpectEnd(node)
			node.Kill()
			node.Stall(false)
		}, true},
		"a crash long after a step-aside": {func(w *world.World, node *simulator.Node) {
			_, _ = w.StepAside(node)
			bubble.Pass(3 * time.Minute)
			node.Kill()
		}, true},
		"a stop":           {(*world.World).ShutDown, false},
		"the end of a pod": {(*world.World).EndPod, false},
	} {
		for _, pause := range []time.Duration{time.Second, 20 * time.Minute} {
			withPods(t, world.Options{}, func(t *testing.T, s *sites) {
				expect := func(when string, isLost bool) {
					if reasons := s.reasons(); slices.Contains(reasons, serviceLost) != isLost {
						t.Errorf("%s, a pause of %v, %s: the findings are %v", name, pause, when, reasons)
					}
				}
				node := s.Network.Node("a/p1")
				c.end(s.World, node)
				node.Withdraw(world.Name(node.ID()))
				bubble.Pass(pause)
				s.StartSidecar(node)
				s.Start(node)
				bubble.Pass(2 * time.Second)
				expect("before the audit", c.isLost)
				bubble.Pass(14 * time.Minute)
				expect("after 14 minutes", c.isLost)
				node.Announce(world.Name(node.ID()))
				bubble.Pass(time.Second)
				expect("with the service", false)
			})
		}
	}
}

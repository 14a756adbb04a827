package scenarios_test

import (
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The pauses between a crash and the next start: in the second the node departs.
var crashPauses = map[string]time.Duration{"short pauses": 5 * time.Second, "long pauses": time.Minute}

// crashLoop kills a node three times, and its application never connects again. It calls check at the end of each pause
// that follows a restart.
func crashLoop(w *world.World, node *simulator.Node, pause time.Duration, check func()) {
	node.Kill()
	node.Withdraw(world.Name(node.ID()))
	bubble.Pass(pause)
	for range 2 {
		w.Start(node)
		bubble.Pass(20 * time.Second)
		node.Kill()
		bubble.Pass(pause)
		check()
	}
}

func TestCrashLoopHidesNoLostService(t *testing.T) {
	for name, pause := range crashPauses {
		t.Run(name, func(t *testing.T) {
			withPods(t, world.Options{}, func(t *testing.T, s *sites) {
				node := s.Network.Node("a/p1")
				crashLoop(s.World, node, pause, func() {
					if reasons := s.reasons(); !slices.Contains(reasons, serviceLost) {
						t.Errorf("the findings are %v", reasons)
					}
				})
				s.Start(node)
				bubble.Pass(16 * time.Minute)
				s.expectNoFinding()
			})
		})
	}
}

func TestHubInACrashLoopIsSpareOnlyIfItHadNoService(t *testing.T) {
	for name, pause := range crashPauses {
		t.Run(name, func(t *testing.T) {
			for _, hadService := range []bool{true, false} {
				withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
					if hadService {
						f.b.Announce(world.Name(f.b.ID()))
						f.Settle()
					}
					crashLoop(f.World, f.b, pause, func() {
						if status := (&model{t: t, w: f.World}).findings(); status.WithImpact().Any() != hadService {
							t.Errorf("the hub had a service: %t; status has %v", hadService, status)
						}
					})
				})
			}
		})
	}
}

func TestCrashLoopShowsNoLostServiceOfANodeThatRunsOrIsDrained(t *testing.T) {
	withPods(t, world.Options{}, func(t *testing.T, s *sites) {
		expectNoLoss := func(when string) {
			if reasons := s.reasons(); slices.Contains(reasons, serviceLost) {
				t.Errorf("%s the findings are %v", when, reasons)
			}
		}
		node := s.Network.Node("a/p1")
		crashLoop(s.World, node, time.Minute, func() {})
		s.drain(node.ID())
		expectNoLoss("after a drain")
		s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_DrainNode{DrainNode: &slimcppb.DrainNode{NodeId: node.ID()}}})
		s.Start(node)
		bubble.Pass(16 * time.Minute)
		expectNoLoss("when the node has run for long")
	})
}

func TestHubIsSpareAgainWhenItsCrashLoopHasEnded(t *testing.T) {
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.b.Announce(world.Name(f.b.ID()))
		f.Settle()
		crashLoop(f.World, f.b, time.Minute, func() {})
		f.Start(f.b)
		bubble.Pass(16 * time.Minute)
		f.b.Kill()
		bubble.Pass(5 * time.Second)
		if status := (&model{t: t, w: f.World}).findings(); status.WithImpact().Any() {
			t.Errorf("status has %v", status)
		}
	})
}

// The applications of such a node may have returned, and its operator must restart nothing.
func TestNodeThatIsCutOffAfterARestartHasLostNoService(t *testing.T) {
	withPods(t, world.Options{}, func(t *testing.T, s *sites) {
		node := s.Network.Node("a/p1")
		crashLoop(s.World, node, time.Minute, func() {})
		s.Start(node)
		bubble.Pass(20 * time.Second)
		s.Isolate(node, true)
		if bubble.Pass(time.Minute); slices.Contains(s.reasons(), serviceLost) {
			t.Errorf("the findings are %v", s.reasons())
		}
	})
}

package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestNodeWithASidecarKeepsAConnectionThatNoClusterMade(t *testing.T) {
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, _ *simulator.Node) {
		const id = "5f3c2b1a-8d4e-4f60-9a7b-1c2d3e4f5a6b" // A cluster's ids are of version 8.
		dialBehindItsBack(t, s.World, a.ID(), id)
		s.Crash() // The node resumes, and its lists are read.
		bubble.Pass(3 * time.Minute)
		for _, link := range s.Network.Links() {
			if link.ID == id {
				return
			}
		}
		t.Errorf("only these connections are left: %v", s.Network.Links())
	})
}

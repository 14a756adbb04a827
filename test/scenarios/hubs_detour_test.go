package scenarios_test

import (
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// Replicas of 0.7.0 compute the detour, and all replicas must agree on the paths.
func TestDetourOfTwoDrainedHubsEndsWithTheFinalizedUpgrade(t *testing.T) {
	segments := []*slimcppb.Segment{world.Segment("one", "a~b", "b~x"), world.Segment("two", "a~b", "a~x")}
	world.Run(t, noSweep(world.Options{Schema: 10, Topology: segments}), func(t *testing.T, w *world.World) {
		s := &sites{World: w, t: t}
		s.addGroups("a", "b", "x")
		s.each(room.Join, "x/n")
		s.drain("a/n")
		s.drain("b/n")
		if bubble.Pass(10 * time.Second); !s.routesRoom("a", "b") {
			t.Error("the path has changed before the upgrade is finalized")
		}
		w.FinalizeUpgrade()
		if bubble.Pass(10 * time.Second); !s.routesRoom("a", "x") || s.routesRoom("a", "b") {
			t.Error("hub a still sends through hub b")
		}
	})
}

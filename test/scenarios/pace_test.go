package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestAChangeDuringThePauseOfAHubIsNotLost(t *testing.T) {
	suite.Long(t)
	const tenants = 200 // from so many links on a driver pauses
	options := world.Options{Topology: []*slimcppb.Segment{world.Segment("all", "hub~*")}}
	world.Run(t, noSweep(options), func(t *testing.T, w *world.World) {
		hub := w.Join("hub", "n")
		var tenant *simulator.Node
		for i := range tenants {
			tenant = w.Join(fmt.Sprint("t", i), "n", world.NoExternal)
		}
		bubble.Pass(20 * time.Second)
		if links := len(w.Network.Links()); links != tenants {
			t.Fatalf("the hub has %d links", links)
		}
		const names = 4
		for i := range names {
			tenant.Announce(world.Name(fmt.Sprint("x", i)))
			bubble.Pass(5 * time.Millisecond)
		}
		if bubble.Pass(300 * time.Millisecond); len(world.Routes(hub)) != names {
			t.Errorf("the hub has the routes %v", world.Routes(hub))
		}
	})
}

// One dial after each pause would take five seconds.
func TestAHubThatComesLastDialsItsTenantsWithoutPauses(t *testing.T) {
	suite.Long(t)
	const tenants = 220
	options := world.Options{Topology: []*slimcppb.Segment{world.Segment("all", "hub~*")}, DialTime: time.Millisecond}
	world.Run(t, noSweep(options), func(t *testing.T, w *world.World) {
		for i := range tenants {
			w.Join(fmt.Sprint("t", i), "n")
		}
		w.Join("hub", "n", world.NoExternal)
		if bubble.Pass(3500 * time.Millisecond); len(w.Network.Links()) != tenants {
			t.Errorf("the hub has %d links", len(w.Network.Links()))
		}
	})
}

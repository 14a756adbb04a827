package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A new link closes a ring, so that d hears the channel from a, and no longer from c. But c has a command in flight,
// and deletes its route to d late. Only the delay of new routes keeps d from hearing both (protocol C4).
func TestChannelRepeatsNothingWhileABusyNodeDeletesItsOldRoute(t *testing.T) {
	for busyFor := 110 * time.Millisecond; busyFor < 200*time.Millisecond; busyFor += 20 * time.Millisecond {
		t.Run(busyFor.String(), func(t *testing.T) {
			withSites(t, world.Options{}, ring[:3], func(t *testing.T, s *sites) {
				s.addGroups("a", "b", "c", "d")
				s.each(room.Join, "a/n", "b/n", "c/n", "d/n")
				s.Settle()
				s.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
					if call.NodeID == "c/n" {
						return func(*southbound.Answer) { bubble.Pass(busyFor) }
					}
					return nil
				})
				s.SetTopology(world.Segment("all", ring...))
				for step := range 100 {
					s.Network.Node("a/n").Announce(world.Name(fmt.Sprint("work-for-c-", step)))
					if bubble.Pass(sampleStep); len(s.Echoes()) > 0 {
						t.Fatalf("after %d steps: %v", step, s.Echoes())
					}
				}
				if !s.routesRoom("a", "d") || s.routesRoom("c", "d") {
					t.Error("the channel's tree has not changed")
				}
			})
		})
	}
}

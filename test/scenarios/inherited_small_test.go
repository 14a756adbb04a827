package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A short list is read after each such deletion, so the leader knows of the route before it does harm.
func TestRouteSetTwiceMisleadsOnlyForSecondsInASmallFleet(t *testing.T) {
	for event, mislead := range map[string]func(b, c *simulator.Node){
		"its name moves": func(b, c *simulator.Node) {
			c.Announce(serviceInstance(1))
			b.Withdraw(serviceInstance(1))
		},
		"another instance starts later": func(b, c *simulator.Node) {
			b.Withdraw(serviceInstance(1))
			bubble.Pass(time.Minute)
			c.Announce(serviceInstance(2))
		},
	} {
		t.Run(event, func(t *testing.T) {
			withSites(t, noSweep(world.Options{}), []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
				b, c, a := s.add("b", "n"), s.add("c", "n"), s.add("a", "n", world.NoExternal)
				b.Announce(serviceInstance(1))
				s.Settle()
				name, link := world.Key(serviceInstance(1)), s.Link("a", "b").ID
				s.Push("a/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{push.Route(name, link)}})
				s.Resign()
				s.Lead()
				bubble.Pass(5 * time.Minute)
				mislead(b, c)
				if bubble.Pass(5 * time.Second); world.Routes(a)[name.String()+" over "+link] {
					t.Error("the route is still there")
				}
			})
		})
	}
}

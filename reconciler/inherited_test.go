package reconciler_test

import (
	"testing"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/world"
)

// A list shows a route once, however often it was set, and a new leader does not know how often that was.
func TestARouteThatAnEarlierLeaderSetTwiceGoesWhenItsNameMoves(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		b, c, name := s.add("b", "n"), s.add("c", "n"), world.Name("moving")
		s.add("a", "n", world.NoExternal)
		b.Announce(name)
		s.Settle()
		s.Push("a/n", &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{push.Route(world.Key(name), s.Link("a", "b").ID)}})
		s.Resign()
		s.Lead()
		pass(5 * time.Minute)
		c.Announce(name)
		pass(time.Minute)
		b.Withdraw(name)
		if pass(30 * time.Second); s.Network.Share("a/n", name) != 1 {
			t.Errorf("a share of %v arrives", s.Network.Share("a/n", name))
		}
	})
}

package scenarios_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// lostFor returns for how long of a period some message between the nodes is lost.
func (s *sites) lostFor(period time.Duration, ids ...string) (lost time.Duration) {
	for range period / sampleStep {
		bubble.Pass(sampleStep)
		if synctest.Wait(); s.arrive(ids...) != nil {
			lost += sampleStep
		}
	}
	return lost
}

// One spoke that obeys nothing must not keep the other nine links on the drained node.
func TestDrainWithOneWedgedSpoke(t *testing.T) {
	suite.Long(t)
	for name, wedged := range map[string]bool{"control": false, "wedged": true} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
				spokes := s.hub(1, false)
				s.Network.Node(spokes[0]).Stall(wedged)
				s.drain("hub/n1")
				bubble.Pass(10 * time.Minute)
				if left := len(s.View().GatewayLinks(s.Record("hub/n1"))); left > 1 {
					t.Errorf("after ten minutes %d of 10 links are left; the spoke is silent: %v", left, s.Record(spokes[0]).Silent)
				}
				s.Network.Node(spokes[0]).Stall(false)
			})
		})
	}
}

// The drained node never ends its old connections.
func TestDrainOfAWedgedDialler(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
		s.hub(1, true)
		s.Network.Node("hub/n1").Stall(true)
		s.drain("hub/n1")
		bubble.Pass(10 * time.Minute)
		if left := len(s.View().GatewayLinks(s.Record("hub/n1"))); left > 0 {
			t.Errorf("after ten minutes %d of 10 links are left", left)
		}
		s.Network.Node("hub/n1").Stall(false)
	})
}

// A link's wait for the connection that it replaced must not delay its own end.
func TestSecondDrainFollowsTheFirst(t *testing.T) {
	for name, pause := range map[string]time.Duration{"control": 10 * time.Second, "at once": time.Second} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				twoByTwo(s)
				first := s.gateway("a", "b").ID()
				s.drain(first)
				bubble.Pass(pause)
				ids := []string{"a/n1", "a/n2", "b/n1"}
				if _, moving := s.View().Moving(s.Record(first)); moving || s.arrive(ids...) != nil {
					t.Fatal("the first drain is not done")
				}
				s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_DrainNode{DrainNode: &slimcppb.DrainNode{NodeId: first}}})
				s.drain(s.gateway("a", "b").ID())
				lost := s.lostFor(20*time.Second, ids...)
				if lost > 2*time.Second {
					t.Errorf("messages were lost for %v", lost)
				}
			})
		})
	}
}

// A moved TLS link is tested once while it waits for the old connection. The tap's delay lets
// fake time advance even if each test started the next.
func TestMovedTLSLinkIsTestedOnlyAFewTimes(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
			return func(*southbound.Answer) { bubble.Pass(5 * time.Millisecond) }
		})
		s := &sites{World: w, t: t}
		twoByTwo(s, withTLS)
		old := s.gateway("a", "b")
		sibling := s.other(old)
		old.Stall(true)
		s.Taps.Record()
		s.drain(old.ID())
		bubble.Pass(6 * time.Second)
		tests := 0
		for _, command := range s.Taps.Commands(sibling) {
			if dials := command.GetConnectionsToCreate(); len(dials) == 1 && strings.HasPrefix(dials[0].GetLinkId(), "test-") {
				tests++
			}
		}
		if tests > 10 {
			t.Errorf("%d test dials for one moved link", tests)
		}
		old.Stall(false)
	})
}

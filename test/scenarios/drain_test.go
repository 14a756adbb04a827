package scenarios_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func (s *sites) drain(id string) {
	s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_DrainNode{DrainNode: &slimcppb.DrainNode{NodeId: id, Drained: true}}})
}

// hub starts hub/n1 with a link to each of ten spokes, and then its siblings. It returns the spokes.
func (s *sites) hub(siblings int, dials bool) (spokes []string) {
	var ofHub, ofSpokes []func(*simulator.NodeOptions)
	if ofSpokes = append(ofSpokes, world.NoExternal); dials {
		ofHub, ofSpokes = ofSpokes, nil
	}
	s.add("hub", "n1", ofHub...)
	for i := range 10 {
		spokes = append(spokes, s.add(fmt.Sprint("s", i), "n", ofSpokes...).ID())
	}
	s.Settle()
	for i := range siblings {
		s.add("hub", fmt.Sprint("n", i+2), ofHub...)
	}
	s.Settle()
	return spokes
}

// watchDrain fails the test if two links are down at once, one for longer than the gap, or a spoke
// has two connections. It calls halfway when five links are left.
func (s *sites) watchDrain(spokes []string, gap time.Duration, halfway func()) {
	s.t.Helper()
	worked := map[string]time.Time{}
	for began := time.Now(); time.Since(began) < 10*gap; bubble.Pass(sampleStep) {
		synctest.Wait()
		var down []string
		for _, id := range spokes {
			if s.arrive(id, "hub/n2") == nil || worked[id].IsZero() {
				worked[id] = time.Now()
			} else if down = append(down, id); time.Since(worked[id]) > gap {
				s.t.Fatalf("after %v: %v", time.Since(began), s.arrive(id, "hub/n2"))
			}
			if links := slices.DeleteFunc(s.Network.Node(id).Connections(), func(c simulator.Connection) bool { return c.Type != controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE }); len(links) > 1 {
				s.t.Fatalf("%s has the connections %+v", id, links)
			}
		}
		if len(down) > 1 {
			s.t.Fatalf("after %v the links of %v are down at once", time.Since(began), down)
		}
		if halfway != nil && len(s.View().GatewayLinks(s.Record("hub/n1"))) == 5 {
			halfway()
			halfway = nil
		}
	}
	if left := s.View().GatewayLinks(s.Record("hub/n1")); len(left) > 0 {
		s.t.Fatalf("%d links are left", len(left))
	}
}

func TestDrainMovesOneLinkAtATime(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, siblings := range []int{1, 2} {
		for role, dials := range map[string]bool{"dialling": true, "accepting": false} {
			t.Run(fmt.Sprint(role, " with ", siblings), func(t *testing.T) {
				onBothKinds(t, []string{"hub~*"}, func(_ *testing.T, s *sites) {
					spokes := s.hub(siblings, dials)
					s.drain("hub/n1")
					s.watchDrain(spokes, 2*time.Second, func() { s.Resign(); s.Lead() })
					s.Settle()
					s.Network.Node("hub/n1").Kill()
					s.expectGap(0, spokes[0], spokes[9], "hub/n2")
				})
			})
		}
	}
}

// The node cannot delete its routes (N6), so its siblings wait for its report.
func TestDrainOfANodeThatHasReconnected(t *testing.T) {
	suite.Long(t)
	withSites(t, world.Options{}, []string{"hub~*"}, func(_ *testing.T, s *sites) {
		spokes := s.hub(2, false)
		s.reconnect(s.Network.Node("hub/n1"))
		s.drain("hub/n1")
		s.watchDrain(spokes, 2*time.Second, nil)
		s.Settle()
	})
}

func TestMovedLinkWaitsForTheEndOfTheOldConnection(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(t *testing.T, s *sites) {
		twoByTwo(s)
		old := s.gateway("a", "b")
		old.Stall(true)
		s.drain(old.ID())
		for _, want := range []fsm.LinkStatus{fsm.LinkPending, fsm.LinkApplied} { // the wait has a bound
			if bubble.Pass(4 * time.Second); s.Link("a", "b").Status != want {
				t.Fatalf("the link is %v, not %v", s.Link("a", "b").Status, want)
			}
		}
		old.Stall(false)
		s.Settle()
	})
}

func TestLinkThatNoSiblingCanMakeComesBackAndStays(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.add("a", "n", world.NoExternal)
		s.add("b", "n1")
		s.Settle()
		sibling := s.add("b", "n2")
		sibling.RefuseConnections(true)
		s.drain("b/n1")
		bubble.Pass(30 * time.Second)
		s.expectGap(0, "a/n", "b/n1")
		if obstacle := s.View().Obstacle(s.Link("a", "b"), s.Record("b/n1")); obstacle != fsm.SiblingFailed {
			t.Errorf("the obstacle is %v", obstacle)
		}
		sibling.RefuseConnections(false)
		s.drain("b/n1")
		s.expectGap(2*time.Second, "a/n", "b/n1")
		if s.gateway("b", "a") != sibling {
			t.Error("the link has not moved")
		}
	})
}

func TestDrainGoesOnWhenASiblingComes(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~*"}, func(_ *testing.T, s *sites) {
		spokes := s.hub(0, true)
		s.drain("hub/n1")
		s.expectGap(0, spokes[0], "hub/n1")
		s.add("hub", "n2", world.NoExternal)
		bubble.Pass(20 * time.Second)
		s.watchDrain(spokes, sampleStep, nil)
	})
}

// Messages are lost while a moved link is tested, and only a recent test vouches for a dial without a bound.
func TestMovedLinkIsTestedAgainOnlyAfterALongWait(t *testing.T) {
	for wait, want := range map[time.Duration]int{100 * time.Millisecond: 1, 500 * time.Millisecond: 2} {
		withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
			twoByTwo(s, withTLS)
			old := s.gateway("a", "b")
			old.Stall(true)
			s.Taps.Record()
			s.drain(old.ID())
			bubble.Pass(wait)
			old.Stall(false)
			s.Settle()
			tests := 0
			for _, command := range s.Taps.Commands(s.other(old)) {
				if dials := command.GetConnectionsToCreate(); len(dials) == 1 && dials[0].GetLinkId() == "test-"+s.Link("a", "b").ID {
					tests++
				}
			}
			if tests != want {
				t.Errorf("%d test dials with a wait of %v, not %d", tests, wait, want)
			}
		})
	}
}

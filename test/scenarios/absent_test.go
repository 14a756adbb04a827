package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// cutOff does what the leader does when it cannot reach a node's replica. The node notices nothing.
func (s *sites) cutOff(node *simulator.Node) {
	session, _ := s.Record(node.ID()).CommandSession()
	s.Replica().Refuse(func(command *slimcppb.Command) error {
		if command.GetRegisterNode().GetResumed() {
			return cluster.ErrNoLeader
		}
		return nil
	})
	s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
		Session: session.Name.Proto(), Reason: slimcppb.LossReason_LOSS_REASON_UNREACHABLE,
	}}})
}

func TestAcceptingGatewayOutlivesItsReplica(t *testing.T) {
	suite.Long(t)
	onBothKinds(t, []string{"a~b"}, func(t *testing.T, s *sites) {
		twoByTwo(s)
		gateway, source := s.gateway("b", "a"), s.gateway("a", "b")
		sibling := s.other(gateway)
		s.cutOff(gateway)
		s.expectGap(0, source.ID(), gateway.ID(), sibling)

		gateway.PowerOff()
		s.expectGap(15*time.Second, source.ID(), sibling)
		if !departed(s.World, gateway.ID()) {
			t.Error("the gateway stays although its link has gone")
		}
	})
}

func TestGatewayThatNobodyWatchesDepartsWithItsReplica(t *testing.T) {
	for name, c := range map[string]struct {
		group, peer string
		enforced    *slimcppb.EnforcedConnection
	}{
		"dialling":     {"a", "b", nil},
		"no keepalive": {"b", "a", &slimcppb.EnforcedConnection{NoKeepalive: true}},
	} {
		withSites(t, world.Options{Enforced: c.enforced}, []string{"a~b"}, func(t *testing.T, s *sites) {
			twoByTwo(s)
			gateway := s.gateway(c.group, c.peer)
			s.cutOff(gateway)
			bubble.Pass(time.Second)
			if !departed(s.World, gateway.ID()) {
				t.Errorf("%s: the gateway has not departed", name)
			}
		})
	}
}

// A site often loses its replica and its nodes at once. Its grace is then ten minutes.
func TestTransitGroupOfALostReplicaIsAvoidedOnlyIfItsLinksAreDown(t *testing.T) {
	suite.Long(t)
	for name, direction := range map[string]func(*simulator.NodeOptions){"dialling": world.NoExternal, "accepting": func(*simulator.NodeOptions) {}} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, ring, func(t *testing.T, s *sites) {
				b := s.add("b", "n", direction)
				s.changes = append(s.changes, withServerKeepalive)
				s.addGroups("a", "c", "d")
				s.cutOff(b)
				s.expectGap(0, "a/n", "c/n")
				expectForwards(t, s.World, "a/n", "c/n", "b")
				b.PowerOff()
				s.expectGap(10*time.Second, "a/n", "c/n")
			})
		})
	}
}

func TestRoutesThatCannotBeDeletedOverADeadConnectionAreReported(t *testing.T) {
	suite.Long(t)
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		b := s.add("b", "n")
		s.addGroups("a")
		s.reconnect(b)
		dead := s.Link("a", "b").ID
		s.Network.Silence(dead)
		bubble.Pass(15 * time.Second)
		if stale := s.Record(b.ID()).StaleLinks; len(stale) != 1 || stale[0] != dead || s.Network.Share(b.ID(), world.Name("a/n")) != 0.5 {
			t.Errorf("stale are %v, and %v", stale, s.arrive(b.ID(), "a/n"))
		}
		s.expectGap(126*time.Second, "a/n", "b/n")
		if stale := s.Record(b.ID()).StaleLinks; len(stale) > 0 {
			t.Errorf("after the end of the connection stale are %v", stale)
		}
	})
}

// The first message of a session names no instance, so it takes the route of a dead one too.
func TestUndeletableRouteOfAnEndedInstanceGoesAtOnceIfAnotherIsElsewhere(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
		hub := s.add("hub", "n")
		s.addGroups("a", "b")
		ended, other := world.Name("service"), world.Name("service")
		other.Name.NameId.Id_1++
		s.Network.Node("a/n").Announce(ended)
		s.Network.Node("b/n").Announce(other)
		s.Settle()
		s.reconnect(hub)
		s.Network.Node("a/n").Withdraw(ended)
		bubble.Pass(3 * time.Second)
		if left := s.Network.Leftovers(); len(left) > 0 {
			t.Errorf("routes to the ended instance: %v", left)
		}
	})
}

func TestChannelNeverCirclesWhileItsTreeChanges(t *testing.T) {
	chain := []string{"a~b", "b~c", "c~d"}
	withSites(t, world.Options{}, chain, func(t *testing.T, s *sites) {
		groups, channel := []string{"a", "b", "c", "d"}, world.Name("channel")
		s.addGroups(groups...)
		for _, group := range groups {
			s.Network.Node(group + "/n").Announce(channel)
			bubble.Pass(time.Second)
		}
		s.SetTopology(world.Segment("all", append(chain, "d~a")...))
		var lost time.Duration
		for range 5 * time.Second / sampleStep {
			bubble.Pass(sampleStep)
			delivery, err := s.Network.Deliver("c/n", channel)
			if err != nil || delivery.Looped || delivery.Arrived["d/n"] > 1 {
				t.Fatalf("%+v, %v", delivery, err)
			}
			if len(delivery.Arrived) < len(groups) {
				lost += sampleStep
			}
		}
		if lost == 0 || lost > 500*time.Millisecond {
			t.Errorf("messages of the channel were lost for %v", lost)
		}
	})
}

func sweepRepairs(t *testing.T, w *world.World) float64 {
	t.Helper()
	return scrape.Collect(t, w.Reconciler().Collectors()...).Series["slimcp_reconciler_sweep_repairs_total"]
}

func TestSweepsCountOnlyWhatNoEventReported(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		a, b := w.Join("a", "n"), w.Join("b", "n")
		for _, event := range []func(){
			func() { b.Announce(world.Name("y")) }, func() { w.Network.Break(w.Link("a", "b").ID) }, a.CloseStream,
			func() { w.SetTopology() }, func() { w.SetTopology(world.Segment("all", "a~b")) },
		} {
			event()
			w.Settle()
		}
		if repairs := sweepRepairs(t, w); repairs != 0 {
			t.Errorf("%v repairs by sweeps after events", repairs)
		}
		a.Forget()
		w.Settle()
		if repairs := sweepRepairs(t, w); repairs != 1 {
			t.Errorf("%v repairs by sweeps after one drift", repairs)
		}
	})
}

func TestUndeletableRouteGoesWhenItBeginsToMislead(t *testing.T) {
	t.Run("one leader", func(t *testing.T) { misleadLater(t, func(*sites) {}) })
	t.Run("after an election", func(t *testing.T) {
		misleadLater(t, func(s *sites) {
			s.Resign()
			s.Lead()
			bubble.Pass(time.Minute)
		})
	})
}

// misleadLater leaves a harmless route that cannot be deleted, and then makes it mislead.
func misleadLater(t *testing.T, meanwhile func(*sites)) {
	t.Helper()
	withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
		hub := s.add("hub", "n")
		s.addGroups("a", "b")
		ended, other := world.Name("service"), world.Name("service")
		other.Name.NameId.Id_1++
		s.Network.Node("a/n").Announce(ended)
		s.Settle()
		s.reconnect(hub)
		s.Network.Node("a/n").Withdraw(ended)
		bubble.Pass(2 * time.Second)
		meanwhile(s)
		if left := s.Network.Leftovers(); len(left) != 1 {
			t.Fatalf("harmless routes: %v", left)
		}
		s.Network.Node("b/n").Announce(other)
		bubble.Pass(3 * time.Second)
		if left := s.Network.Leftovers(); len(left) > 0 {
			t.Errorf("routes to the ended instance: %v", left)
		}
	})
}

// In a mesh no path leads through the dead group until a link of two others fails.
func TestDetourDoesNotLeadThroughAGroupThatIsAway(t *testing.T) {
	withSites(t, world.Options{}, []string{"*~*"}, func(_ *testing.T, s *sites) {
		s.addGroups("c", "d", "b", "a")
		c := s.Network.Node("c/n")
		s.cutOff(c)
		c.PowerOff()
		bubble.Pass(30 * time.Second)
		s.Network.Block("a", "b", true)
		s.expectGap(15*time.Second, "a/n", "b/n", "d/n")
	})
}

// The link loses its accepting end when it moves to another source, so the node that it dials
// holds nothing for which it would have to depart.
func TestBothGatewaysFailAndOneOfThemWithItsReplica(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(_ *testing.T, s *sites) {
		twoByTwo(s)
		source, gateway := s.gateway("a", "b"), s.gateway("b", "a")
		siblings := []string{s.other(source), s.other(gateway)}
		gateway.PowerOff()
		source.Kill()
		bubble.Pass(3 * time.Second)
		s.cutOff(gateway)
		s.expectGap(10*time.Second, siblings...)
	})
}

// In a mesh, a channel's messages pass the group that announced it first.
func TestChannelGoesOnWhenItsRootIsKilled(t *testing.T) {
	withSites(t, world.Options{}, []string{"*~*"}, func(t *testing.T, s *sites) {
		groups, channel := []string{"a", "b", "c"}, world.Name("channel")
		s.addGroups(groups...)
		for _, group := range groups {
			s.Network.Node(group + "/n").Announce(channel)
			bubble.Pass(time.Second)
		}
		s.Network.Node("a/n").Kill()
		bubble.Pass(3 * time.Second)
		if delivery, err := s.Network.Deliver("b/n", channel); err != nil || delivery.Looped || delivery.Arrived["c/n"] != 1 {
			t.Errorf("%+v, %v", delivery, err)
		}
		s.Settle()
	})
}

// A node reports the loss only of a link over which it has a route.
func TestGatewayOfALinkWithoutRoutesDepartsWithItsReplica(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.Join("a", "1", world.NoExternal)
		s.Join("b", "1")
		s.Join("b", "2")
		s.Settle()
		gateway := s.gateway("b", "a")
		s.cutOff(gateway)
		if bubble.Pass(time.Second); !departed(s.World, gateway.ID()) {
			t.Error("the gateway has not departed")
		}
	})
}

func TestLinkLeavesAGatewayThatCannotBeGivenANewRoute(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(_ *testing.T, s *sites) {
		twoByTwo(s)
		gateway, source := s.gateway("b", "a"), s.gateway("a", "b")
		sibling := s.other(gateway)
		s.cutOff(gateway)
		bubble.Pass(time.Second)
		source.Announce(world.Name("late"))
		bubble.Pass(15 * time.Second)
		s.wantShare(1, sibling, []string{"late"})
	})
}

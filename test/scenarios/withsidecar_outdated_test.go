package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about which routes cost a cut-off gateway its link (protocol H3).

// withAcceptingGateway plays a test in which b and c dial a/n1, which has one sibling. All nodes are held.
func withAcceptingGateway(t *testing.T, play func(t *testing.T, s *sites, gateway *simulator.Node), ofGateway ...func(*simulator.NodeOptions)) {
	t.Helper()
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
		gateway := s.add("a", "n1", ofGateway...)
		s.add("b", "n", world.NoExternal)
		s.add("c", "n", world.NoExternal)
		s.Settle()
		s.add("a", "n2")
		s.Settle()
		play(t, s, gateway)
	})
}

func serviceInstance(id uint64) *dataplanepb.Name {
	return simulator.NewName("org", "ns", "service", id, id)
}

// endNamesDuringCutOff ends an instance and a channel in b, which must cost no link.
func (s *sites) endNamesDuringCutOff(gateway *simulator.Node) {
	s.t.Helper()
	s.Network.Node("b/n").Announce(serviceInstance(1))
	s.each(room.Join, "a/n2", "b/n")
	s.Settle()
	s.Isolate(gateway, true)
	bubble.Pass(time.Minute)
	s.Network.Node("b/n").Withdraw(serviceInstance(1))
	s.each(room.Leave, "b/n", "a/n2")
	if bubble.Pass(time.Minute); s.gateway("a", "b") != gateway {
		s.t.Fatal("names that have only ended cost a link")
	}
}

func TestCutOffGatewayLosesTheRouteToAnEndedInstanceThatMisleads(t *testing.T) {
	suite.Long(t)
	for _, restartsAt := range []string{"c/n", "a/n2"} {
		t.Run(restartsAt, func(t *testing.T) {
			withAcceptingGateway(t, func(t *testing.T, s *sites, gateway *simulator.Node) {
				s.endNamesDuringCutOff(gateway)
				stale := world.Key(serviceInstance(1)).String() + " over " + s.Link("a", "b").ID
				s.Network.Node(restartsAt).Announce(serviceInstance(2))
				if bubble.Pass(15 * time.Second); world.Routes(gateway)[stale] {
					t.Error("new sessions still go to the instance that has ended")
				}
				s.expectGap(0, "a/n1", "a/n2", "b/n", "c/n")
				s.Isolate(gateway, false)
				s.Settle()
			})
		})
	}
}

// The gateway would keep the old connection, and the route with it.
func TestCutOffGatewayKeepsADialledLinkToAnEndedInstance(t *testing.T) {
	suite.Long(t)
	withGatewayOfThree(t, world.Options{}, func(_ *testing.T, s *sites, gateway *simulator.Node) {
		s.endNamesDuringCutOff(gateway)
		s.steady(func() {
			s.Network.Node("a/n2").Announce(serviceInstance(2))
			bubble.Pass(time.Minute)
			s.Isolate(gateway, false)
		}, "a/n1", "a/n2", "b/n")
	})
}

func TestCutOffGatewayKeepsItsLinksIfTreesChangeBeforeASiblingAnswers(t *testing.T) {
	suite.Long(t)
	withGatewayOfThree(t, world.Options{}, func(_ *testing.T, s *sites, gateway *simulator.Node) {
		s.each(func(node *simulator.Node) { s.Isolate(node, true) }, "a/n3", "a/n2", "a/n1")
		s.SetTopology(world.Segment("all", triangle...))
		bubble.Pass(time.Minute)
		s.steady(func() {
			s.each(func(node *simulator.Node) { s.Isolate(node, false) }, "a/n3", "a/n2")
			bubble.Pass(time.Minute)
			s.Isolate(gateway, false)
		}, "a/n1", "a/n2", "a/n3", "b/n", "c/n")
	})
}

func TestCutOffGatewayLosesAnOlderSurplusRouteThatARuleForbids(t *testing.T) {
	withAcceptingGateway(t, func(t *testing.T, s *sites, gateway *simulator.Node) {
		s.each(room.Join, "c/n")
		s.each(room.Join, "a/n1", "b/n")
		s.each(room.Leave, "a/n1")
		s.each(room.Abandon, "b/n")
		s.Settle()
		s.Isolate(gateway, true)
		if bubble.Pass(time.Minute); !s.routesRoom("a", "b") {
			t.Fatal("there is no surplus route before the rule")
		}
		surplus := world.Key(room[0]).String() + " over " + s.Link("a", "b").ID
		s.SetRules(&slimcppb.NameRule{Match: "org/channel/*", Announce: &slimcppb.GroupList{Groups: []string{"a", "c"}}})
		if bubble.Pass(15 * time.Second); world.Routes(gateway)[surplus] || s.gateway("a", "c") != gateway {
			t.Errorf("the links are %v", s.Network.Links())
		}
		s.Isolate(gateway, false)
		s.Settle()
	}, forgetsByHashes)
}

// No route of the gateway is outdated, since b announces nothing.
func TestCutOffGatewayLosesABrokenLinkWithoutRoutes(t *testing.T) {
	withGatewayOfThree(t, world.Options{}, func(t *testing.T, s *sites, gateway *simulator.Node) {
		peer := s.Network.Node("b/n")
		for _, name := range peer.Names() {
			peer.Withdraw(name)
		}
		s.Settle()
		s.Isolate(gateway, true)
		bubble.Pass(time.Minute)
		s.Network.Break(s.Link("a", "b").ID)
		if bubble.Pass(time.Minute); s.gateway("a", "b") == gateway || s.gateway("a", "c") != gateway {
			t.Errorf("the links are %v", s.Network.Links())
		}
	})
}

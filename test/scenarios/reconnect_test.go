package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about a gateway without a sidecar that waits 2 s before it reconnects (protocol D10).

func withDefaultRetries(options *simulator.NodeOptions) { options.Retries = simulator.DefaultRetries }

// withWaitingGateway plays a test in which the sites a and c have dialled b/n1, whose sibling is b/n2.
func withWaitingGateway(t *testing.T, options world.Options, play func(t *testing.T, s *sites, gateway *simulator.Node)) {
	t.Helper()
	withSites(t, options, []string{"a~b", "b~c"}, func(t *testing.T, s *sites) {
		gateway := s.add("b", "n1", withDefaultRetries)
		s.add("a", "n", world.NoExternal)
		s.add("c", "n", world.NoExternal)
		s.Settle()
		s.add("b", "n2", withDefaultRetries)
		s.Settle()
		play(t, s, gateway)
	})
}

// departsAfter returns how long a node takes to depart.
func (s *sites) departsAfter(node *simulator.Node) time.Duration {
	began := time.Now()
	for !departed(s.World, node.ID()) && time.Since(began) < time.Minute {
		bubble.Pass(sampleStep)
	}
	return time.Since(began)
}

func TestAcceptedLinksStayWhileTheirNodeReconnects(t *testing.T) {
	short := world.DefaultGraces()
	short.FailoverMs, short.DepartureMs = 100, 1000
	for name, options := range map[string]world.Options{
		"defaults":     {},
		"short graces": {Graces: short},
		"no keepalive": {Enforced: &slimcppb.EnforcedConnection{NoKeepalive: true}},
	} {
		t.Run(name, func(t *testing.T) {
			withWaitingGateway(t, options, func(t *testing.T, s *sites, gateway *simulator.Node) {
				before := linkIDs(s.World)
				for range 2 {
					gateway.CloseStream()
					s.expectGap(0, "a/n", "c/n", "b/n2")
				}
				if after := linkIDs(s.World); after != before {
					t.Errorf("the links were %s and are %s", before, after)
				}
			})
		})
	}
}

func TestALinkThatIsDownMovesWhileTheOthersStay(t *testing.T) {
	withWaitingGateway(t, world.Options{}, func(t *testing.T, s *sites, gateway *simulator.Node) {
		working := s.Link("a", "b").ID
		s.Isolate(gateway, true)
		gateway.RefuseConnections(true)
		s.Network.Break(s.Link("b", "c").ID)
		bubble.Pass(3 * time.Second)
		if err := s.arrive("c/n", "b/n2"); err != nil || s.Link("a", "b").ID != working {
			t.Errorf("the links are %s: %v", linkIDs(s.World), err)
		}
	})
}

func TestRoutesDoNotAvoidATransitNodeThatReconnects(t *testing.T) {
	withSites(t, world.Options{}, ring, func(t *testing.T, s *sites) {
		s.add("a", "n", world.NoExternal)
		s.add("c", "n", world.NoExternal)
		s.add("b", "n", withDefaultRetries)
		s.add("d", "n", withDefaultRetries)
		s.Settle()
		s.Network.Node("b/n").CloseStream()
		s.throughout(5*time.Second, func() error {
			if s.Link("a", "b").Avoided {
				t.Fatal("routes avoid a link that works")
			}
			return s.arrive("a/n", "c/n")
		})
	})
}

func TestAGatewayThatHasDiedIsNotWaitedFor(t *testing.T) {
	const failoverGrace = time.Second
	for name, die := range map[string]func(*sites, *simulator.Node){
		"its neighbours report it": func(_ *sites, gateway *simulator.Node) { gateway.Kill() },
		"only a neighbour's list shows it": func(s *sites, gateway *simulator.Node) {
			s.each(func(n *simulator.Node) { n.WithdrawLate(simulator.Lateness{OnTheWay: 10 * time.Second}) }, "a/n", "c/n")
			gateway.CloseStream()
			bubble.Pass(200 * time.Millisecond) // The sibling has answered by now.
			gateway.Kill()
		},
		"only its sibling shows it": func(s *sites, gateway *simulator.Node) {
			s.Network.Block("a", "b", true)
			s.Network.Block("c", "b", true)
			gateway.Kill()
		},
		"its sibling shows it a moment later": func(s *sites, gateway *simulator.Node) {
			s.Network.Block("a", "b", true)
			s.Network.Block("c", "b", true)
			gateway.CloseStream()
			bubble.Pass(200 * time.Millisecond)
			gateway.Kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWaitingGateway(t, world.Options{}, func(t *testing.T, s *sites, gateway *simulator.Node) {
				die(s, gateway)
				if took := s.departsAfter(gateway); took > failoverGrace+2*sampleStep {
					t.Errorf("the gateway departs after %v", took)
				}
			})
		})
	}
}

func TestAGatewayThatDoesNotReconnectLosesItsLinks(t *testing.T) {
	withWaitingGateway(t, world.Options{}, func(t *testing.T, s *sites, gateway *simulator.Node) {
		s.Isolate(gateway, true)
		if took := s.departsAfter(gateway); took < 5*time.Second || took > 5*time.Second+2*sampleStep {
			t.Errorf("the gateway departs after %v", took)
		}
		s.expectGap(3*time.Second, "a/n", "c/n", "b/n2")
	})
}

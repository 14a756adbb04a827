package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about what a held node keeps while it is cut off (protocol H3, X3).

// withGatewayOfThree plays a test in which a/n1 dials b and c, and has two siblings. All nodes are held.
func withGatewayOfThree(t *testing.T, options world.Options, play func(t *testing.T, s *sites, gateway *simulator.Node)) {
	t.Helper()
	withSites(t, options, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
		gateway := s.add("a", "n1", world.NoExternal)
		s.addGroups("b", "c")
		s.add("a", "n2", world.NoExternal)
		s.add("a", "n3", world.NoExternal)
		s.Settle()
		play(t, s, gateway)
	})
}

func TestCutOffGatewayKeepsTheLinksThatItDialled(t *testing.T) {
	suite.Long(t)
	withGatewayOfThree(t, world.Options{}, func(_ *testing.T, s *sites, gateway *simulator.Node) {
		s.each(room.Join, "a/n2", "b/n")
		s.steady(func() {
			s.Isolate(gateway, true)
			bubble.Pass(time.Minute)
			s.each(room.Join, "a/n3") // The channel's revision rises, and the gateway's routes stay.
			s.SetTopology(world.Segment("all", "a~b", "a~c", "b~d"))
			bubble.Pass(time.Minute)
			s.Isolate(gateway, false)
		}, "a/n1", "a/n2", "a/n3", "b/n", "c/n")
	})
}

func TestCutOffGatewayLosesOnlyTheLinkThatNeedsIt(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for name, change := range map[string]func(*sites){
		"it is down":       func(s *sites) { s.Network.Break(s.Link("a", "b").ID) },
		"it lacks a route": func(s *sites) { s.Network.Node("b/n").Announce(world.Name("new")) },
		"a rule takes a route from it": func(s *sites) {
			s.SetRules(&slimcppb.NameRule{Match: "org/ns/private", Export: &slimcppb.GroupList{}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGatewayOfThree(t, world.Options{}, func(t *testing.T, s *sites, gateway *simulator.Node) {
				s.Network.Node("b/n").Announce(world.Name("private"))
				s.Converge()
				s.Isolate(gateway, true)
				bubble.Pass(time.Minute)
				change(s)
				if s.expectGap(0, "a/n1", "a/n2", "a/n3", "c/n"); s.gateway("a", "b") == gateway || s.gateway("a", "c") != gateway {
					t.Errorf("the links are %v", s.Network.Links())
				}
				s.expectGap(0, "a/n1", "a/n2", "a/n3", "b/n", "c/n")
				s.Isolate(gateway, false)
				s.Settle()
			})
		})
	}
}

// The old connection ends while the sibling offers its names, so the third node would keep its routes to the gateway.
func TestFormerGatewayLeavesNoStaleRouteWhenItsSidecarLetsGo(t *testing.T) {
	suite.Long(t)
	for name, end := range map[string]func(*sites, *simulator.Node){
		"the sidecar restarts": func(s *sites, node *simulator.Node) { s.StopSidecar(node); s.StartSidecar(node) },
		"the hold ends":        func(*sites, *simulator.Node) { bubble.Pass(5 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			withGatewayOfThree(t, holdFor(5*time.Minute), func(t *testing.T, s *sites, gateway *simulator.Node) {
				s.Isolate(gateway, true)
				bubble.Pass(time.Second)
				s.Network.Node("b/n").Announce(world.Name("new"))
				if bubble.Pass(time.Minute); s.gateway("a", "b") == gateway {
					t.Fatal("the link has not moved")
				}
				end(s, gateway)
				s.expectGap(0, "a/n2", "a/n3", "b/n")
			})
		})
	}
}

// A static peer with a lower id also lists a sibling that is dead.
func TestCutOffGatewayWithoutItsLinkStaysIfItLives(t *testing.T) {
	suite.Long(t)
	blip := func(after time.Duration) func(*sites, *simulator.Node) {
		return func(s *sites, gateway *simulator.Node) {
			s.Isolate(gateway, true)
			bubble.Pass(after)
			s.Network.Break(s.Link("a", "b").ID)
		}
	}
	kill := func(s *sites, gateway *simulator.Node) { s.KillSidecar(gateway); gateway.Kill() }
	for name, c := range map[string]struct {
		sibling string
		fault   func(*sites, *simulator.Node)
		stays   bool
	}{
		"a later blip, lower sibling":    {"m", blip(5 * time.Second), true},
		"a later blip, higher sibling":   {"o", blip(5 * time.Second), true},
		"a blip at once, higher sibling": {"o", blip(0), true},
		"killed, lower sibling":          {"m", kill, false},
		"killed, higher sibling":         {"o", kill, false},
		"no power, lower sibling":        {"m", (*sites).PowerOff, false},
	} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				s.changes = append(s.changes, world.WithSidecar, withServerKeepalive, withStaticPeers)
				gateway := s.add("b", "n")
				s.add("a", "n", world.NoExternal)
				s.Settle()
				s.add("b", c.sibling)
				s.Settle()
				c.fault(s, gateway)
				if bubble.Pass(30 * time.Second); departed(s.World, gateway.ID()) == c.stays {
					t.Fatalf("the gateway is %+v", s.Record(gateway.ID()))
				}
				if c.stays {
					s.expectGap(0, "a/n", "b/n", "b/"+c.sibling)
				}
			})
		})
	}
}

func TestRestoreKeepsTheRoutesOfASiteThatReturnsLate(t *testing.T) {
	suite.Long(t)
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
		a, late, c := s.Join("a", "n", s.changes...), s.Join("b", "n", s.changes...), s.Join("c", "n", s.changes...)
		s.Settle()
		saved := s.Save()
		for _, node := range []*simulator.Node{a, late, c} {
			node.Announce(world.Name(node.ID()))
			node.Announce(world.Name("ends at " + node.ID()))
		}
		s.each(room.Join, "a/n", "b/n")
		s.Settle()
		s.steady(func() {
			s.Isolate(late, true)
			s.Outage(func() {
				late.Withdraw(world.Name("ends at b/n"))
				c.Withdraw(world.Name("ends at c/n"))
			})
			s.ForceRestore(saved)
			bubble.Pass(time.Minute)
			if world.Routes(a)[world.Key(world.Name("ends at c/n")).String()+" over "+s.Link("a", "c").ID] {
				t.Error("a route to another site waits for the late one")
			}
			s.Resign()
			s.Lead()
			if bubble.Pass(20 * time.Minute); !s.routesRoom("a", "b") {
				t.Error("the late site's member has lost its channel")
			}
			s.Isolate(late, false)
		}, "a/n", "b/n", "c/n") // The fleet settles only if the late site's ended name has lost its routes.
	})
}

// While the link's other end has no session, nobody knows whether the link has outlasted the stream.
func TestKilledGatewayDepartsThoughItsLinkWasUnknownAtFirst(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive, withStaticPeers)
		gateway, far := s.add("b", "n"), s.add("a", "n", world.NoExternal)
		s.Settle()
		s.add("b", "m")
		s.Settle()
		s.Isolate(far, true)
		bubble.Pass(time.Second)
		s.KillSidecar(gateway)
		gateway.Kill()
		bubble.Pass(10 * time.Second)
		s.Isolate(far, false)
		if bubble.Pass(time.Minute); !departed(s.World, gateway.ID()) {
			t.Errorf("the gateway is %+v", s.Record(gateway.ID()))
		}
	})
}

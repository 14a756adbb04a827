package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func lookupsTake(d time.Duration) func(*simulator.NodeOptions) {
	return func(options *simulator.NodeOptions) { options.LookupTime = d }
}

func withTLS12(options *simulator.NodeOptions) { options.TLSRequired, options.TLS12 = true, true }

// neverSilent lets time pass, and fails the test if one of the nodes is taken for silent meanwhile.
func (s *sites) neverSilent(period time.Duration, ids ...string) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < period; bubble.Pass(100 * time.Millisecond) {
		for _, id := range ids {
			if s.Record(id).Silent {
				s.t.Fatalf("node %s is taken for silent after %v", id, time.Since(began))
			}
		}
	}
}

// With a way around the pair there is no last attempt, which would use the node's own timeout.
func TestSlowLookupDelaysALinkButDoesNotPreventIt(t *testing.T) {
	onBothKinds(t, []string{"a~b", "a~c", "b~c"}, func(t *testing.T, s *sites) {
		s.addGroups("b", "c")
		bubble.Pass(30 * time.Second) // a new leader takes nobody for silent
		s.add("a", "n", lookupsTake(5*time.Second), world.NoExternal)
		s.neverSilent(40*time.Second, "a/n")
		for _, peer := range []string{"b", "c"} {
			if link := s.Link("a", peer); link.Status != fsm.LinkApplied {
				t.Errorf("the link is %+v", link)
			}
		}
		s.expectGap(0, "a/n", "b/n", "c/n")
	})
}

func withBoundedDials(options *simulator.NodeOptions) { options.BoundedDials = true }

// The files of "group join" give the real dial 2 s.
func TestRealDialGetsTheTimeThatItsTestNeeded(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.add("b", "n", withTLS)
		bubble.Pass(30 * time.Second)
		s.add("a", "n", lookupsTake(5*time.Second), withBoundedDials, world.NoExternal)
		s.neverSilent(16*time.Second, "a/n")
		s.expectGap(0, "a/n", "b/n")
	})
}

// Each attempt of the real dial begins with a lookup, so together they outlast the limit of silence.
func TestSlowLookupsAndAWrongCertificateSilenceNobody(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.add("b", "n", withTLS).SpoilCertificate(true)
		bubble.Pass(30 * time.Second)
		s.add("a", "n", lookupsTake(7*time.Second), withBoundedDials, world.NoExternal)
		s.neverSilent(time.Minute, "a/n")
	})
}

func TestSiteWithoutAWorkingLinkTriesAgainWithinFiveSeconds(t *testing.T) {
	suite.Long(t)
	for closed := 75 * time.Second; closed < 80*time.Second; closed += 2 * time.Second {
		onBothKinds(t, []string{"a~h1", "a~h2"}, func(_ *testing.T, s *sites) {
			s.add("h1", "n").RefuseConnections(true)
			second := s.add("h2", "n")
			second.RefuseConnections(true)
			s.add("a", "n", world.NoExternal)
			bubble.Pass(closed)
			second.RefuseConnections(false)
			s.expectGap(4*time.Second, "a/n", "h2/n")
		})
	}
}

// Without a sidecar's word each of these dials takes 8 s, so the others are always due.
func TestRedialsOfAnIsolatedSiteAlternate(t *testing.T) {
	hubs := []string{"h1", "h2", "h3"}
	for _, cured := range hubs {
		withSites(t, world.Options{}, []string{"a~h1", "a~h2", "a~h3"}, func(_ *testing.T, s *sites) {
			for _, hub := range hubs {
				s.add(hub, "n")
				s.Network.Block("a", hub, true)
			}
			s.add("a", "n", withBoundedDials, world.NoExternal)
			bubble.Pass(5 * time.Minute)
			s.Network.Block("a", cured, false)
			s.expectGap(25*time.Second, "a/n", cured+"/n")
		})
	}
}

// While a node has routes that a dial would hold back, it dials seldom.
func TestBackOffEndsWithTheLastWorkingLink(t *testing.T) {
	onBothKinds(t, []string{"a~h1", "a~h2"}, func(t *testing.T, s *sites) {
		first, second := s.add("h1", "n"), s.add("h2", "n")
		second.RefuseConnections(true)
		s.add("a", "n", world.NoExternal)
		bubble.Pass(80 * time.Second)
		if link := s.Link("a", "h2"); link.Failures > 10 {
			t.Errorf("the link is %+v", link)
		}
		second.RefuseConnections(false)
		first.RefuseConnections(true)
		s.Network.Break(s.Link("a", "h1").ID)
		s.expectGap(4*time.Second, "a/n", "h2/n")
	})
}

// If the node were taken for silent, its link would go back and forth between the siblings.
func TestSlowerLookupNeedsTheTimeout(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.Enforce(&slimcppb.EnforcedConnection{TimeoutMs: new(uint32(20_000))})
		s.addGroups("b")
		bubble.Pass(30 * time.Second)
		s.add("a", "n1", lookupsTake(15*time.Second), world.NoExternal)
		s.add("a", "n2", lookupsTake(15*time.Second), world.NoExternal)
		s.neverSilent(35*time.Second, "a/n1", "a/n2")
		s.expectGap(0, "a/n1", "a/n2", "b/n")
	})
}

func TestLinkOfTLS12IsMadeThroughElections(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(_ *testing.T, s *sites) {
		s.add("b", "n", withTLS12)
		s.add("a", "n", withTLS12, world.NoExternal)
		for range 3 { // no leader sees two tests
			bubble.Pass(2500 * time.Millisecond)
			s.Resign()
			s.Lead()
		}
		s.expectGap(3*time.Second, "a/n", "b/n")
	})
}

// Each later dial of the four dead endpoints holds the node up for 8 s.
func TestDeadEndpointsDelayNoDetourAndSilenceNobody(t *testing.T) {
	suite.Long(t)
	links := []string{"a~b"}
	for i := range 4 {
		links = append(links, fmt.Sprintf("a~x%d", i), fmt.Sprintf("b~x%d", i))
	}
	onBothKinds(t, links, func(t *testing.T, s *sites) {
		s.add("a", "n", world.NoExternal)
		s.addGroups("b", "x0", "x1", "x2", "x3")
		bubble.Pass(30 * time.Second)
		cut := func(group string) {
			s.Network.Break(s.Link("a", group).ID)
			s.Network.Block("a", group, true)
		}
		cut("x0")
		s.expectGap(6*time.Second, "a/n", "x0/n")
		for _, group := range []string{"x1", "x2", "x3"} {
			cut(group)
			s.neverSilent(15*time.Second, "a/n")
		}
		s.neverSilent(30*time.Second, "a/n")
		for i := range 5 {
			name := fmt.Sprint("new", i)
			s.Network.Node("b/n").Announce(world.Name(name))
			s.neverSilent(9*time.Second, "a/n")
			if s.Network.Share("a/n", world.Name(name)) < 1 {
				t.Fatalf("the route of %s has waited for more than one dial", name)
			}
		}
	})
}

func TestDifferentVersionsOfTLSHangADiallerWithoutABound(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.add("b", "n", withTLS12)
		s.add("a", "n", world.NoExternal)
		bubble.Pass(time.Minute)
		if link := s.Link("a", "b"); link.HungAt == 0 {
			t.Errorf("the state does not know of the hung dial: %+v", link)
		}
	})
}

// The gateway's stream outlasts its link, so the first dial fails while the node still seems well.
func TestNoRedialToAGatewayWithoutPowerDelaysItsSibling(t *testing.T) {
	onBothKinds(t, []string{"a~b"}, func(_ *testing.T, s *sites) {
		podsAndNames(s, "b")
		s.Network.Break(s.Link("a", "b").ID)
		s.expectGap(4*time.Second, "b/n", failOver(s))
	})
}

// The back-off reaches a minute, so a step that is lost to the wrong version of TLS is a long outage.
func TestFirstRedialAfterAnOutageMakesATLSLink(t *testing.T) {
	for name, version := range map[string]func(*simulator.NodeOptions){"1.3": withTLS, "1.2": withTLS12} {
		for _, failures := range []uint32{1, 2} {
			t.Run(fmt.Sprint(name, " after ", failures), func(t *testing.T) {
				withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
					b := s.add("b", "n", version)
					s.add("a", "n", version, world.NoExternal)
					s.Settle()
					b.RefuseConnections(true)
					s.Network.Break(s.Link("a", "b").ID)
					for end := time.Now().Add(time.Minute); s.arrive("a/n", "b/n") != nil; bubble.Pass(sampleStep) {
						link := s.Link("a", "b")
						if link.Failures > failures || time.Now().After(end) {
							t.Fatalf("the link is %+v", link)
						}
						b.RefuseConnections(link.Failures < failures)
					}
				})
			})
		}
	}
}

// The node's answers are lost on their way to the leader, and it accepts links all the same.
func TestRedialWaitsForASignOfLifeOnlyForAWhile(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		b := s.add("b", "n")
		s.add("a", "n", world.NoExternal)
		s.Settle()
		s.Taps.Set(slowNode("b/n", time.Minute))
		b.RefuseConnections(true)
		s.Network.Break(s.Link("a", "b").ID)
		s.Eventually("a dial fails", 10*time.Second, func() error {
			if link := s.Link("a", "b"); link.Status != fsm.LinkFailed {
				return fmt.Errorf("the link is %v", link.Status)
			}
			return nil
		})
		b.RefuseConnections(false)
		bubble.Pass(18 * time.Second)
		if link := s.Link("a", "b"); link.Status == fsm.LinkFailed {
			t.Errorf("the link is %+v", link)
		}
	})
}

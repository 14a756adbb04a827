package scenarios_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about the routes that the members of channels leave behind (protocol N13).

var (
	triangle = []string{"a~b", "a~c", "b~c"}
	room     = world.NewChannel("room", "host")
)

// withoutPins is withSites for nodes at which pins are of no use, so that every channel leaves routes behind.
func withoutPins(t *testing.T, options world.Options, links []string, play func(*testing.T, *sites)) {
	t.Helper()
	withSites(t, options, links, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, forgetsByHashes)
		play(t, s)
	})
}

func forgetsByHashes(options *simulator.NodeOptions) { options.ForgetsByHashes = true }

// each does something at some nodes, half a second apart.
func (s *sites) each(do func(*simulator.Node), ids ...string) {
	for _, id := range ids {
		do(s.Network.Node(id))
		bubble.Pass(500 * time.Millisecond)
	}
}

// visit lets a member join the room and leave again at some nodes, which can then delete none of its routes.
func (s *sites) visit(ids ...string) {
	s.each(room.Join, ids...)
	s.each(room.Leave, ids...)
}

// replaced returns how many of some links have ended.
func (s *sites) replaced(before []simulator.Link) int {
	now := s.Network.Links()
	return len(slices.DeleteFunc(slices.Clone(before), func(link simulator.Link) bool { return slices.Contains(now, link) }))
}

// routesRoom reports whether a group sends the room's messages to a neighbour.
func (s *sites) routesRoom(group, peer string) bool {
	return world.Routes(s.gateway(group, peer))[world.Key(room[0]).String()+" over "+s.Link(group, peer).ID]
}

func (s *sites) expectNoFinding() {
	s.t.Helper()
	status, err := operatorOf(s.World).Convergence(callContext(s.t), &slimcppb.ConvergenceRequest{Verbose: true})
	if err != nil || !status.GetConverged() || len(status.GetCauses()) > 0 {
		s.t.Errorf("status says %v, %v", status, err)
	}
}

func TestChannelKeepsItsLinkWhenMembersLeave(t *testing.T) {
	withoutPins(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.addGroups("a", "b")
		s.steady(func() {
			s.each(room.Join, "a/n")
			for range 3 {
				s.visit("a/n", "b/n")
				bubble.Pass(time.Minute)
			}
		}, "a/n", "b/n")
		if s.expectNoFinding(); !s.routesRoom("a", "b") {
			t.Error("the simulated node has deleted a route that a real one cannot")
		}
	})
}

// Whoever leaves first, the tree gets another root for a moment. A name comes back with its old ids, or with new ones.
func TestChannelsThatComeAndGoInAMeshKeepTheirLinks(t *testing.T) {
	suite.Long(t)
	ids := []string{"a/n", "b/n", "c/n"}
	withoutPins(t, world.Options{}, triangle, func(_ *testing.T, s *sites) {
		s.addGroups("a", "b", "c")
		s.steady(func() {
			for i := range 12 {
				joins, leaves := slices.Concat(ids[i%3:], ids[:i%3]), slices.Concat(ids[i/4:], ids[:i/4])
				channel := world.NewChannel(fmt.Sprint("call-", i%2), fmt.Sprint("caller-", i))
				s.each(channel.Join, joins[0])
				bubble.Pass(20 * time.Second)
				s.each(channel.Join, joins[1:]...)
				s.each(channel.Leave, leaves...)
			}
		}, ids...)
		s.expectNoFinding()
	})
}

func TestChannelThatCirclesLosesOneLinkAfterFiveSeconds(t *testing.T) {
	suite.Long(t)
	for name, c := range map[string]struct {
		links  []string
		change func(*sites)
	}{
		"a new link": {chain, func(s *sites) { s.SetTopology(world.Segment("all", triangle...)) }},
		"a new root": {triangle, func(s *sites) { room.Leave(s.Network.Node("a/n")) }},
	} {
		t.Run(name, func(t *testing.T) {
			withoutPins(t, world.Options{}, c.links, func(t *testing.T, s *sites) {
				s.addGroups("a", "b", "c")
				before := s.Network.Links()
				s.each(room.Join, "a/n", "b/n", "c/n")
				s.visit("a/n", "b/n", "c/n")
				bubble.Pass(time.Minute)
				c.change(s)
				for range 4 { // Members that come and go must not put the end of the circle off.
					s.visit("b/n")
				}
				if len(s.Echoes()) == 0 || s.replaced(before) > 0 {
					t.Fatalf("after 4 s, %d links are replaced, and the echoes are %v", s.replaced(before), s.Echoes())
				}
				for range 4 {
					s.visit("b/n")
				}
				if echoes := s.Echoes(); len(echoes) > 0 {
					t.Errorf("after 8 s: %v", echoes)
				}
				if s.Settle(); s.replaced(before) != 1 {
					t.Errorf("%d links are replaced", s.replaced(before))
				}
			})
		})
	}
}

// The former root keeps routes to both members, but they send it nothing.
func TestChannelKeepsARouteThatNoMemberUses(t *testing.T) {
	withoutPins(t, world.Options{}, triangle, func(t *testing.T, s *sites) {
		s.addGroups("a", "b", "c")
		s.steady(func() {
			s.each(room.Join, "a/n", "b/n", "c/n")
			s.each(room.Leave, "a/n")
		}, "a/n", "b/n", "c/n")
		if !s.routesRoom("a", "b") || !s.routesRoom("a", "c") {
			t.Error("the former root has no surplus route")
		}
	})
}

func TestChannelLosesARouteThatIsForbidden(t *testing.T) {
	suite.Long(t)
	only := func(groups ...string) *slimcppb.GroupList { return &slimcppb.GroupList{Groups: groups} }
	rule := func(announce, export *slimcppb.GroupList) func(*sites) {
		return func(s *sites) {
			s.SetRules(&slimcppb.NameRule{Match: "org/channel/*", Announce: announce, Export: export})
		}
	}
	apart := func(s *sites) { s.SetTopology(world.Segment("left", "a~b"), world.Segment("right", "b~c")) }
	for name, c := range map[string]struct {
		members  []string
		change   func(*sites)
		from, to string
		goes     bool
	}{
		"a rule refuses a member":         {[]string{"a/n", "c/n"}, rule(only("a", "b"), nil), "b", "c", true},
		"a rule refuses a former member":  {[]string{"a/n"}, rule(only("a", "b"), nil), "b", "c", true},
		"a rule ends the export":          {[]string{"a/n"}, rule(nil, only("b")), "c", "b", true},
		"a rule allows the former member": {[]string{"a/n"}, rule(only("a", "c"), only("a", "c")), "a", "b", false},
		"a segment keeps messages in":     {[]string{"a/n"}, apart, "b", "c", true},
		"a segment keeps messages out":    {[]string{"a/n"}, apart, "c", "b", true},
		"the member is in both segments":  {[]string{"b/n"}, apart, "b", "c", false},
	} {
		t.Run(name, func(t *testing.T) {
			withoutPins(t, world.Options{}, chain, func(t *testing.T, s *sites) {
				s.addGroups("a", "b", "c")
				s.each(room.Join, c.members...)
				s.visit("b/n", "a/n", "c/n")
				if bubble.Pass(time.Minute); !s.routesRoom(c.from, c.to) {
					t.Fatal("there is no such route before the change")
				}
				before := s.Network.Links()
				c.change(s)
				if bubble.Pass(2 * time.Second); s.routesRoom(c.from, c.to) == c.goes {
					t.Errorf("the route is there after 2 s: %t", c.goes)
				}
				if s.Settle(); s.replaced(before) != map[bool]int{true: 1}[c.goes] {
					t.Errorf("%d links are replaced", s.replaced(before))
				}
			})
		})
	}
}

// While the channel closes, the last tenant's messages could reach the other one for a moment.
func TestChannelOfAHubAndItsTenantsClosesWithoutANewLink(t *testing.T) {
	withoutPins(t, world.Options{}, chain, func(_ *testing.T, s *sites) {
		s.SetTopology(world.Segment("left", "a~b"), world.Segment("right", "b~c"))
		s.addGroups("a", "b", "c")
		s.steady(func() {
			s.each(room.Join, "b/n", "a/n", "c/n")
			s.visit("c/n")
			bubble.Pass(time.Minute)
			s.each(room.Leave, "b/n", "a/n")
			bubble.Pass(2 * time.Second)
			s.each(room.Leave, "c/n")
		}, "a/n", "b/n")
	})
}

func TestChannelIsUncertainAfterAnElection(t *testing.T) {
	suite.Long(t)
	for name, c := range map[string]struct {
		stay     []string
		replaced int
	}{"one member": {[]string{"a/n"}, 1}, "two members": {[]string{"a/n", "b/n"}, 0}, "no member": {nil, 0}} {
		t.Run(name, func(t *testing.T) {
			withoutPins(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
				s.addGroups("a", "b", "c")
				before := s.Network.Links()
				s.each(room.Join, c.stay...)
				s.visit("a/n", "c/n")
				s.Resign()
				s.Lead()
				if s.Settle(); s.replaced(before) != c.replaced {
					t.Errorf("%d links are replaced, want %d", s.replaced(before), c.replaced)
				}
			})
		})
	}
}

// Applications with a fixed identity move from a to b and back, each time with an overlap.
func TestSharedIdentitiesAreNoChannel(t *testing.T) {
	for name, c := range map[string]struct {
		identities int
		within     time.Duration
	}{"one": {1, 2 * time.Second}, "two, of which one ends": {2, 14 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			withoutPins(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				s.addGroups("a", "b")
				start := func(node *simulator.Node) {
					for _, name := range room[:c.identities] {
						node.Announce(name)
					}
				}
				s.each(start, "a/n", "b/n")
				s.each(room.Leave, "a/n")
				s.each(start, "a/n")
				s.each(room.Leave, "b/n")
				s.Network.Node("a/n").Withdraw(room[1])
				bubble.Pass(c.within)
				if share := s.Network.Share("a/n", room[0]); share < 1 {
					t.Errorf("%v of the messages reach the application", share)
				}
			})
		})
	}
}

// A node with siblings would wait for the end of its surplus route before it sets another.
func TestChannelReachesANewMemberAtOnceBesideASurplusRoute(t *testing.T) {
	withoutPins(t, world.Options{}, []string{"h~*"}, func(t *testing.T, s *sites) {
		// Only n2 can be dialled, and b cannot be. So n1 is the gateway to a, and n2 to b.
		s.add("h", "n1", world.NoExternal)
		s.addGroups("a")
		s.add("h", "n2")
		s.add("h", "n3", world.NoExternal)
		s.add("b", "n", world.NoExternal)
		if s.Settle(); s.gateway("h", "a") == s.gateway("h", "b") {
			t.Fatal("the hub has only one gateway")
		}
		s.steady(func() {
			s.each(room.Join, "h/n3")
			s.visit("h/n1", "a/n")
			if s.each(room.Join, "b/n"); arrivals(t, s.World, "h/n3", room[0], "b/n") != 1 {
				t.Error("the member in b does not hear the moderator")
			}
		})
	})
}

func TestChannelLeavesNoFindingAboutSiblings(t *testing.T) {
	withoutPins(t, world.Options{}, []string{"b~c"}, func(t *testing.T, s *sites) {
		s.add("c", "n1")
		s.addGroups("b")
		s.add("c", "n2")
		third := s.add("c", "n3")
		s.Settle()
		expectQuiet := func() {
			t.Helper()
			bubble.Pass(time.Minute)
			s.expectNoFinding()
		}
		s.steady(func() {
			s.each(room.Join, "b/n", "c/n1", "c/n2")
			s.each(room.Abandon, "c/n2", "c/n1")
			expectQuiet() // One member is left.
			s.each(room.Abandon, "b/n")
			expectQuiet()
			s.Resign()
			s.Lead()
			expectQuiet()
		}, "b/n", "c/n1", "c/n2", "c/n3")
		if routes := routesOf([]*member{{node: third}}, "org/channel/"); !strings.Contains(routes, "peer(n2)") {
			t.Errorf("the third node has no dead route to its sibling: %s", routes)
		}
	})
}

func TestChannelLosesItsSurplusRouteToAnEvictedSite(t *testing.T) {
	suite.Long(t)
	for name, dialler := range map[string]string{"it dials": "c", "it accepts": "b"} {
		t.Run(name, func(t *testing.T) {
			withoutPins(t, world.Options{}, chain, func(t *testing.T, s *sites) {
				s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
				s.add(dialler, "n", world.NoExternal)
				s.addGroups("a", map[string]string{"b": "c", "c": "b"}[dialler])
				s.each(room.Join, "a/n")
				s.visit("b/n", "a/n", "c/n")
				if bubble.Pass(time.Minute); !s.routesRoom("b", "c") {
					t.Fatal("there is no surplus route before the eviction")
				}
				before, surplus := s.Network.Links(), world.Key(room[0]).String()+" over "+s.Link("b", "c").ID
				s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "c"}}})
				if bubble.Pass(5 * time.Second); world.Routes(s.Network.Node("b/n"))[surplus] {
					t.Error("the channel's messages still go to the evicted site")
				}
				if s.expectGap(0, "a/n", "b/n"); s.replaced(before) != 1 {
					t.Errorf("%d links have ended", s.replaced(before))
				}
			})
		})
	}
}

// The memory limit lowers the bound to 1,000 routes, which keeps the test short.
func TestUndeletableRoutesAreBoundedOverAllLinksOfAHub(t *testing.T) {
	suite.Long(t)
	withoutPins(t, world.Options{}, []string{"h~*"}, func(t *testing.T, s *sites) {
		limit := &slimcppb.NameLimit{Allowed: 5000, Capacity: 5000, MemoryBytes: 64 << 20}
		s.Apply(&slimcppb.Command{Term: s.View().LeaderTerm(), Payload: &slimcppb.Command_NameLimit{NameLimit: limit}})
		hub, a, b := s.Join("h", "n"), s.Join("a", "n", world.NoExternal), s.Join("b", "n", world.NoExternal)
		s.Settle()
		before := s.Network.Links()
		leaveRoutes := func(node *simulator.Node, count int) {
			for i := range count {
				node.Announce(world.Name(fmt.Sprint(count, "-", i)))
			}
			bubble.Pass(5 * time.Second)
			hub.CloseStream() // The hub can then no longer delete these routes.
			bubble.Pass(5 * time.Second)
			for _, name := range node.Names() {
				node.Withdraw(name)
			}
			bubble.Pass(10 * time.Second)
		}
		leaveRoutes(a, 600)
		if leaveRoutes(b, 399); len(world.Routes(hub)) != 999 {
			t.Fatalf("below the bound, the hub keeps %d routes", len(world.Routes(hub)))
		}
		if leaveRoutes(b, 1); len(world.Routes(hub)) != 400 || s.replaced(before) != 1 {
			t.Errorf("at the bound, the hub keeps %d routes, and %d links are replaced", len(world.Routes(hub)), s.replaced(before))
		}
	})
}

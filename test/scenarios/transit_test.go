package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// pendingOverHealthyLinks lists the routes that are not applied, although their link is and both its
// ends are connected.
func pendingOverHealthyLinks(view *fsm.View) (pending []string) {
	for node := range view.Nodes() {
		for link, record := range view.NodeRoutes(node.ID) {
			peer, _ := view.Node(link.PeerOf(node.ID))
			if status, _ := view.StatusOfRoute(link, node, record); status != fsm.RouteApplied && node.Connected() && peer.Connected() {
				pending = append(pending, fmt.Sprintf("%s to %s: %v", node.ID, peer.ID, record.Name))
			}
		}
	}
	return pending
}

func TestRoutesAreConfirmedWhileADeadGroupHasNotDeparted(t *testing.T) {
	topologies := map[string][]string{"ring": ring, "chain": {"a~b", "b~c", "c~d"}, "leaf": {"a~c", "b~c", "c~d"}}
	directions := map[string]func(*simulator.NodeOptions){"dialling": world.NoExternal, "accepting": func(*simulator.NodeOptions) {}}
	for name, pairs := range topologies {
		for direction, option := range directions {
			t.Run(name+" "+direction, func(t *testing.T) {
				withSites(t, world.Options{}, pairs, func(t *testing.T, s *sites) {
					b := s.add("b", "n", option)
					s.changes = append(s.changes, withServerKeepalive)
					s.addGroups("a", "c", "d")
					s.cutOff(b)
					b.PowerOff()
					bubble.Pass(15 * time.Second)
					s.Network.Node("d/n").Announce(world.Name("later"))
					bubble.Pass(time.Second)
					if pending := pendingOverHealthyLinks(s.View()); len(pending) > 0 || departed(s.World, b.ID()) {
						t.Errorf("pending are %v, and b is %v", pending, s.Record(b.ID()).State)
					}
					if link := s.Link("b", "c"); link.Status == fsm.LinkApplied {
						t.Error("the link of the dead group counts as applied")
					}
				})
			})
		}
	}
}

// A silent source reports nothing, just as one without a stream.
func TestExplainFailsForALostLinkOfASilentSource(t *testing.T) {
	for name, lose := range map[string]func(s *sites, acceptor *simulator.Node, link string){
		"before the silence shows": func(s *sites, _ *simulator.Node, link string) { s.Network.Break(link) },
		"afterwards":               func(s *sites, _ *simulator.Node, link string) { bubble.Pass(3 * time.Minute); s.Network.Break(link) },
		"between two silent ends":  func(s *sites, acceptor *simulator.Node, link string) { acceptor.Stall(true); s.Network.Break(link) },
	} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				acceptor, source := s.add("a", "n"), s.add("b", "n", world.NoExternal)
				source.Announce(world.Name("x"))
				s.Settle()
				source.Stall(true)
				lose(s, acceptor, s.Link("a", "b").ID)
				bubble.Pass(3 * time.Minute)
				if got := explainRoute(t, s.World, "org/ns/x", "a"); got.GetWorks() || s.Network.Share("a/n", world.Name("x")) > 0 {
					t.Errorf("%v of the messages arrive: %v", s.Network.Share("a/n", world.Name("x")), got)
				}
			})
		})
	}
}

// A silent node does not report the end of its instance, and deletes no route to one that has ended elsewhere.
func TestExplainDoesNotVouchForSessionsThatComeToASilentNode(t *testing.T) {
	for _, hosts := range [][]string{{"b/n", "c/n"}, {"c/n", "d/n"}} {
		withSites(t, world.Options{}, []string{"b~*"}, func(t *testing.T, s *sites) {
			s.addGroups("a", "b", "c", "d")
			for i, host := range hosts {
				s.Network.Node(host).Announce(simulator.NewName("org", "ns", "service", 0, uint64(i+1)))
			}
			s.Settle()
			s.Network.Node("b/n").Stall(true)
			s.Network.Node("a/n").Announce(world.Name("unanswered"))
			bubble.Pass(3 * time.Minute)
			if got := explainRoute(t, s.World, serviceName, "a"); got.GetReason().String() != "REASON_NODE_SILENT" {
				t.Errorf("with instances on %v: %v", hosts, got)
			}
		})
	}
}

func TestManyNodesThatStopAnsweringTogetherAreNamedInTheEnd(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		for i := range 8 {
			w.Join("a", fmt.Sprint(i))
		}
		w.Settle()
		w.Resign()
		for i := range 8 {
			w.Network.Node(fmt.Sprint("a/", i)).Stall(true)
		}
		w.Lead()
		for _, want := range []bool{false, true} {
			bubble.Pass(4 * time.Minute)
			if got := !w.View().AnyMember("a", func(node *fsm.Node) bool { return !node.Silent }); got != want {
				t.Errorf("all are silent: %t, want %t", got, want)
			}
		}
	})
}

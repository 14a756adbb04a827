package scenarios_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// serviceMesh is a mesh in which groups of one letter run instances of one service.
type serviceMesh struct {
	*world.World
	nodes map[string]*simulator.Node
}

func newServiceMesh(w *world.World, groups string) serviceMesh {
	w.SetTopology(world.Segment("all", "*~*"))
	m := serviceMesh{World: w, nodes: map[string]*simulator.Node{}}
	for group := range strings.SplitSeq(groups, "") {
		m.nodes[group] = w.Join(group, "n")
	}
	w.Settle()
	return m
}

func instanceIn(group string) *dataplanepb.Name {
	return simulator.NewName("org", "ns", "svc", 1, uint64(group[0]))
}

// soon waits, for less than any timer of the reconciler, until the nodes hold these routes and have
// confirmed them. "da" is a route at group d for the instance in a.
func (m serviceMesh) soon(routes string) {
	m.Eventually("the routes are "+routes, 100*time.Millisecond, func() error {
		var held []string
		view := m.View()
		for group, node := range m.nodes {
			for host := range m.nodes {
				for route := range world.Routes(node) {
					if strings.Contains(route, simulator.FormatName(instanceIn(host))) {
						held = append(held, group+host)
					}
				}
			}
			if m.Record(node.ID()).Acked < view.RulesRevision() {
				return fmt.Errorf("%s has not confirmed the rules", node.ID())
			}
			for link, record := range view.NodeRoutes(node.ID()) {
				if view.RouteRevision(link, node.ID(), record) > m.Record(node.ID()).Acked {
					return fmt.Errorf("%s has not confirmed %v", node.ID(), record.Name)
				}
			}
		}
		for tombstone := range view.Tombstones() {
			if !view.RemovalConfirmed(tombstone) {
				return fmt.Errorf("the removal of %v is not confirmed", tombstone.Name)
			}
		}
		if slices.Sort(held); strings.Join(held, " ") != routes {
			return fmt.Errorf("they are %v", held)
		}
		return nil
	})
}

func TestAServiceInThreeGroupsOfAMeshNeverCircles(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		m := newServiceMesh(w, "abcd")
		for _, group := range []string{"b", "c", "a"} {
			m.nodes[group].Announce(instanceIn(group))
			w.Eventually("messages arrive", 100*time.Millisecond, func() error {
				if defects := w.DeliveryDefects(); len(defects) > 0 {
					return fmt.Errorf("%v", defects)
				}
				return nil
			})
		}
		m.soon("ab ac ba bc ca cb da db dc")
		m.nodes["b"].Withdraw(instanceIn("b"))
		m.soon("ac ba bc ca da dc")
		w.Settle()
	})
}

func TestTheNextNearestInstanceTakesOver(t *testing.T) {
	world.Run(t, world.Options{}, func(_ *testing.T, w *world.World) {
		m := newServiceMesh(w, "abc")
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Nearest: true})
		m.nodes["a"].Announce(instanceIn("a"))
		m.soon("ba ca")
		m.nodes["b"].Announce(instanceIn("b"))
		m.soon("ca cb")
		m.nodes["a"].Withdraw(instanceIn("a"))
		m.soon("ab cb")
	})
}

// A nearer instance takes a route away, and leaves no tombstone that a new leader could go by.
func TestANewLeaderRemovesTheRouteToAFartherInstanceAtOnce(t *testing.T) {
	options := world.Options{Reconciler: reconciler.Options{LongList: 1, ReconcilePeriod: 24 * time.Hour}}
	world.Run(t, options, func(_ *testing.T, w *world.World) {
		bubble.Pass(time.Second) // the leadership begins before any session
		m := newServiceMesh(w, "ab")
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Nearest: true})
		m.nodes["a"].Announce(instanceIn("a"))
		m.soon("ba")
		bubble.Pass(10 * time.Second)
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			call.Command = nil
			return func(*southbound.Answer) { bubble.Pass(2 * time.Second) }
		})
		m.nodes["b"].Announce(instanceIn("b"))
		bubble.Pass(500 * time.Millisecond)
		w.Resign()
		w.Taps.Set(nil)
		w.Lead()
		bubble.Pass(time.Second)
		m.soon("")
		w.Settle()
	})
}

func TestAChangedRuleNeedsNothingFromTheNodes(t *testing.T) {
	world.Run(t, world.Options{}, func(_ *testing.T, w *world.World) {
		m := newServiceMesh(w, "abc")
		m.nodes["a"].Announce(instanceIn("a"))
		m.nodes["b"].Announce(instanceIn("b"))
		m.soon("ab ba ca cb")
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Announce: &slimcppb.GroupList{Groups: []string{"a"}}})
		m.soon("ba ca")
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Export: &slimcppb.GroupList{Groups: []string{"c"}}})
		m.soon("ca cb")
		w.SetRules()
		m.soon("ab ba ca cb")
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Announce: &slimcppb.GroupList{}})
		m.soon("")
		m.nodes["b"].Withdraw(instanceIn("b"))
		m.soon("")
	})
}

func TestTheMatrixFindsAServiceThatCircles(t *testing.T) {
	const beforeSharedTrees = 4 // No later schema computes routes with a loop.
	world.Run(t, world.Options{Schema: beforeSharedTrees}, func(t *testing.T, w *world.World) {
		m := newServiceMesh(w, "abc")
		for group, node := range m.nodes {
			node.Announce(instanceIn(group))
		}
		m.soon("ab ac ba bc ca cb")
		if defects := w.DeliveryDefects(); len(defects) != 3 || !strings.HasPrefix(defects[0], "loop: a message from a/n to org/ns/svc ") {
			t.Errorf("the defects are %q", defects)
		}
	})
}

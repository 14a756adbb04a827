package reconciler_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/test/suite"
	"github.com/slim-cp/slim-cp/test/world"
)

// reportedEvents are those of which some node, or its stream, tells the control plane.
var reportedEvents = []event{
	{"join", 12, (*model).join},
	{"crash", 4, (*model).crash},
	{"power loss", 3, (*model).powerOff},
	{"deregister", 2, (*model).deregister},
	{"reconnect", 8, (*model).reconnect},
	{"break a link", 5, func(m *model) bool { return m.spoilRoutedLink("break", m.w.Network.Break) }},
	{"silence a link", 4, func(m *model) bool { return m.spoilRoutedLink("silence", m.w.Network.Silence) }},
	{"announce", 18, (*model).announce},
	{"withdraw", 8, (*model).withdrawOne},
	{"topology", 3, func(m *model) bool { m.changeTopology(); return true }},
	{"rules", 3, (*model).changeRules},
	{"endpoint", 3, (*model).changeEndpoint},
	{"leader", 2, (*model).changeLeader},
	{"restart", 1, (*model).restart},
}

// repairDeadline is what may follow an event, one after the other: the southbound keepalive, the
// hold after a leader change, the departure grace, one dial that fails and the turns of a move.
func repairDeadline() time.Duration {
	return 15*time.Second + reconciler.DefaultDepartureHold + time.Duration(world.DefaultGraces().GetDepartureMs())*time.Millisecond + 10*time.Second
}

// TestModelWithoutSweeps is TestModel with a deadline: after the last of some events, every
// message arrives in the time that the graces allow, and no sweep helps.
func TestModelWithoutSweeps(t *testing.T) {
	suite.Heavy(t)
	for _, seed := range modelSeeds() {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			options := noSweep(world.Options{Seed: seed, Log: modelOutput(), TidyPeers: true})
			options.Reconciler.LongList = int(seed % 2)
			world.Run(t, options, func(t *testing.T, w *world.World) {
				m := &model{
					t: t, w: w, random: rand.New(rand.NewPCG(seed, 3)), log: options.Log, counts: map[string]int{}, events: reportedEvents,
					shared: true, unswept: true,
					topologies: [][]*slimcppb.Segment{
						{world.Segment("star", "g1~*")},
						{world.Segment("chain", "g1~g2", "g2~g3", "g3~g4", "g4~g5")},
						{world.Segment("ring", "g1~g2", "g2~g3", "g3~g4", "g4~g5", "g5~g1")},
					},
				}
				m.populate(withServerKeepalive)
				m.changeTopology()
				for range 8 {
					for range 20 {
						m.step()
					}
					m.note("the last event")
					pass(repairDeadline())
					synctest.Wait()
					if defects := w.DeliveryDefects(); len(defects) > 0 {
						t.Fatalf("%v after the last event:\n  %s", repairDeadline(), strings.Join(defects, "\n  "))
					}
				}
				w.Settle()
				w.SetRules()
				w.Settle()
			})
		})
	}
}

// changeRules gives the service a rule, or takes it away.
func (m *model) changeRules() bool {
	some := func() *slimcppb.GroupList {
		if m.random.IntN(2) == 0 {
			return nil
		}
		groups := []string{"g1", "g2", "g3", "g4", "g5"}
		return &slimcppb.GroupList{Groups: slices.DeleteFunc(groups, func(string) bool { return m.random.IntN(3) == 0 })}
	}
	rules := []*slimcppb.NameRule{{Match: "org/ns/service", Announce: some(), Export: some(), Nearest: m.random.IntN(2) == 0}}
	rules = rules[:m.random.IntN(2)]
	m.note("rules %v", rules)
	m.w.SetRules(rules...)
	return true
}

func (m *model) powerOff() bool {
	synctest.Wait()
	member, ok := m.pick(func(member *member) bool { return member.running && member.node.Phase() == dataplane.Registered })
	if !ok {
		return false
	}
	m.note("power loss %s", member.node.ID())
	member.node.PowerOff()
	member.running = false
	return true
}

// spoilRoutedLink takes a link over which the source has a route: nodes report the end of no other.
func (m *model) spoilRoutedLink(what string, spoil func(linkID string) bool) bool {
	synctest.Wait()
	links := slices.DeleteFunc(m.w.Network.Links(), func(link dataplane.Link) bool {
		for route := range world.Routes(m.w.Network.Node(link.Source)) {
			if strings.HasSuffix(route, link.ID) {
				return false
			}
		}
		return true
	})
	if len(links) == 0 {
		return false
	}
	link := links[m.random.IntN(len(links))]
	m.note("%s %v", what, link)
	return spoil(link.ID)
}

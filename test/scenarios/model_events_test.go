package scenarios_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// reportedEvents are those of which some node, or its stream, tells the control plane.
var reportedEvents = []event{
	{"join", 12, (*model).join},
	{"crash", 4, (*model).crash},
	{"power loss", 3, (*model).powerOff},
	{"deregister", 2, (*model).deregister},
	{"reconnect", 8, (*model).reconnect},
	{"break a link", 10, func(m *model) bool { return m.spoilRoutedLink("break", m.w.Network.Break) }},
	{"silence a link", 8, func(m *model) bool { return m.spoilRoutedLink("silence", m.w.Network.Silence) }},
	{"announce", 18, (*model).announce},
	{"withdraw", 8, (*model).withdrawOne},
	{"topology", 3, func(m *model) bool { m.changeTopology(); return true }},
	{"endpoint", 3, (*model).changeEndpoint},
	{"leader", 2, (*model).changeLeader},
	{"restart", 1, (*model).restart},
}

// moveEvents move names between the nodes of a group, or take the control plane away meanwhile.
var moveEvents = []event{
	{"rules", 3, (*model).changeRules},
	{"drain", 6, (*model).drain},
	{"slow answers", 3, (*model).slowDown},
	{"a busy node loses a link", 6, (*model).breakAtBusyNode},
	{"election during a move", 3, (*model).electDuringMove},
	{"lose the control plane", 3, (*model).isolate},
	{"firewall", 2, (*model).block},
	{"restart a sibling", 3, (*model).restartSibling},
	{"all replicas are down", 2, (*model).outage},
	{"cut a registration", 2, (*model).cutRegistration},
	{"kill a sidecar", 3, (*model).killSidecar},
	{"finalize-upgrade", 1, (*model).finalize},
}

const (
	// lookTime is how soon the routes between siblings are looked at, and releaseTime how long names
	// wait for a node with the recommended keepalives.
	lookTime    = 30 * time.Second
	releaseTime = 12 * time.Second
	// sweptDeadline is for faults that no node reports: ten sweeps, the 140 s of a connection without
	// a keepalive, and two rounds of the longest back-off.
	sweptDeadline = 10*time.Minute + 140*time.Second + 2*time.Minute
)

// repairDeadline is what may follow an event, one after the other: the southbound keepalive, the
// hold after a leader change, the departure grace, one dial that fails and the turns of a move, the
// release of the names, and the look at the group.
func repairDeadline() time.Duration {
	grace := time.Duration(world.DefaultGraces().GetDepartureMs()) * time.Millisecond
	return 15*time.Second + reconciler.DefaultElectionGrace + grace + 10*time.Second + releaseTime + lookTime
}

var rareSeedsWithoutSweeps = []uint64{
	3723111901454, 3723111901498, // A node with pinned routes gets or loses a peer.
	223371303499350, 3723111901562, 59624230079850, // A drained node departs, and still runs.
	157057287243993, 157057287244042, // A link with pinned routes ends beside a dead peer.
	267343460400062, // A hold-down is due to end as the judge looks.
	242623310866437, // A route that was set twice outlasts an election, and then its deletion.
}

// TestModelWithoutSweeps is TestModel with a deadline: after the last of some events, every
// session works or is explained in the time that the graces allow, and no sweep helps.
func TestModelWithoutSweeps(t *testing.T) {
	suite.Long(t)
	suite.Heavy(t)
	t.Parallel()
	seeds, counts := modelSeeds(modelRounds, rareSeedsWithoutSweeps...), map[string]int{}
	for _, seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { playRoundWithoutSweeps(t, newRound(seed, 8, counts)) })
	}
	expectEveryKind(t, slices.Concat(reportedEvents, moveEvents, trafficEvents), counts, len(seeds) >= modelRounds, 10)
	expectEveryKind(t, hubEvents, counts, len(seeds) >= modelRounds, 3)
}

// playRoundWithoutSweeps plays a round of TestModelWithoutSweeps, and returns its steps.
func playRoundWithoutSweeps(t *testing.T, r round) (steps []string) {
	world.Run(t, noSweep(r.worldOptions()), func(t *testing.T, w *world.World) {
		m := &model{
			t: t, w: w, random: rand.New(rand.NewPCG(r.seed, 3)), counts: r.counts, events: slices.Concat(reportedEvents, moveEvents, trafficEvents),
			shared: true, unswept: true,
			topologies: [][]*slimcppb.Segment{
				{world.Segment("star", "g1~*")},
				{world.Segment("chain", "g1~g2", "g2~g3", "g3~g4", "g4~g5")},
				{world.Segment("ring", "g1~g2", "g2~g3", "g3~g4", "g4~g5", "g5~g1")},
			},
		}
		if r.seed%5 < 2 {
			m.shared, m.topologies = false, [][]*slimcppb.Segment{twoHubs(), twoHubs()[1:], {world.Segment("spoke-$group", "$group~g1")}}
		}
		if r.hasTwoHubs() {
			m.useTwoHubs(r)
			m.topologies = hubTopologies(m.shared)
		}
		defer m.printStory()
		m.populate(withServerKeepalive)
		m.changeTopology()
		for range r.rests {
			for range 26 {
				m.step()
			}
			m.judge(repairDeadline())
		}
		w.AwaitEndOfHolds() // The routes that move then can need a remedy, as after any step.
		m.judge(repairDeadline())
		w.Settle()
		if !m.shared {
			m.linkAll() // or the service may need its rule
		}
		m.rule = nil
		w.SetRules()
		m.judge(repairDeadline()) // A route that a node cannot get rid of does harm once its name moves.
		w.Settle()
		steps = m.steps
	})
	return steps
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
	rules := []*slimcppb.NameRule{{Match: serviceName, Announce: some(), Export: some(), Nearest: m.random.IntN(2) == 0}}
	rules = rules[:m.random.IntN(2)]
	if m.rule = nil; len(rules) > 0 {
		m.rule = rules[0]
	}
	m.note("rules %v", rules)
	m.w.SetRules(rules...)
	return true
}

func (m *model) powerOff() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("power loss %s", member.node.ID())
	m.w.PowerOff(member.node)
	member.running = false
	return true
}

// spoilRoutedLink takes a link over which the source has a route: nodes report the end of no other.
func (m *model) spoilRoutedLink(what string, spoil func(linkID string) bool) bool {
	synctest.Wait()
	return m.spoilLink(what, func(link simulator.Link) bool {
		for route := range world.Routes(m.w.Network.Node(link.Source)) {
			if strings.HasSuffix(route, link.ID) {
				return spoil(link.ID)
			}
		}
		return false
	})
}

// breakAtBusyNode breaks a link whose accepting end takes up to 20 s to tell its siblings.
func (m *model) breakAtBusyNode() bool {
	missed := 1 + m.random.IntN(4)
	return m.spoilRoutedLink(fmt.Sprintf("break, with %d missed answers,", missed), func(id string) bool {
		for _, link := range m.w.Network.Links() {
			if link.ID == id {
				m.w.Network.MissAcks(link.Dest, missed)
			}
		}
		return m.w.Network.Break(id)
	})
}

// drain drains a node, or takes its mark away.
func (m *model) drain() bool {
	synctest.Wait()
	m.setDrained(m.members[m.random.IntN(len(m.members))], m.random.IntN(2) == 0)
	return true
}

func (m *model) setDrained(member *member, drained bool) bool {
	m.note("drain %s %v", member.node.ID(), drained)
	node, known := m.w.View().Node(member.node.ID())
	if !known {
		m.miss("the state does not know the node")
		return false
	}
	if _, seen := member.departedDrained[node.LastSession.Name]; node.State == fsm.NodeDeparted && !seen {
		member.departedDrained = map[fsm.SessionName]bool{node.LastSession.Name: node.Drained()}
	}
	m.w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_DrainNode{DrainNode: &slimcppb.DrainNode{NodeId: member.node.ID(), Drained: drained}}})
	return true
}

// slowDown delays the answers of all nodes a little, and those of one node a lot.
func (m *model) slowDown() bool {
	id, delay := m.members[m.random.IntN(len(m.members))].node.ID(), time.Duration(m.random.IntN(2000))*time.Millisecond
	m.note("answers of %s take %v", id, delay)
	m.tap(slowNode(id, delay))
	return true
}

func (m *model) electDuringMove() bool {
	if m.random.IntN(2) == 0 {
		m.changeTopology()
	} else {
		m.drain()
	}
	m.pass(time.Duration(m.random.IntN(300)) * time.Millisecond)
	return m.changeLeader()
}

// isolate takes the control plane from a whole site, or from one of its nodes.
func (m *model) isolate() bool {
	first, ok := m.pick(isRunning)
	if !ok || len(m.mends) > 2 {
		return m.mendOne()
	}
	site := m.random.IntN(2) == 0
	lost := slices.DeleteFunc(slices.Clone(m.members), func(other *member) bool {
		return other.isolated || !other.running || other != first && (!site || other.node.Group() != first.node.Group())
	})
	set := func(on bool) {
		for _, member := range lost {
			m.note("%s is without the control plane: %v", member.node.ID(), on)
			member.isolated, member.cut = on, true
			m.w.Isolate(member.node, on)
		}
	}
	set(true)
	m.mends = append(m.mends, func() { set(false) })
	return true
}

// block puts a firewall between two groups.
func (m *model) block() bool {
	a, b := 1+m.random.IntN(modelGroups), 1+m.random.IntN(modelGroups)
	if a == b || len(m.mends) > 2 {
		return m.mendOne()
	}
	set := func(on bool) {
		m.note("firewall between g%d and g%d: %v", a, b, on)
		m.w.Network.Block(fmt.Sprint("g", a), fmt.Sprint("g", b), on)
	}
	set(true)
	m.mends = append(m.mends, func() { set(false) })
	return true
}

// cutSiblings takes the network from two nodes of a group. No node reports that.
func (m *model) cutSiblings() bool {
	group, size := m.members, m.groupSize()
	if m.twoHubs {
		group = group[2:] // The hubs have no siblings, and come first.
	}
	group = group[m.random.IntN(len(group)/size)*size:]
	a, b := group[m.random.IntN(size)].node.ID(), group[m.random.IntN(size)].node.ID()
	if a == b || len(m.mends) > 2 {
		return m.mendOne()
	}
	set := func(on bool) {
		m.note("cut between %s and %s: %v", a, b, on)
		m.w.Network.CutPeers(a, b, on)
		m.siblings.cut[[2]string{min(a, b), max(a, b)}] = on
	}
	set(true)
	m.mends = append(m.mends, func() { set(false) })
	return true
}

func (m *model) mendOne() bool {
	if len(m.mends) == 0 {
		return false
	}
	m.mends[0]()
	m.mends = m.mends[1:]
	return true
}

func (m *model) restartSibling() bool {
	member, ok := m.pick(isRunning)
	if ok {
		m.restartNode(member, time.Duration(m.random.IntN(3000))*time.Millisecond)
	}
	return ok
}

func (m *model) restartNode(member *member, pause time.Duration) {
	m.note("restart %s", member.node.ID())
	// The kubelet also calls the hook of a node that it restarts, so an id can return after its goodbye.
	if pause.Milliseconds()%2 == 1 && m.w.HasSidecar(member.node) {
		m.note("it says goodbye")
		m.w.ExpectEnd(member.node)
	}
	member.node.Kill()
	member.cut = false
	m.pass(pause)
	m.w.Start(member.node)
}

// outage leaves the fleet alone for up to a minute, in which applications come and go.
func (m *model) outage() bool {
	m.note("all replicas are down")
	m.stalled = false
	m.w.Replica().Stall(false)
	m.w.Outage(func() {
		m.announce()
		m.withdrawOne()
		bubble.Pass(time.Duration(m.random.IntN(60_000)) * time.Millisecond)
	})
	m.note("a replica is back")
	return true
}

// cutRegistration ends a stream while its registration waits for the log. A node without a sidecar
// then gives up for good (protocol A1).
func (m *model) cutRegistration() bool {
	member, ok := m.pick(isRunning)
	if ok {
		m.note("cut the next registration of %s", member.node.ID())
		member.cut = true
		m.w.Replica().Stall(true)
		m.w.CloseStream(member.node)
		bubble.Pass(time.Duration(m.random.IntN(2000)) * time.Millisecond)
		m.w.CloseStream(member.node)
		m.w.Replica().Stall(m.stalled)
	}
	return ok
}

func (m *model) killSidecar() bool {
	member, ok := m.pick(func(member *member) bool { return member.running && m.w.HasSidecar(member.node) })
	if ok {
		how, end := "kill", m.w.KillSidecar
		if m.random.IntN(2) == 0 {
			how, end = "stop", m.w.StopSidecar
		}
		m.note("%s the sidecar of %s", how, member.node.ID())
		member.cut = true
		end(member.node)
		m.pass(time.Duration(m.random.IntN(3000)) * time.Millisecond)
		m.w.StartSidecar(member.node)
	}
	return ok
}

func (m *model) finalize() bool {
	if m.w.View().ActiveSchema() == fsm.SchemaVersion {
		return false
	}
	m.note("finalize-upgrade")
	m.w.FinalizeUpgrade()
	m.finalizedAt = m.w.View().Index()
	return true
}

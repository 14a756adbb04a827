package scenarios_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// event is one kind of what may happen. do returns false if the earlier steps rule it out.
type event struct {
	kind   string
	weight int
	do     func(m *model) bool
}

var events = []event{
	{"join", 12, (*model).join},
	{"crash", 5, (*model).crash},
	{"deregister", 4, (*model).deregister},
	{"reconnect", 12, (*model).reconnect},
	{"break a link", 20, (*model).breakLink}, // About half of the links that are drawn are down already.
	{"announce", 18, (*model).announce},
	{"withdraw", 12, (*model).withdrawOne},
	{"topology", 4, func(m *model) bool { m.changeTopology(); return true }},
	{"endpoint", 4, (*model).changeEndpoint},
	{"stall", 5, (*model).stall},
	{"lose claims", 5, (*model).loseClaims},
	{"drop acknowledgements", 4, (*model).dropAcks},
	{"refuse links", 4, (*model).refuse},
	{"log stall", 3, (*model).stallLog},
	{"outcome unknown", 4, (*model).forgetOutcome},
	{"leader", 3, (*model).changeLeader},
	{"restart", 3, (*model).restart},
	{"cut siblings", 3, (*model).cutSiblings},
}

func (m *model) step() {
	total := 0
	for _, e := range m.events {
		total += e.weight
	}
	for {
		at := m.random.IntN(total)
		for _, e := range m.events {
			if at -= e.weight; at < 0 {
				if m.missed = false; e.do(m) {
					if m.counts != nil && !m.missed {
						m.counts[e.kind]++
					}
					m.pause()
					return
				}
				break
			}
		}
	}
}

// pause lets some time pass: often none, sometimes enough for a grace to end.
func (m *model) pause() {
	switch m.random.IntN(20) {
	case 0:
		m.pass(time.Duration(m.random.IntN(40_000)) * time.Millisecond)
	case 1, 2, 3, 4:
		m.pass(time.Duration(m.random.IntN(3000)) * time.Millisecond)
	case 5, 6, 7, 8, 9, 10:
		m.pass(time.Duration(m.random.IntN(50)) * time.Millisecond)
	}
}

// pick draws a member that the condition holds for.
func (m *model) pick(condition func(*member) bool) (*member, bool) {
	var candidates []*member
	for _, member := range m.members {
		if condition(member) {
			candidates = append(candidates, member)
		}
	}
	if len(candidates) == 0 {
		return nil, false
	}
	return candidates[m.random.IntN(len(candidates))], true
}

func isRunning(member *member) bool { return member.running }

func isStopped(member *member) bool { return !member.running }

func (m *model) join() bool {
	member, ok := m.pick(isStopped)
	if !ok {
		return false
	}
	m.note("join %s", member.node.ID())
	m.w.Start(member.node)
	member.running, member.cut = true, false
	return true
}

func (m *model) crash() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("crash %s", member.node.ID())
	member.node.Kill()
	member.running = false
	return true
}

func (m *model) deregister() bool {
	member, ok := m.pick(func(member *member) bool { return member.running && !member.stalled && !member.isolated })
	if !ok || m.stalled {
		return false
	}
	m.note("deregister %s", member.node.ID())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	// A node without a stream cannot say goodbye; it ends all the same.
	if err := member.node.Deregister(ctx); err != nil {
		m.remark("%v", err)
	}
	member.running = false
	return true
}

func (m *model) reconnect() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("reconnect %s", member.node.ID())
	member.cut = true
	m.w.CloseStream(member.node)
	return true
}

func (m *model) breakLink() bool {
	return m.spoilLink("break", func(link simulator.Link) bool { return m.w.Network.Break(link.ID) })
}

// spoilLink draws a pair of groups that should be linked, and spoils the connections that it has.
// spoil reports whether it has done anything.
func (m *model) spoilLink(what string, spoil func(simulator.Link) bool) bool {
	pairs := m.w.LinkedPairs(m.topology)
	if len(pairs) == 0 {
		return false
	}
	pair := pairs[m.random.IntN(len(pairs))]
	m.note("%s the link of %s and %s", what, pair[0], pair[1])
	spoiled := false
	for _, link := range m.w.Network.Links() {
		a, b := m.w.Network.Node(link.Source).Group(), m.w.Network.Node(link.Dest).Group()
		if pair == [2]string{min(a, b), max(a, b)} && spoil(link) {
			m.remark("that is %v", link)
			spoiled = true
		}
	}
	if !spoiled {
		m.miss("there is no such connection")
	}
	return true
}

// instancePrefix begins the texts of the instances of one service.
const instancePrefix = "instance-"

func modelName(text string) *dataplanepb.Name {
	name := world.Name(text)
	if !strings.HasPrefix(text, instancePrefix) {
		return name
	}
	id := name.GetName().GetNameId()
	return simulator.NewName("org", "ns", "service", id.GetId_0(), id.GetId_1())
}

func (m *model) announce() bool {
	member := m.members[m.random.IntN(len(m.members))]
	text := fmt.Sprintf("%s-%d", member.node.ID(), m.random.IntN(4))
	switch m.random.IntN(4) {
	case 0:
		text = "group-" + member.node.Group()
	case 1:
		// A node does not report an application in its process whose name it routes already.
		if m.shared && (!m.unswept || !member.local) {
			text = fmt.Sprintf("shared-%d", m.random.IntN(2))
		}
	case 2:
		text = instancePrefix + text
	}
	if member.names[text] {
		return false
	}
	m.note("announce %s at %s", text, member.node.ID())
	member.names[text] = true
	member.node.Announce(modelName(text))
	return true
}

func (m *model) withdrawOne() bool {
	member, ok := m.pick(func(member *member) bool { return len(member.names) > 0 })
	if !ok {
		return false
	}
	names := slices.Sorted(maps.Keys(member.names))
	m.withdraw(member, names[m.random.IntN(len(names))])
	return true
}

func (m *model) withdraw(member *member, text string) {
	m.note("withdraw %s at %s", text, member.node.ID())
	delete(member.names, text)
	member.node.Withdraw(modelName(text))
}

func (m *model) changeTopology() {
	m.topology = m.topologies[m.random.IntN(len(m.topologies))]
	m.note("topology %v", m.topology)
	m.w.SetTopology(m.topology...)
	m.meshed = false
	for _, member := range m.members { // The remedy was for the former topology.
		m.setRemedied(member, false)
	}
}

// changeEndpoint restarts a node's process with another address.
func (m *model) changeEndpoint() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("endpoint of %s", member.node.ID())
	member.node.Kill()
	member.port++
	external := member.node.ExternalEndpoint()
	if external != "" {
		external = fmt.Sprintf("%s.example:%d", strings.ReplaceAll(member.node.ID(), "/", "."), member.port)
	}
	if err := member.node.SetEndpoints(fmt.Sprintf("%s.internal:%d", strings.ReplaceAll(member.node.ID(), "/", "."), member.port), external); err != nil {
		m.t.Fatal(err)
	}
	m.w.Start(member.node)
	return true
}

func (m *model) stall() bool {
	member, ok := m.pick(func(member *member) bool { return member.running || member.stalled })
	if !ok {
		return false
	}
	member.stalled = !member.stalled
	m.note("stall %s %v", member.node.ID(), member.stalled)
	member.silent = member.stalled && member.node.Phase() == simulator.Registered
	if member.silent != member.stalled {
		m.miss("the node is not registered")
	}
	member.node.Stall(member.silent)
	return true
}

func (m *model) loseClaims() bool {
	member := m.members[m.random.IntN(len(m.members))]
	member.deaf = !member.deaf
	m.note("lose claims %s %v", member.node.ID(), member.deaf)
	member.node.LoseClaims(member.deaf)
	return true
}

func (m *model) dropAcks() bool {
	member := m.members[m.random.IntN(len(m.members))]
	member.mute = !member.mute
	m.note("drop acknowledgements %s %v", member.node.ID(), member.mute)
	member.node.DropAcks(member.mute)
	return true
}

func (m *model) forgetOutcome() bool {
	count := 1 + m.random.IntN(3)
	m.note("outcome of %d proposals unknown", count)
	m.w.Replica().Forget(count)
	return true
}

func (m *model) refuse() bool {
	member := m.members[m.random.IntN(len(m.members))]
	member.refusing = !member.refusing
	member.node.RefuseConnections(member.refusing)
	m.note("refuse links %s %v", member.node.ID(), member.refusing)
	return true
}

func (m *model) stallLog() bool {
	m.stalled = !m.stalled
	m.note("log stall %v", m.stalled)
	m.w.Replica().Stall(m.stalled)
	return true
}

func (m *model) changeLeader() bool {
	m.note("leader")
	m.w.Resign()
	m.pass(time.Duration(m.random.IntN(3000)) * time.Millisecond)
	m.w.Lead()
	return true
}

func (m *model) restart() bool {
	m.note("restart")
	m.stalled = false
	m.w.Replica().Stall(false)
	if m.random.IntN(2) == 0 {
		m.w.Restart()
	} else {
		m.w.Crash()
	}
	return true
}

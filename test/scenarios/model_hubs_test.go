package scenarios_test

import (
	"slices"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// In every fourth round g1 and g2 are the hubs of the guides: each has one node with a sidecar, and the
// other groups dial both. These rounds take turns between sites of three nodes and each siteShape.

func (r round) hasTwoHubs() bool { return r.seed%4 == 2 }

var hubEvents = []event{
	{"a hub is drained", 5, (*model).drainHub},
	{"a hub is rebooted", 8, (*model).rebootHub},
	{"a hub is cut off silently", 2, (*model).silenceHub},
	{"a hub is in a crash loop", 2, (*model).crashHub},
	{"a hub crashes, and the withdrawals come late", 3, (*model).crashHubWithLateWithdrawals},
	{"the node of a hub hangs", 3, (*model).hangHub},
}

func isHub(member *member) bool { return member.node.Group() == "g1" || member.node.Group() == "g2" }

// useTwoHubs must be called before populate.
func (m *model) useTwoHubs(r round) {
	m.twoHubs, m.events = true, slices.Concat(m.events, hubEvents)
	if turn := int(r.seed/4) % (1 + len(siteShapes)); turn > 0 {
		m.shape = siteShapes[turn-1]
	}
}

// groupSize is the number of nodes in each group but a hub.
func (m *model) groupSize() int {
	return map[siteShape]int{"": modelMembers, singleNodes: 1, linksTogether: 2, linksApart: 2}[m.shape]
}

// takeShape starts all nodes, the first of each site ahead of the second, so that it gets both links. A reboot of
// the spare then gives the second a link. Later steps may move the links.
func (m *model) takeShape() {
	m.note("the sites are %s", m.shape)
	m.w.SetTopology(hubTopologies(true)[0]...)
	for _, member := range m.members {
		m.w.Start(member.node)
		member.running = true
		m.pass(time.Second)
	}
	if spare := m.members[1].node; m.shape == linksApart {
		m.w.ShutDown(spare)
		m.pass(15 * time.Second)
		m.w.Start(spare)
		m.pass(15 * time.Second)
	}
	isApart := m.w.Link("g3", "g1").SourceNode != m.w.Link("g3", "g2").SourceNode
	if isApart != (m.shape == linksApart) {
		m.t.Fatalf("the sites do not become %s", m.shape)
	}
}

// hubTopologies have one segment if names may be shared.
func hubTopologies(shared bool) [][]*slimcppb.Segment {
	if shared {
		return [][]*slimcppb.Segment{{world.Segment("hubs", "g1~*", "g2~*")}}
	}
	return [][]*slimcppb.Segment{
		{world.Segment("one", "g1~*"), world.Segment("two", "g2~*")},
		{world.Segment("tenant-$group", "$group~g1", "$group~g2", "g1~g2")},
	}
}

func (m *model) drainHub() bool {
	synctest.Wait()
	hub, _ := m.pick(isHub)
	m.setDrained(hub, m.random.IntN(2) == 0)
	return true
}

// rebootHub stops a hub as its units do. Mostly it returns.
func (m *model) rebootHub() bool {
	hub, ok := m.pick(func(member *member) bool { return isHub(member) && member.running })
	if !ok {
		return false
	}
	m.note("shut %s down", hub.node.ID())
	m.w.ShutDown(hub.node)
	if hub.running = m.random.IntN(4) > 0; hub.running {
		m.pass(time.Duration(m.random.IntN(20_000)) * time.Millisecond)
		m.note("boot %s", hub.node.ID())
		m.w.Start(hub.node)
		hub.cut = false
	}
	return true
}

// silenceHub ends a hub's beats for some seconds, and nothing else.
func (m *model) silenceHub() bool {
	hub, ok := m.pick(func(member *member) bool { return isHub(member) && member.running && !member.isolated })
	if !ok {
		return false
	}
	m.note("%s is silently without the control plane", hub.node.ID())
	hub.cut = true
	m.w.IsolateSilently(hub.node)
	m.pass(time.Duration(m.random.IntN(8000)) * time.Millisecond)
	m.w.Isolate(hub.node, false)
	return true
}

// crashHub kills a hub's node a few times, and starts it as its unit does.
func (m *model) crashHub() bool {
	hub, ok := m.pick(func(member *member) bool { return isHub(member) && member.running })
	if !ok {
		return false
	}
	for range 2 + m.random.IntN(2) {
		m.note("%s crashes, and starts after a second", hub.node.ID())
		hub.node.Kill()
		m.pass(time.Second)
		m.w.Start(hub.node)
		m.pass(time.Duration(m.random.IntN(10_000)) * time.Millisecond)
	}
	return true
}

// crashHubWithLateWithdrawals lets the routes over the other hub pass the withdrawals of the lost links. It takes
// g1, since only that hub is dialled with full states.
func (m *model) crashHubWithLateWithdrawals() bool {
	hub, ok := m.pick(func(member *member) bool { return member.node.Group() == "g1" && member.running })
	if !ok {
		return false
	}
	late := simulator.Lateness{
		EachName: time.Duration(m.random.IntN(4)) * time.Millisecond, OnTheWay: time.Duration(m.random.IntN(3000)) * time.Millisecond,
	}
	late.EachReport = late.EachName
	m.pass(30 * time.Second) // Only a hub that carries messages, beside a spare that works, has routes to move.
	m.note("%s crashes, and the withdrawals are late by %+v", hub.node.ID(), late)
	for _, member := range m.members {
		member.node.WithdrawLate(late)
	}
	hub.node.Kill()
	m.pass(2 * time.Second)
	for _, member := range m.members {
		member.node.WithdrawLate(simulator.Lateness{})
	}
	m.pass(5 * time.Second)
	before := m.routesRemovedByDials()
	m.w.Start(hub.node)
	m.pass(5 * time.Second)
	if removed := m.routesRemovedByDials() - before; removed > 0 {
		m.t.Fatalf("the dials after the return of %s have removed %d routes", hub.node.ID(), removed)
	}
	return true
}

func (m *model) routesRemovedByDials() (count int) {
	for _, member := range m.members {
		count += member.node.RoutesRemovedByDials()
	}
	return count
}

func (m *model) hangHub() bool {
	hub, ok := m.pick(func(member *member) bool {
		return isHub(member) && member.running && !member.stalled && !member.refusing
	})
	if !ok {
		return false
	}
	m.note("%s hangs", hub.node.ID())
	hub.cut = true // A node that hangs while it registers may give up.
	m.w.Hang(hub.node, true)
	m.pass(time.Duration(m.random.IntN(20_000)) * time.Millisecond)
	m.w.Hang(hub.node, false)
	return true
}

package scenarios_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// This file has what applications do all day, and the model in which nothing else happens.

const (
	// modelRooms is how many names the channels have, so that names come back.
	modelRooms = 3
	// modelClients is how many short-lived clients run at one time.
	modelClients = 3
	// calmRounds is a full run of TestModelWithoutFaults.
	calmRounds = 6
)

var trafficEvents = []event{
	{"a member joins", 12, (*model).joinChannel},
	{"a member leaves", 5, (*model).leaveChannel},
	{"a channel closes", 3, (*model).closeChannel},
	{"a multicast call", 4, (*model).multicast},
	{"a client", 12, (*model).nextClient},
}

// traffic is what runs at present.
type traffic struct {
	rooms   [modelRooms]modelRoom
	clients []modelClient // the oldest first
	serial  int
	// calm keeps the channels from what may cost a link although it is no fault: ids that are still in
	// use, or are used again, after their tree has had another root.
	calm bool
}

type modelRoom struct {
	channel world.Channel
	members []*member // The moderator is the first. A node may be there several times.
}

type modelClient struct {
	at *member
	id uint64
}

// pickHost draws the node of a new member. A node does not report an application in its process
// whose name it routes already, so only a sweep would find that one.
func (m *model) pickHost() (*member, bool) {
	return m.pick(func(member *member) bool { return m.shared && member.running && (!m.unswept || !member.local) })
}

func (m *model) joinChannel() bool {
	host, ok := m.pickHost()
	if !ok {
		return false
	}
	at := m.random.IntN(modelRooms)
	r := &m.traffic.rooms[at]
	if len(r.members) == 0 {
		moderator := host.node.ID() // The same moderator gives a channel the same ids again.
		if m.traffic.calm {
			m.traffic.serial++
			moderator = fmt.Sprint(m.traffic.serial)
		}
		r.channel = world.NewChannel(fmt.Sprint("room-", at), moderator)
	}
	m.enter(r, host)
	return true
}

func (m *model) enter(r *modelRoom, host *member) {
	m.note("a member joins %s at %s", world.Key(r.channel[0]), host.node.ID())
	r.channel.Join(host.node)
	r.members = append(r.members, host)
	m.pass(roundTrip) // An invitation is answered before anything else happens in its channel.
}

func (m *model) leaveChannel() bool {
	r := &m.traffic.rooms[m.random.IntN(modelRooms)]
	if len(r.members) == 0 {
		return false
	}
	at := m.random.IntN(len(r.members))
	if at == 0 && m.traffic.calm {
		return false
	}
	m.exit(r, at)
	return true
}

func (m *model) exit(r *modelRoom, at int) {
	how, end := "leaves", r.channel.Leave
	if m.random.IntN(3) == 0 {
		how, end = "abandons", r.channel.Abandon
	}
	m.note("a member %s %s at %s", how, world.Key(r.channel[0]), r.members[at].node.ID())
	end(r.members[at].node)
	r.members = slices.Delete(r.members, at, at+1)
}

func (m *model) closeChannel() bool {
	return m.closeRoom(&m.traffic.rooms[m.random.IntN(modelRooms)])
}

// closeRoom lets all members leave in any order, and reports whether there were any.
func (m *model) closeRoom(r *modelRoom) bool {
	open := len(r.members) > 0
	for len(r.members) > 0 {
		m.exit(r, m.random.IntN(len(r.members)))
		m.pass(time.Duration(m.random.IntN(100)) * time.Millisecond)
	}
	return open
}

// multicast is a channel with a new name, which lasts for one call.
func (m *model) multicast() bool {
	m.traffic.serial++
	call := modelRoom{channel: world.NewChannel(fmt.Sprint("call-", m.traffic.serial), "caller")}
	for range 2 + m.random.IntN(3) {
		if host, ok := m.pickHost(); ok {
			m.enter(&call, host)
		}
	}
	return m.closeRoom(&call)
}

// nextClient starts a client, and ends the oldest. All have one name, and each has an id of its own.
func (m *model) nextClient() bool {
	host, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.traffic.serial++
	client := modelClient{host, uint64(m.traffic.serial)}
	m.note("client %d starts at %s", client.id, host.node.ID())
	host.node.Announce(simulator.NewName("org", "ns", "client", 1, client.id))
	m.traffic.clients = append(m.traffic.clients, client)
	m.endClients(modelClients)
	return true
}

func (m *model) endClients(keep int) {
	for ; len(m.traffic.clients) > keep; m.traffic.clients = m.traffic.clients[1:] {
		client := m.traffic.clients[0]
		m.note("client %d ends", client.id)
		client.at.node.Abandon(simulator.NewName("org", "ns", "client", 1, client.id))
	}
}

// With these seeds a channel ends that had all its members on one node, and another gets its name.
var seedsOfChannelsOnOneNode = []uint64{34549380731036, 34549380731090, 34549380731161, 273997906085966}

// TestModelWithoutFaults has only channels and short-lived clients. They cost no link and no message
// of other applications, each member hears each other one once, and "status" finds nothing new.
func TestModelWithoutFaults(t *testing.T) {
	suite.Long(t)
	suite.Heavy(t)
	t.Parallel()
	seeds, counts := modelSeeds(calmRounds, seedsOfChannelsOnOneNode...), map[string]int{}
	for _, seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { playRoundWithoutFaults(t, newRound(seed, 3, counts)) })
	}
	expectEveryKind(t, trafficEvents, counts, len(seeds) >= calmRounds, 10)
}

func playRoundWithoutFaults(t *testing.T, r round) {
	options := noSweep(r.worldOptions())
	options.DialTime = dialTime
	world.Run(t, options, func(t *testing.T, w *world.World) {
		m := &model{
			t: t, w: w, random: rand.New(rand.NewPCG(r.seed, 5)), counts: r.counts, events: trafficEvents,
			shared: true, unswept: true, traffic: traffic{calm: true},
			topologies: [][]*slimcppb.Segment{
				{world.Segment("mesh", "*~*")},
				{world.Segment("star", "g1~*")},
				{world.Segment("ring", "g1~g2", "g2~g3", "g3~g4", "g4~g5", "g5~g1")},
			},
		}
		defer m.printStory()
		m.populate(withServerKeepalive)
		m.changeTopology()
		for m.join() {
			m.pass(time.Second)
		}
		w.Settle()
		m.slowDown()
		links := w.Network.Links()
		for range r.rests {
			for range 40 {
				m.step()
				m.expectUndisturbed(links)
			}
			m.endClients(0)
			m.pass(lookTime + judgeStep)
			m.expectUndisturbed(links)
			// Two members of a ring can be far apart on the tree of a third.
			found := m.findings().Where(func(f *slimcppb.Finding) bool { return f.GetReason() != pathTooLong })
			if defects := w.DeliveryDefects(); len(defects)+len(found) > 0 {
				t.Fatalf("the defects are %v, and status has %v", defects, found)
			}
		}
		w.Settle()
	})
}

// expectUndisturbed fails unless the links are the same, and the nodes' own applications reach each other.
func (m *model) expectUndisturbed(links []simulator.Link) {
	if now := m.w.Network.Links(); !slices.Equal(now, links) {
		m.t.Fatalf("the links were %v, and are %v", links, now)
	}
	for _, to := range m.members {
		name := callerName(to.node)
		for _, from := range m.members {
			if share := m.w.Network.Share(from.node.ID(), name); share < 1 {
				m.t.Fatalf("%.0f %% of the messages from %s to %s arrive", 100*share, from.node.ID(), to.node.ID())
			}
		}
	}
}

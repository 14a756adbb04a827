package scenarios_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// TestModelOfBroadcasts has channels with an agent's name, and with one member at most at each of a site's two or
// three pods. Leaders change, and the pods get full states. A broadcast may leave no route and cost no link, and its
// pins may interrupt neither a busy channel nor any other name. At the end an agent moves with its id, and a new pod must reach it.
func TestModelOfBroadcasts(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, seed := range modelSeeds(2) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			withHubs(t, world.Options{Seed: seed, MixedReleases: true}, func(_ *testing.T, f *hubFleet) {
				m := &broadcastModel{hubFleet: f, random: rand.New(rand.NewPCG(seed, 8)), busy: world.NewChannel("busy", "host")}
				m.populate()
				for range 8 {
					m.broadcast()
				}
				m.each(m.busy.Leave, m.shuffled(m.busyMembers())...)
				m.expectEnded(m.busy)
				m.moveAgentAndAddPod(newMovingAgent(f, seed))
			})
		})
	}
}

type broadcastModel struct {
	*hubFleet
	random *rand.Rand
	pods   []string
	// busy has a member at each pod and one in y, for the whole round.
	busy  world.Channel
	links []simulator.Link
}

func (m *broadcastModel) busyMembers() []string { return append([]string{"y/n"}, m.pods...) }

func (m *broadcastModel) shuffled(ids []string) []string {
	ids = slices.Clone(ids)
	m.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

func (m *broadcastModel) populate() {
	m.pods = []string{"x/n"}
	for i := range 1 + m.random.IntN(2) {
		m.pods = append(m.pods, m.addPod(fmt.Sprint("pod-", i)).ID())
	}
	m.Network.Node(m.shuffled(m.pods)[0]).Announce(world.NewChannel("room", "agent")[0])
	m.announceMany("y/n", m.random.IntN(40))
	if m.Settle(); m.random.IntN(2) == 0 {
		m.reboot(m.b) // Its new link may go to another pod.
	}
	for _, id := range m.pods {
		m.Network.Node(id).WithdrawLate(simulator.Lateness{EachName: time.Duration(m.random.Int64N(int64(busyPeer.EachName)))})
	}
	m.each(m.busy.Join, m.busyMembers()...)
	m.Settle()
	m.links = m.Network.Links()
}

// broadcast draws the members and their order. One of two moderators opens it, so that ids come back.
func (m *broadcastModel) broadcast() {
	channel := world.NewChannel("room", fmt.Sprint("moderator-", m.random.IntN(2)))
	members := m.shuffled(append(m.shuffled(m.pods)[m.random.IntN(2):], "y/n", "z/n"))
	m.t.Logf("a broadcast among %v", members)
	for _, id := range members {
		channel.Join(m.Network.Node(id))
		m.passUndisturbed(time.Duration(m.random.IntN(200)) * time.Millisecond)
		if m.random.IntN(5) == 0 { // The commands of the pin may be under way.
			m.t.Log("an election")
			m.Resign()
			m.Lead()
		}
		m.passUndisturbed(time.Second)
	}
	for len(members) > 0 {
		m.disturb()
		m.expectHeard(channel, members)
		at := m.random.IntN(len(members))
		if len(members) > 1 && at == 0 {
			at++ // The moderator leaves last.
		}
		m.t.Log("the member leaves at", members[at])
		channel.Leave(m.Network.Node(members[at]))
		members = slices.Delete(members, at, at+1)
		m.passUndisturbed(time.Second)
	}
	m.expectEnded(channel)
}

func (m *broadcastModel) moveAgentAndAddPod(agent *movingAgent) {
	var pods []*simulator.Node
	for _, id := range m.pods {
		pods = append(pods, m.Network.Node(id))
	}
	agent.visit(pods)
	pods = append(pods, m.addPod("late"))
	m.Settle()
	agent.expectReached(pods)
}

// disturb changes the leader, has a pod dial with a full state, moves all routes, or does nothing.
func (m *broadcastModel) disturb() {
	switch kind := m.random.IntN(12); {
	case kind < 2:
		m.t.Log("an election")
		m.elect()
	case kind < 4:
		m.t.Log("a dial")
		m.redial()
		m.links = m.Network.Links()
	case kind < 5:
		m.t.Log("a move to the spare and back")
		m.drainWithin(m.a, time.Minute)
		bubble.Pass(5 * time.Second)
		m.setDrained(m.a, false)
		m.Settle()
	}
}

// passUndisturbed fails the round if the busy channel or an application loses a message meanwhile.
func (m *broadcastModel) passUndisturbed(period time.Duration) {
	m.t.Helper()
	for began := time.Now(); time.Since(began) < period; bubble.Pass(sampleStep) {
		m.expectHeard(m.busy, m.busyMembers())
		if err := m.arrive(m.busyMembers()...); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *broadcastModel) expectHeard(channel world.Channel, members []string) {
	m.t.Helper()
	for _, from := range members {
		delivery, err := m.Network.Deliver(from, channel[0])
		if err != nil || slices.ContainsFunc(members, func(to string) bool { return delivery.Arrived[to] != 1 }) {
			m.t.Fatalf("a message from %s to %s at %v: %+v, %v", from, world.Key(channel[0]), members, delivery, err)
		}
	}
}

func (m *broadcastModel) expectEnded(channel world.Channel) {
	m.t.Helper()
	bubble.Pass(10 * time.Second)
	m.expectNoTrace(channel, append([]string{"a/n", "b/n", "y/n", "z/n"}, m.pods...)...)
	if replaced := m.replaced(m.links); replaced > 0 {
		m.t.Errorf("%d links are replaced", replaced)
	}
	for _, id := range m.pods {
		if removed := m.Network.Node(id).RoutesRemovedByDials(); removed > 0 {
			m.t.Errorf("the dials of %s have removed %d routes", id, removed)
		}
	}
	if m.t.Failed() {
		m.t.FailNow()
	}
}

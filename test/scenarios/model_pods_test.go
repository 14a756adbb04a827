package scenarios_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// TestModelOfPods gives a site two or three pods that wait for each other, and withdraw names late. One thing
// happens at a time, so that each has a bound on what it may cost. No event of a hub may cost the site its link
// with the other hub, and no dial a route. Every pod must reach an agent that has moved with its id.
func TestModelOfPods(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, seed := range modelSeeds(2, 4) { // 1 and 2 find a pin that is the first text of a service, and 4 one that outlasts its agent.
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			withHubs(t, world.Options{Seed: seed, MixedReleases: true}, func(_ *testing.T, f *hubFleet) {
				m := &podModel{hubFleet: f, random: rand.New(rand.NewPCG(seed, 7)), pods: []*simulator.Node{f.Network.Node("x/n")}}
				f.announceMany("y/n", m.random.IntN(120))
				agent := newMovingAgent(f, seed)
				for range 6 {
					agent.visit(m.pods)
					m.changePods()
					agent.expectReached(m.pods)
					m.loseHub()
					agent.expectReached(m.pods)
				}
			})
		})
	}
}

type podModel struct {
	*hubFleet
	random  *rand.Rand
	pods    []*simulator.Node
	started int
	// isPair says that there are two pods with one link each.
	isPair bool
}

func (m *podModel) upTo(most time.Duration) time.Duration {
	return time.Duration(m.random.Int64N(most.Milliseconds()+1)) * time.Millisecond
}

// changePods adds a pod, ends one, or leaves them. The first stays, since its messages are judged.
func (m *podModel) changePods() {
	switch changes := m.random.IntN(2) == 0; {
	case len(m.pods) == 1, changes && len(m.pods) == 2:
		m.started++
		m.pods = append(m.pods, m.addPod(fmt.Sprint("pod-", m.started)))
	case changes:
		m.EndPod(m.pods[1])
		m.pods = []*simulator.Node{m.pods[0], m.pods[2]}
	}
	if m.random.IntN(2) == 0 {
		m.Settle()
		m.reboot(m.b) // Its new link may go to another pod.
	}
	if m.random.IntN(4) == 0 {
		m.Resign()
		m.Lead()
	}
	m.Settle()
}

func (m *podModel) loseHub() {
	late := simulator.Lateness{EachName: m.upTo(busyPeer.EachName), OnTheWay: m.upTo(3 * time.Second)}
	healthy, kind, down := m.Link("x", "b"), m.random.IntN(3), m.upTo(20*time.Second)
	m.isPair = len(m.pods) == 2 && healthy.SourceNode != m.Link("x", "a").SourceNode
	if len(m.pods) == 2 && !m.isPair && kind > 0 {
		// Such a site waits only 5 ms a name for a report, since a new link costs less than a longer outage (protocol C16).
		late.EachName = min(late.EachName, 5*time.Millisecond)
	}
	for _, pod := range m.pods {
		pod.WithdrawLate(late)
	}
	m.t.Logf("%d pods, a pair: %t, late by %+v: event %d, down for %v", len(m.pods), m.isPair, late, kind, down)
	comeBack := func() {
		bubble.Pass(down)
		m.Start(m.a)
	}
	switch kind {
	case 0:
		m.planned(func() {
			m.stepAside(m.a, "has stepped aside", 5*time.Second)
			m.ShutDown(m.a)
			comeBack()
		})
	case 1:
		m.a.Kill()
		m.awaitSpare()
		m.planned(comeBack)
	default:
		m.PowerOff(m.a)
		m.awaitSpare()
		m.planned(comeBack)
	}
	m.Settle()
	if m.Link("x", "b").ID != healthy.ID {
		m.t.Fatal("the link with the healthy hub was replaced")
	}
	for _, pod := range m.pods {
		pod.WithdrawLate(simulator.Lateness{}) // A real node tells nobody of the names of a lost peer, and so does not wait.
		if removed := pod.RoutesRemovedByDials(); removed > 0 {
			m.t.Fatalf("the dials of %s have removed %d routes", pod.ID(), removed)
		}
	}
}

// planned runs steps that cost a pair nothing. A pod with both links has to delete routes before it sets them.
func (m *podModel) planned(steps func()) {
	if m.isPair {
		m.losesNothing(steps)
	} else {
		steps()
		bubble.Pass(15 * time.Second) // By then a hold of the hub has begun, if it gets one.
	}
}

// awaitSpare gives any other site the time for the report of its lost link (protocol C16).
func (m *podModel) awaitSpare() {
	within := 5 * time.Second
	if !m.isPair {
		within += 12 * time.Second
	}
	m.Eventually("the spare carries the messages", within, func() error { return m.arrive(siteIDs...) })
}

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

// withdrawalsDuring counts the names that the replica proposes while the steps run.
func (f *hubFleet) withdrawalsDuring(steps func()) int {
	before := f.Southbound().Stats().Announcements
	steps()
	return int(f.Southbound().Stats().Announcements - before)
}

// reportAtPace makes the nodes withdraw one name after the other, so that their queues drop none.
func (f *hubFleet) reportAtPace(each time.Duration, ids ...string) {
	for _, id := range ids {
		f.Network.Node(id).WithdrawLate(simulator.Lateness{EachReport: each})
	}
}

func TestASiteKeepsMostWithdrawalsOfALostLinkToItself(t *testing.T) {
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.announceMany("y/n", 400)
		f.reportAtPace(time.Millisecond, siteIDs...)
		// x and z each tell of the first hundred names and of the last. y has routed only two.
		if passed, want := f.withdrawalsDuring(f.crashAndReturn), 2*101+2; passed != want {
			t.Errorf("%d withdrawals have reached the log, want %d", passed, want)
		}
	})
}

// The node may have dropped an announcement at any time while it withdrew the names.
func TestTheListOfASiteIsReadAfterItsLastWithdrawal(t *testing.T) {
	withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.announceMany("y/n", 400)
		f.setDrained(f.b, true)
		f.b.Kill() // Without a spare no command follows, whose failure could have a list read.
		bubble.Pass(time.Minute)
		f.reportAtPace(15*time.Millisecond, "x/n")
		f.a.Kill()
		bubble.Pass(5900 * time.Millisecond)
		site := f.Network.Node("x/n")
		before := f.RouteLists(site)
		if bubble.Pass(500 * time.Millisecond); f.RouteLists(site) == before {
			t.Error("no list follows the last withdrawal")
		}
	})
}

// TestModelOfCrashes kills the hub in use while sites route hundreds of names over it. While they withdraw those,
// agents start and end, leaders change, and sidecars lose their streams. The state must come to have the true names.
func TestModelOfCrashes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, seed := range modelSeeds(2) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			withHubs(t, world.Options{Seed: seed, MixedReleases: true, Journal: true}, func(_ *testing.T, f *hubFleet) {
				m := &crashModel{hubFleet: f, random: rand.New(rand.NewPCG(seed, 9)), agents: map[string]bool{}}
				m.names = 150 + m.random.IntN(200)
				m.announceMany("y/n", m.names)
				for range 2 {
					m.crashHub()
				}
			})
		})
	}
}

type crashModel struct {
	*hubFleet
	random *rand.Rand
	// names is how many y has.
	names int
	// agents says which names run at x.
	agents map[string]bool
}

func (m *crashModel) crashHub() {
	// Two of five runs outlast the time for which a sidecar holds commands back.
	run := time.Duration(100+m.random.IntN(4900)) * time.Millisecond
	m.t.Log("the hub crashes, and the withdrawals take", run)
	m.reportAtPace(run/time.Duration(m.names), siteIDs...)
	healthy := m.Link("z", "b").ID
	m.a.Kill()
	for began := time.Now(); time.Since(began) < run; bubble.Pass(time.Duration(m.random.IntN(400)) * time.Millisecond) {
		m.disturb()
	}
	bubble.Pass(10 * time.Second)
	m.Settle()
	m.expectCarrier("b")
	m.Start(m.a)
	bubble.Pass(10 * time.Second)
	m.setDrained(m.a, false) // This ends a hold-down.
	bubble.Pass(20 * time.Second)
	m.Settle()
	m.expectCarrier("a")
	if run < 2500*time.Millisecond && m.Link("z", "b").ID != healthy {
		m.t.Errorf("the link of z with the healthy hub was replaced")
	}
}

func (m *crashModel) disturb() {
	site := m.Network.Node("x/n")
	switch m.random.IntN(12) {
	case 0:
		m.t.Log("an election")
		m.Resign()
		m.Lead()
	case 1:
		m.t.Log("the sidecar of x loses its stream")
		m.Isolate(site, true)
		m.Isolate(site, false)
	default:
		m.toggle(site, fmt.Sprint("agent-", m.random.IntN(4)))
	}
}

// toggle starts an agent, or ends it if it runs.
func (m *crashModel) toggle(site *simulator.Node, agent string) {
	m.agents[agent] = !m.agents[agent]
	m.t.Logf("%s runs: %t", agent, m.agents[agent])
	if m.agents[agent] {
		site.Announce(world.Name(agent))
	} else {
		site.Withdraw(world.Name(agent))
	}
}

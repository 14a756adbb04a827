package scenarios_test

import (
	"math/rand/v2"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// movingAgent keeps its id when it moves, as an agent does whose id comes from a JWT or from SPIRE. It has a
// generator of its own, so that a model's seed keeps its other steps.
type movingAgent struct {
	*hubFleet
	random *rand.Rand
	name   *dataplanepb.Name
	host   *simulator.Node
}

func newMovingAgent(f *hubFleet, seed uint64) *movingAgent {
	a := &movingAgent{hubFleet: f, random: rand.New(rand.NewPCG(seed, 9)), name: world.Name("moving"), host: f.Network.Node("z/n")}
	a.host.Announce(a.name)
	a.Settle()
	return a
}

// visit moves the agent to one of the pods, and on to another site.
func (a *movingAgent) visit(pods []*simulator.Node) {
	a.moveTo(pods[a.random.IntN(len(pods))])
	a.expectReached(pods)
	a.moveTo(a.Network.Node([]string{"y/n", "z/n"}[a.random.IntN(2)]))
	a.expectReached(pods)
}

// moveTo starts the new process just before the old one ends. The old node is slow for that moment. So it
// carries out the commands for a name with two announcers when the agent has left it.
func (a *movingAgent) moveTo(next *simulator.Node) {
	overlap := time.Duration(a.random.IntN(300)) * time.Millisecond
	a.t.Logf("the agent moves from %s to %s, and runs at both for %v", a.host.ID(), next.ID(), overlap)
	a.host.Stall(true)
	next.Announce(a.name)
	bubble.Pass(overlap)
	a.host.Withdraw(a.name)
	a.host.Stall(false)
	a.host = next
	a.Settle()
}

// expectReached follows messages through the nodes' tables, whatever their lists and "status" say.
func (a *movingAgent) expectReached(pods []*simulator.Node) {
	a.t.Helper()
	for _, pod := range pods {
		if share := a.Network.Share(pod.ID(), a.name); share < 1 {
			a.t.Fatalf("%.0f %% of the messages from %s reach the agent at %s\nroutes: %s", 100*share, pod.ID(), a.host.ID(), a.routesAt(pods))
		}
	}
}

func (a *movingAgent) routesAt(pods []*simulator.Node) string {
	var members []*member
	for _, pod := range pods {
		members = append(members, &member{node: pod})
	}
	return routesOf(members, simulator.FormatName(a.name))
}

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

// siteShape is what all sites of a fleet look like. A fleet of mixed sites hides faults, since a single site of
// another shape can do what the others cannot.
type siteShape string

const (
	singleNodes   siteShape = "single nodes"
	linksTogether siteShape = "pairs with both links at one pod"
	linksApart    siteShape = "pairs with a link at each pod"
)

var (
	siteShapes = []siteShape{singleNodes, linksTogether, linksApart}
	siteGroups = []string{"x", "y", "z"}
)

// withEachShape plays a test of the hubs with single nodes, and in the long runs also with sites of two pods.
func withEachShape(t *testing.T, options world.Options, play func(*testing.T, *hubFleet)) {
	t.Helper()
	withShapes(t, options, siteShapes[:1], play)
	t.Run("pairs", func(t *testing.T) {
		suite.Long(t)
		suite.Heavy(t)
		t.Parallel()
		withShapes(t, options, siteShapes[1:], play)
	})
}

func withShapes(t *testing.T, options world.Options, shapes []siteShape, play func(*testing.T, *hubFleet)) {
	t.Helper()
	for _, shape := range shapes {
		t.Run(string(shape), func(t *testing.T) {
			t.Parallel()
			withHubs(t, options, func(t *testing.T, f *hubFleet) {
				f.takeShape(shape)
				play(t, f)
			})
		})
	}
}

func (f *hubFleet) takeShape(shape siteShape) {
	f.t.Helper()
	f.shape = shape
	if shape == singleNodes {
		return
	}
	for _, site := range siteGroups {
		// A pod without an application gets no link, also when a hub returns (protocol B6).
		if pod := f.Join(site, "second", world.WithSidecar, world.NoExternal); shape == linksApart {
			pod.Announce(world.Name(pod.ID()))
		}
	}
	f.Converge()
	// An older schema draws the pod that dials, so it can take several reboots.
	for tries := 0; !f.hasShape(); tries++ {
		if tries == 200 {
			f.t.Fatalf("the sites do not become %s", shape)
		}
		f.reboot(f.b)
	}
	f.Converge()
}

func (f *hubFleet) hasShape() bool {
	for _, site := range siteGroups {
		if isApart := f.gateway(site, "a") != f.gateway(site, "b"); isApart != (f.shape == linksApart) {
			return false
		}
	}
	return true
}

// atSite does something to each node of a site.
func (f *hubFleet) atSite(site string, do func(*simulator.Node)) {
	for id := range f.View().Members(site) {
		do(f.Network.Node(id))
	}
}

func (f *hubFleet) isolateSite(site string, on bool) {
	f.atSite(site, func(node *simulator.Node) { f.Isolate(node, on) })
}

func (f *hubFleet) elect() {
	f.Resign()
	f.Lead()
}

// TestModelOfFailovers gives a fleet a past of reboots, elections and failures. Unlike TestModel it bounds what
// each failure of the hub in use costs, so it notices a failover that has only become slow.
func TestModelOfFailovers(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, seed := range modelSeeds(1) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			withShapes(t, world.Options{Seed: seed, MixedReleases: true}, siteShapes, func(_ *testing.T, f *hubFleet) {
				random := rand.New(rand.NewPCG(seed, 8))
				for range 3 {
					f.maintain(random)
					f.failOver(random)
				}
			})
		})
	}
}

func (f *hubFleet) maintain(random *rand.Rand) {
	for range random.IntN(3) {
		chores := []func(){f.elect, func() { f.reboot(f.a) }, func() { f.reboot(f.b) }, func() { f.restartSidecar(f.b) }}
		chore := random.IntN(len(chores))
		f.t.Logf("chore %d", chore)
		f.losesNothing(chores[chore])
	}
	f.expectCarrier("a")
}

func (f *hubFleet) failOver(random *rand.Rand) {
	losesPower, down, elects := random.IntN(2) == 0, time.Duration(random.IntN(30))*time.Second, random.IntN(2) == 0
	f.t.Logf("the hub loses power: %t, is down for %v, with an election: %t", losesPower, down, elects)
	if losesPower {
		f.PowerOff(f.a)
	} else {
		f.a.Kill()
	}
	bubble.Pass(4200 * time.Millisecond)
	f.losesNothing(func() {
		if bubble.Pass(down); elects {
			f.elect()
			bubble.Pass(time.Second)
		}
		f.Start(f.a)
	})
	f.losesNothing(func() { f.setDrained(f.a, false) }) // This ends a hold.
	f.Converge()
}

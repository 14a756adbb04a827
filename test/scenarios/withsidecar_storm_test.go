package scenarios_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// The models judge a fleet at rest. Here only the control plane fails, so no message may be lost at any time.
func TestStormInTheClusterCostsNodesWithSidecarsNothing(t *testing.T) {
	suite.Long(t)
	suite.Heavy(t)
	t.Parallel()
	ids := []string{"a/n", "b/n", "c/n"}
	for _, seed := range modelSeeds(5) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withSidecarSites(t, chain, func(t *testing.T, s *sites) {
				random := rand.New(rand.NewPCG(seed, 4))
				some := func() time.Duration { return time.Duration(random.IntN(1<<random.IntN(15))) * time.Millisecond }
				s.addGroups("a", "b", "c")
				s.steady(func() {
					for range 30 {
						id, kind := ids[random.IntN(len(ids))], random.IntN(6)
						t.Logf("%s fault %d, of %s", time.Now().UTC().Format("04:05.000"), kind, id)
						switch kind {
						case 0:
							s.Replica().Stall(false)
							s.Outage(func() { bubble.Pass(some()) })
						case 1:
							s.Resign()
							bubble.Pass(some())
							s.Lead()
						case 2:
							s.Replica().Stall(random.IntN(2) == 0)
						case 3:
							s.Taps.Set(slowNode(id, some()))
						default:
							s.CloseStream(s.Network.Node(id))
						}
						bubble.Pass(some())
					}
					s.Replica().Stall(false)
					s.Taps.Set(slowNode("", 0))
					bubble.Pass(20 * time.Second)
				}, ids...)
			})
		})
	}
}

package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A node that is asked at a new time in each period may not be asked for almost two.
func TestSweepsAskEachNodeOnceAPeriodInSlices(t *testing.T) {
	suite.Long(t)
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		const nodes, periods = 90, 3
		for i := range nodes {
			w.Join(fmt.Sprint("g", i%2), fmt.Sprint("n", i))
		}
		bubble.Pass(20 * time.Second)
		w.Taps.Record()
		bubble.Pass(39 * time.Second)
		if pushes := w.Taps.Pushes("g0/n0"); len(pushes)+len(w.Taps.Pushes("g1/n1"))+len(w.Taps.Pushes("g0/n2")) > 0 {
			t.Error("nodes are swept in the first period")
		}
		bubble.Pass(3 * time.Second / 2)
		w.Taps.Record()
		bubble.Pass(periods * time.Minute)
		slices := map[time.Time]int{}
		for node := range w.View().Nodes() {
			var asked []time.Time
			for _, push := range w.Taps.Pushes(node.ID) {
				if push.Connections {
					asked = append(asked, push.At)
				}
			}
			if len(asked) != periods || asked[1].Sub(asked[0]) != time.Minute || asked[2].Sub(asked[1]) != time.Minute {
				t.Fatalf("node %s was asked at %v", node.ID, asked)
			}
			slices[asked[0]]++
		}
		if len(slices) < 30 || len(slices) > 60 {
			t.Errorf("%d nodes were asked at %d times of a period", nodes, len(slices))
		}
	})
}

package reconciler_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/world"
)

func TestAClientWithOneNameInAHubAndATenantGetsItsRepliesAfterTheUpgrade(t *testing.T) {
	world.Run(t, world.Options{Schema: fsm.FlowSchema}, func(t *testing.T, w *world.World) {
		w.SetTopology(world.Segment("of-$group", "$group~h"))
		w.Join("b", "n")
		w.Join("h", "n").Announce(instanceIn("h"))
		w.Join("a", "n").Announce(instanceIn("a"))
		w.Settle()
		w.FinalizeUpgrade()
		pass(time.Minute)
		for _, pair := range []string{"ha", "ah", "bh"} {
			if share := w.Network.Share(pair[:1]+"/n", instanceIn(pair[1:])); share != 1 {
				t.Errorf("a share of %v of the replies from %c comes to the client in %c", share, pair[0], pair[1])
			}
		}
	})
}

func TestATenantThatLostOneOfTwoHubsIsServedByTheOther(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.SetTopology(world.Segment("c", "c~a", "c~b"), world.Segment("e", "e~a", "e~b"))
		w.Join("a", "n").Announce(instanceIn("a"))
		w.Join("b", "n").Announce(instanceIn("b"))
		w.Join("c", "n")
		w.Join("e", "n")
		w.Settle()
		w.Network.Block("a", "e", true)
		pass(time.Minute)
		if share, by := w.Network.Serve("e/n", dataplane.NewName("org", "ns", "svc", ^uint64(0), ^uint64(0))); share != 1 || !slices.Equal(by, []string{"b/n"}) {
			t.Errorf("a share of %v of the sessions comes to %v", share, by)
		}
		if answer := explainRoute(t, w, "org/ns/svc", "e"); !answer.GetWorks() {
			t.Errorf("explain says %v", answer)
		}
		// The price is b's route to the instance in a.
		answer := explainRoute(t, w, world.Key(instanceIn("a")).String(), "b")
		status, err := operatorOf(w).Convergence(callContext(t), &slimcppb.ConvergenceRequest{})
		at := slices.IndexFunc(status.GetWarnings(), func(line string) bool { return strings.Contains(line, "sessions from group e would come there") })
		if err != nil || at < 0 || answer.GetWorks() || !slices.Contains(answer.GetLines(), status.GetWarnings()[at]) {
			t.Errorf("status warns of %q, %v; explain says %v", status.GetWarnings(), err, answer)
		}
		w.Network.Block("a", "e", false)
		w.Settle()
	})
}

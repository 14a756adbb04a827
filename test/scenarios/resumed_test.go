package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A node that departs while its stream lives notices nothing, and announces nothing again.
func TestTheNamesOfAResumedSessionAreRead(t *testing.T) {
	large(t, func(t *testing.T, w *world.World, _, _ *simulator.Node) {
		node := w.Join("a", "other")
		node.Announce(world.Name("z"))
		bubble.Pass(10 * time.Second)
		session, _ := w.Record(node.ID()).CommandSession()
		term := w.View().LeaderTerm()
		w.Replica().Stall(true)
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: session.Name.Proto()}}})
		w.Apply(&slimcppb.Command{Term: term, Payload: &slimcppb.Command_DepartNode{DepartNode: &slimcppb.DepartNode{NodeId: node.ID(), LastSession: session.Name.Proto()}}})
		w.Replica().Stall(false)
		if bubble.Pass(time.Second); !w.View().Announces(node.ID(), world.Key(world.Name("z"))) {
			t.Error("the name has not come back")
		}
	})
}

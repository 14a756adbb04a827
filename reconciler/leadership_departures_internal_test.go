package reconciler

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A gateway whose replica is lost keeps its links while other nodes of that replica are still
// coming back, one each second.
func TestNobodyDepartsWhileTheNodesOfALostReplicaReturn(t *testing.T) {
	for _, test := range []struct {
		reason             slimcppb.LossReason
		returning, departs int // departs: after so many seconds
	}{
		{slimcppb.LossReason_LOSS_REASON_UNREACHABLE, 10, 12},
		{slimcppb.LossReason_LOSS_REASON_UNREACHABLE, 50, 30},
		{slimcppb.LossReason_LOSS_REASON_ENDED, 10, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &lone{t: t, store: failingPair(t, "n1", "n2")}
			link, _ := l.store.View().LinkBetween("a", "b")
			gateway, _ := l.store.View().Node(link.SourceNode)
			lost := gateway.Sessions[0].Name
			register := func(replica string, i int) {
				l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
					Session: &slimcppb.SessionName{ReplicaId: replica, BootId: lost.BootID, Counter: uint64(100 + i)}, Group: gateway.Group, Node: fmt.Sprint("m", i),
				}}})
				synctest.Wait()
			}
			for i := range test.returning {
				register(lost.ReplicaID, i)
			}
			_, resign := l.lead()
			defer resign()
			wait(time.Minute)
			register("survivor", 0)
			l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: lost.Proto(), Reason: test.reason}}})
			for i := 1; i < test.returning; i++ {
				lost.Counter = uint64(100 + i)
				l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: lost.Proto(), Reason: test.reason}}})
			}
			for second := 0; second <= test.departs; second++ {
				wait(time.Second / 2)
				if node, _ := l.store.View().Node(gateway.ID); (node.State == fsm.NodeDeparted) != (second == test.departs) {
					t.Fatalf("%+v: after %d.5 s the gateway is %v", test, second, node.State)
				}
				if wait(time.Second / 2); second+1 < test.returning {
					register("survivor", second+1)
				}
			}
		})
	}
}

package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// register puts the registration of a node into the log.
func (l *lone) register(t *testing.T, node string, session fsm.SessionName) {
	t.Helper()
	l.must(t, &slimcppb.Command{Generation: 1, Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
		Session: session.Proto(), Group: "g", Node: node,
	}}})
	synctest.Wait()
}

// over returns why the session of a node is over, and whether it is.
func (l *lone) over(t *testing.T, node string) (slimcppb.LossReason, bool) {
	t.Helper()
	synctest.Wait()
	record, ok := l.store.View().Node("g/" + node)
	if !ok {
		t.Fatalf("the state has no node %s", node)
	}
	return record.LastSession.Reason, !record.Connected()
}

// The sessions end that are over by what their replica said when it attached: those of a
// former boot, and those up to its newest one that it does not list. Their nodes would be
// listed as connected for ever, whether the state had the session then or takes it later
// (protocol S2).
func TestAnAttachEndsTheSessionsThatItDenies(t *testing.T) {
	attach := &slimcppb.Attach{Token: "token", BootId: "boot", Counter: 5, Live: []uint64{2}}
	sessions := map[string]fsm.SessionName{ // by node
		"former-boot":  {ReplicaID: "other", BootID: "former", Counter: 9},
		"ended":        {ReplicaID: "other", BootID: "boot", Counter: 3},
		"newest-ended": {ReplicaID: "other", BootID: "boot", Counter: 5},
		"live":         {ReplicaID: "other", BootID: "boot", Counter: 2},
		"newer":        {ReplicaID: "other", BootID: "boot", Counter: 6},
		"elsewhere":    {ReplicaID: "third", BootID: "former", Counter: 3},
	}
	denied := map[string]bool{"former-boot": true, "ended": true, "newest-ended": true}
	for when, first := range map[string]bool{"before": true, "after": false} {
		t.Run("the state has them "+when+" the attach", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, end := lead(t, "leader", "other")
				defer end()
				register := func() {
					for node, session := range sessions {
						l.register(t, node, session)
					}
				}
				if first {
					register()
				}
				if _, err := l.attachWith(t, attach); err != nil {
					t.Fatal(err)
				}
				if !first {
					register()
				}
				for node := range sessions {
					reason, over := l.over(t, node)
					if over != denied[node] || over && reason != slimcppb.LossReason_LOSS_REASON_ENDED {
						t.Errorf("the session of node %s is over: %v (%v)", node, over, reason)
					}
				}
			})
		})
	}
}

// A session that is over because its replica shut down has another grace than one whose
// stream ended, whenever the leader learns of it.
func TestSessionsOfAReplicaThatShutDownHaveTheirReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, end := lead(t, "leader", "other")
		defer end()
		expect := func(node string, want slimcppb.LossReason) {
			t.Helper()
			if reason, over := l.over(t, node); !over || reason != want {
				t.Errorf("the session of node %s is over: %v (%v), want %v", node, over, reason, want)
			}
		}
		l.register(t, "live", fsm.SessionName{ReplicaID: "other", BootID: "boot", Counter: 1})
		stream, err := l.attachWith(t, &slimcppb.Attach{Token: "first", BootId: "boot", Counter: 5, Live: []uint64{1}})
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(&slimcppb.RelayEvent{Event: &slimcppb.RelayEvent_Draining{Draining: &slimcppb.Draining{}}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if _, over := l.over(t, "live"); over {
			t.Error("a session is over while its stream is open")
		}
		l.register(t, "late", fsm.SessionName{ReplicaID: "other", BootID: "boot", Counter: 3})
		expect("late", slimcppb.LossReason_LOSS_REASON_DRAINING)

		// Its next boot is there before the end of the relay was noticed.
		if _, err := l.attachWith(t, &slimcppb.Attach{Token: "second", BootId: "next", Counter: 5}); err != nil {
			t.Fatal(err)
		}
		expect("live", slimcppb.LossReason_LOSS_REASON_DRAINING)
		l.register(t, "next", fsm.SessionName{ReplicaID: "other", BootID: "next", Counter: 3})
		expect("next", slimcppb.LossReason_LOSS_REASON_ENDED)
		bubble.Pass(time.Second)
		l.register(t, "newer", fsm.SessionName{ReplicaID: "other", BootID: "next", Counter: 6})
		bubble.Pass(time.Second)
		if _, over := l.over(t, "newer"); over {
			t.Error("a session of the next boot is over")
		}
	})
}

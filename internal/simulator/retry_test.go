package simulator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// waitForStream returns how long a node takes to open its next stream, in steps of 100 ms.
func (cp *stub) waitForStream() (waited time.Duration) {
	cp.t.Helper()
	const step = 100 * time.Millisecond
	for before := cp.opened(); cp.opened() == before; waited += step {
		if waited > time.Minute {
			cp.t.Fatal("the node opens no further stream")
		}
		synctest.Sleep(step)
	}
	return waited
}

func TestRetriesDoubleAfterRefusalsAndAfterShortSessions(t *testing.T) {
	const ms = time.Millisecond
	want := []time.Duration{100 * ms, 100 * ms, 100 * ms, 100 * ms, 200 * ms, 400 * ms, 800 * ms, 1600 * ms, 2000 * ms, 2000 * ms}
	inBubble(t, func(cp *stub, network *Network) {
		cp.start(network, NodeOptions{ID: "node-1", Group: "a", Retries: ShortRetries})
		var afterRefusals, afterSessions []time.Duration
		for range want {
			cp.latest().answer(&controllerpb.RegisterNodeResponse{})
			afterRefusals = append(afterRefusals, cp.waitForStream())
		}
		for range want {
			cp.latest().accept()
			cp.latest().end(nil)
			afterSessions = append(afterSessions, cp.waitForStream())
		}
		if !slices.Equal(afterRefusals, want) || !slices.Equal(afterSessions, want) {
			cp.t.Errorf("the node waits %v after refusals and %v after sessions, want %v", afterRefusals, afterSessions, want)
		}
		cp.latest().accept()
		bubble.Pass(stableSession)
		cp.latest().end(nil)
		if got := cp.waitForStream(); got != want[0] {
			cp.t.Errorf("the node waits %v after a long session, want %v", got, want[0])
		}
	})
}

func TestRetryingNodeStartsWithoutItsControlPlane(t *testing.T) {
	inBubble(t, func(cp *stub, network *Network) {
		cp.set(func(cp *stub) { cp.reset = true })
		node := cp.start(network, NodeOptions{ID: "node-1", Group: "a", Retries: DefaultRetries})
		synctest.Sleep(time.Minute)
		cp.set(func(cp *stub) { cp.reset = false })
		cp.waitForStream()
		if cp.latest().accept(); node.Phase() != Registered {
			cp.t.Errorf("the node is %s: %v", node.Phase(), node.GaveUp())
		}
	})
}

func TestRetryingNodeSendsOnlyItsRegistrationUntilItIsAnswered(t *testing.T) {
	inBubble(t, func(cp *stub, network *Network) {
		cp.set(func(cp *stub) { cp.mute = true })
		node := cp.start(network, NodeOptions{ID: "node-1", Group: "a", Retries: DefaultRetries})
		conv := cp.latest()
		node.Announce(FleetName("a", 1))
		node.Withdraw(FleetName("a", 1))
		if got := conv.take(); len(got) != 1 || got[0].GetRegisterNodeRequest() == nil {
			cp.t.Errorf("before the headers the node sends %v", got)
		}
		conv.accept()
		if got := conv.notices(); len(got) != 2 || len(got[0].GetRoutesToSet()) != 1 || len(got[1].GetRoutesToDelete()) != 1 {
			cp.t.Errorf("after the answer the node sends %v", got)
		}
	})
}

func TestRetryingNodeSendsABurstOfNoticesInOrder(t *testing.T) {
	inBubble(t, func(cp *stub, network *Network) {
		node := cp.start(network, NodeOptions{ID: "node-1", Group: "a", Retries: DefaultRetries})
		conv := cp.latest()
		conv.accept()
		for i := range maxQueuedNotices {
			node.Announce(FleetName("a", i))
		}
		bubble.Pass(time.Second)
		got := conv.notices()
		if len(got) != maxQueuedNotices {
			cp.t.Fatalf("%d of %d notices arrive", len(got), maxQueuedNotices)
		}
		for i, notice := range got {
			wantProto(cp.t, notice.GetRoutesToSet()[0].GetName(), FleetName("a", i))
		}
	})
}

func TestRetriesAfterRefusalsStartAgainAfterASession(t *testing.T) {
	inBubble(t, func(cp *stub, network *Network) {
		cp.start(network, NodeOptions{ID: "node-1", Group: "a", Retries: Retries{time.Second, time.Minute}})
		for range 2 {
			cp.latest().answer(&controllerpb.RegisterNodeResponse{})
			if got := cp.waitForStream(); got != time.Second {
				cp.t.Errorf("the node waits %v after a first refusal", got)
			}
			cp.latest().accept()
			cp.latest().end(nil)
			cp.waitForStream()
		}
	})
}

func TestRetryingNodeDropsItsOutgoingLinksBeforeItWaits(t *testing.T) {
	inBubble(t, func(cp *stub, network *Network) {
		cp.join(network, "b", "node-1")
		cp.start(network, NodeOptions{ID: "node-1", Group: "a", Retries: DefaultRetries})
		conv := cp.latest()
		conv.accept()
		conv.command(increment("link-1", "node-1.b.example:1"))
		before := len(network.Links())
		conv.end(nil)
		if after := len(network.Links()); before != 1 || after != 0 {
			cp.t.Errorf("%d of %d links outlive the stream", after, before)
		}
	})
}

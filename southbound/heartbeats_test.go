package southbound_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
)

var withHeartbeats = []string{note.Header, note.New}

// behindSidecar registers a node on a stream with these headers.
func (r *rig) behindSidecar(group string, headers []string, details ...*controllerpb.ConnectionDetails) *node {
	n := r.open(true, headers...)
	n.send(registerMessage(request(group, "1", details...)))
	synctest.Wait()
	return n
}

// beatsWithin spells what comes within some seconds: "T" for terms that promise beats, "b" for a beat,
// and "l" for one that is marked as the last. Commands are answered, and a list of routes is not.
func (n *node) beatsWithin(seconds int) (spelt string) {
	for range seconds {
		<-time.After(time.Second)
		for synctest.Wait(); len(n.inbox) > 0; {
			m := <-n.inbox
			switch said := note.OfReplicaAck(m.GetAck()); {
			case said.GetTerms().GetBeatMs() > 0:
				spelt += "T"
			case said.GetBeat().GetLast():
				spelt += "l"
			case said.GetBeat() != nil:
				spelt += "b"
			case m.GetConfigCommand() != nil || m.GetConnectionListRequest() != nil:
				n.answer(m)
			}
		}
	}
	return spelt
}

func (n *node) expectHeartbeats(seconds int, want string) {
	n.t.Helper()
	if got := n.beatsWithin(seconds); got != want {
		n.t.Errorf("got %q, want %q", got, want)
	}
}

func TestHeartbeatsFollowARegistrationAndEachAnnouncement(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		n := r.behindSidecar("a", withHeartbeats)
		n.expectHeartbeats(10, "Tbbl")
		n.announce("x")
		n.expectHeartbeats(2, "bb")
		n.withdraw("x")
		n.expectHeartbeats(10, "bbl")
	})
}

func TestGatewayHasHeartbeatsAllTheTime(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.join("hub", "1", external("hub.example.org:443"))
		r.behindSidecar("a", withHeartbeats).expectHeartbeats(8, "Tbbbbbbbb")
	})
}

func TestHeartbeatsGoOnWhileAListMayHideAnAnnouncement(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		n := r.behindSidecar("a", withHeartbeats)
		n.expectHeartbeats(5, "Tbbl")
		r.call(southbound.Call{NodeID: "a/1", Session: r.session("a/1"), Term: 1, ListRoutes: true})
		n.expectHeartbeats(5, "bbbbb")
	})
}

func TestHeartbeatTellsTheRoundTripOfAnEarlierOne(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		n := r.behindSidecar("a", withHeartbeats)
		nextBeat := func() (beat *slimcppb.Beat) {
			for beat == nil {
				beat = note.OfReplicaAck((<-n.inbox).GetAck()).GetBeat()
			}
			return beat
		}
		first := nextBeat()
		<-time.After(300 * time.Millisecond)
		n.send(note.NewAckMessage(&slimcppb.SidecarNote{Beat: first}))
		if second := nextBeat(); second.GetRoundTripMs() != 300 {
			t.Errorf("the second beat is %v", second)
		}
	})
}

func TestProbeIsGreetedAndRegistersNothing(t *testing.T) {
	var ready atomic.Bool
	runWith(t, southbound.Options{Ready: ready.Load}, func(t *testing.T, r *rig) {
		before := r.replica.store.View().Index()
		greeted := func(headers ...string) *controllerpb.Ack { return r.open(true, headers...).next().GetAck() }
		for _, want := range []bool{false, true} {
			ready.Store(want)
			if greeting := note.OfReplicaAck(greeted(withHeartbeats...)).GetGreeting(); greeting.GetReplicaId() != "cp-1" || greeting.GetReady() != want {
				t.Errorf("the greeting is %v, want ready: %t", greeting, want)
			}
		}
		if ack := greeted(); !ack.GetSuccess() || note.OfReplicaAck(ack) != nil {
			t.Errorf("a node without a sidecar is greeted with %v", ack)
		}
		if index := r.replica.store.View().Index(); index != before {
			t.Errorf("the log has grown from %d to %d", before, index)
		}
	})
}

func TestReplicaThatDrainsIsNotReadyForAProbe(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		if err := r.service.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if greeting := note.OfReplicaAck(r.open(true, withHeartbeats...).next().GetAck()).GetGreeting(); greeting == nil || greeting.GetReady() {
			t.Errorf("the greeting is %v", greeting)
		}
	})
}

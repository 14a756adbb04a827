package southbound_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// bursts has the service tell of bursts.
func (r *rig) bursts() <-chan string {
	told := make(chan string, 100)
	r.service.Observe(&southbound.Hooks{Burst: func(nodeID string, session fsm.SessionName) {
		told <- fmt.Sprint(nodeID, " ", session.Counter)
	}})
	return told
}

func none(t *testing.T, told <-chan string) {
	t.Helper()
	synctest.Wait()
	select {
	case burst := <-told:
		t.Errorf("told of a burst: %s", burst)
	default:
	}
}

func TestBurstIsToldWhenItIsOver(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		told := r.bursts()
		n := r.join("a", "n")
		for _, text := range names("n", 0, 65) {
			n.announce(text)
			bubble.Pass(10 * time.Millisecond)
		}
		bubble.Pass(980 * time.Millisecond)
		none(t, told)
		n.withdraw("n000000") // it goes on
		bubble.Pass(900 * time.Millisecond)
		none(t, told)
		bubble.Pass(100 * time.Millisecond)
		synctest.Wait()
		select {
		case burst := <-told:
			if burst != "a/n 1" {
				t.Errorf("burst of %s", burst)
			}
			if first, _ := r.service.FirstCommand(r.session("a/n")); !first.Burst {
				t.Error("a leader that comes later does not know of it")
			}
		default:
			t.Error("not told")
		}
		n.announce("x") // on its own
		bubble.Pass(time.Minute)
		none(t, told)
	})
}

func TestNoBurst(t *testing.T) {
	for what, speak := range map[string]func(r *rig, n *node){
		"few messages": func(_ *rig, n *node) {
			for _, text := range names("n", 0, 64) {
				n.announce(text)
			}
		},
		"many names in one message": func(_ *rig, n *node) { n.announce(names("n", 0, 2000)...) },
		"with pauses": func(_ *rig, n *node) {
			for i, text := range names("n", 0, 180) {
				if n.announce(text); i%60 == 59 {
					bubble.Pass(time.Second)
				}
			}
		},
		// Or the list that a burst leads to would be the next one.
		"a long list": func(r *rig, n *node) {
			answers := r.call(southbound.Call{NodeID: "a/n", Session: r.session("a/n"), Term: 1, ListConnections: true})
			id := n.next().GetMessageId()
			for range 1000 {
				n.send(connectionList(id, false))
			}
			n.send(connectionList(id, true))
			<-answers
		},
		"the stream ends": func(_ *rig, n *node) {
			for _, text := range names("n", 0, 1000) {
				n.announce(text)
			}
			n.hangUp()
		},
	} {
		t.Run(what, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				told := r.bursts()
				n := r.join("a", "n")
				speak(r, n)
				bubble.Pass(time.Minute)
				none(t, told)
			})
		})
	}
}

// While a node's list is looked at, and until what is made of it is in the log,
// the state has to hear of every announcement: what is said of a name since the
// list was asked for keeps an audit from removing it.
func TestAnnouncementDuringAnAuditIsProposed(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		n := r.join("a", "n")
		said := func() int {
			synctest.Wait()
			before := len(accepted(r.replica, (*slimcppb.Command).GetAnnounce))
			n.announce("x")
			synctest.Wait()
			return len(accepted(r.replica, (*slimcppb.Command).GetAnnounce)) - before
		}
		expect := func(when string, want int) {
			t.Helper()
			if got := said(); got != want {
				t.Errorf("%s: %d commands, want %d", when, got, want)
			}
		}
		expect("first", 1)
		expect("repeated", 1)
		expect("known", 0)
		call := southbound.Call{NodeID: "a/n", Session: r.session("a/n"), Term: 1, ListRoutes: true, Timeout: time.Minute}
		answers := r.call(call)
		asked := n.next().GetMessageId()
		expect("list is asked for", 1)
		n.send(routeList(asked, false))
		expect("list is half there", 1)
		n.send(routeList(asked, true))
		<-answers
		expect("list is there", 1)
		bubble.Pass(5*time.Second - time.Millisecond)
		expect("a moment ago", 1)
		bubble.Pass(time.Millisecond)
		expect("long ago", 0)

		answers = r.call(call)
		n.next()
		bubble.Pass(time.Minute)
		expect("list did not come", 1)
		<-answers
		bubble.Pass(5 * time.Second)
		expect("list did not come long ago", 0)
	})
}

func routeList(to string, done bool) *controllerpb.ControlMessage {
	return &controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RouteListResponse{
		RouteListResponse: &controllerpb.RouteListResponse{OriginalMessageId: to, Done: done},
	}}
}

// The leader may not read a node's lists otherwise, and the name would stay.
func TestAnIgnoredWithdrawalCountsAsABurst(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		told := r.bursts()
		n, first := r.register(request("a", "n"))
		n.announce("x")
		n.withdraw("x")
		n.answer(first)
		if bubble.Pass(2 * time.Second); len(told) != 1 {
			t.Errorf("told of %d bursts", len(told))
		}
	})
}

// Otherwise the announcements that bunch up amid a slow list would cause the next list, without end.
func TestASlowListIsNoPause(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		told, n := r.bursts(), r.join("a", "n")
		answers := r.call(southbound.Call{NodeID: "a/n", Session: r.session("a/n"), Term: 1, ListRoutes: true, Timeout: time.Minute})
		asked := n.next().GetMessageId()
		for _, text := range names("first", 0, 65) {
			n.announce(text)
		}
		if bubble.Pass(2 * time.Second); len(told) != 1 {
			t.Fatal("the first burst waits for a list that it has not caused")
		}
		<-told
		for _, text := range names("n", 0, 65) {
			n.announce(text)
		}
		bubble.Pass(4900 * time.Millisecond)
		n.send(routeList(asked, true))
		<-answers
		bubble.Pass(900 * time.Millisecond)
		none(t, told)
		if bubble.Pass(2 * time.Second); len(told) != 1 {
			t.Errorf("after a real pause, told of %d bursts", len(told))
		}
	})
}

package relay

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// told is what a caller was told of its call, in order.
type told struct {
	mu    sync.Mutex
	words []string
}

func (o *told) add(word string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.words = append(o.words, word)
}

func (o *told) all() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.words)
}

func (o *told) call() relayedCall {
	return relayedCall{
		done: func(answer southbound.Answer) {
			switch {
			case answer.Err == nil:
				o.add("answer")
			case errors.Is(answer.Err, southbound.ErrTimeout):
				o.add("timeout")
			case errors.Is(answer.Err, southbound.ErrUnreachable):
				o.add("unreachable")
			default:
				o.add(answer.Err.Error())
			}
		},
		onLate:   func() { o.add("late") },
		onSilent: func() { o.add("silent") },
	}
}

// A caller learns once what became of its call, and that a late answer has come only
// while the node's session lasts.
func TestACallerIsToldWhatBecameOfItsCall(t *testing.T) {
	answer := func(a *attachment) { a.handleAnswer(&slimcppb.RelayAnswer{CallId: 1}) }
	timeout := func(a *attachment) {
		a.handleAnswer(&slimcppb.RelayAnswer{CallId: 1, Error: slimcppb.CallError_CALL_ERROR_TIMEOUT})
	}
	late := func(a *attachment) { a.handleAnswer(&slimcppb.RelayAnswer{CallId: 1, Late: true}) }
	silent := func(a *attachment) { a.handleAnswer(&slimcppb.RelayAnswer{CallId: 1, Silent: true}) }
	ended := func(a *attachment) {
		a.handleEvent(&slimcppb.RelayEvent{Event: &slimcppb.RelayEvent_Ended{Ended: &slimcppb.SessionEnded{NodeId: "a/n", Counter: 7}}})
	}
	detached := func(a *attachment) { a.end(errRelayEnded) }
	for name, test := range map[string]struct {
		events []func(*attachment)
		want   []string
	}{
		"it is answered":               {[]func(*attachment){answer, answer, detached}, []string{"answer"}},
		"it is answered after a while": {[]func(*attachment){silent, silent, answer}, []string{"silent", "silent", "answer"}},
		"it is answered late":          {[]func(*attachment){timeout, late, late}, []string{"timeout", "late"}},
		"the answer comes too late":    {[]func(*attachment){timeout, ended, late}, []string{"timeout"}},
		"the replica is gone":          {[]func(*attachment){detached, answer}, []string{"unreachable"}},
		"it is gone after a timeout":   {[]func(*attachment){timeout, detached, late}, []string{"timeout"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, o := newAttachment(newRegistry(t.Context(), &Router{}, 1), "cp-2"), &told{}
				a.enqueueCall(&slimcppb.RelayCall{Session: fsm.SessionName{ReplicaID: "cp-2", Counter: 7}.Proto()}, o.call())
				for _, event := range test.events {
					event(a)
					synctest.Wait()
				}
				if words := o.all(); !slices.Equal(words, test.want) {
					t.Errorf("the caller was told %v, want %v", words, test.want)
				}
				a.mu.Lock()
				defer a.mu.Unlock()
				if len(a.pendingCalls) > 0 {
					t.Errorf("%d calls are remembered", len(a.pendingCalls))
				}
			})
		})
	}
}

// The late answer may overtake the timeout, since they come from two goroutines.
func TestALateAnswerThatOvertakesTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, o := newAttachment(newRegistry(t.Context(), &Router{}, 1), "cp-2"), &told{}
		a.enqueueCall(&slimcppb.RelayCall{}, o.call())
		a.handleAnswer(&slimcppb.RelayAnswer{CallId: 1, Late: true})
		synctest.Wait()
		words := o.all()
		slices.Sort(words)
		if !slices.Equal(words, []string{"late", "timeout"}) {
			t.Errorf("the caller was told %v", words)
		}
	})
}

// When an answer has no room its caller learns so, and the others are not lost with it.
func TestAnAnswerWithoutQuotaIsToldInShort(t *testing.T) {
	u := newUplink(t.Context(), nil, "leader")
	u.answers = newMessageQueue[*slimcppb.RelayAnswer](1000)
	long := func(id uint64, size int) *slimcppb.RelayAnswer {
		return &slimcppb.RelayAnswer{CallId: id, Ack: &controllerpb.ConfigurationCommandAck{OriginalMessageId: string(make([]byte, size))}}
	}
	u.queueAnswer(long(1, 500))
	u.queueAnswer(long(2, 800))
	first, _ := u.answers.take()
	second, ok := u.answers.take()
	if first.GetCallId() != 1 || first.GetError() != 0 || !ok || second.GetCallId() != 2 ||
		second.GetError() != slimcppb.CallError_CALL_ERROR_ANSWER_TOO_LARGE {
		t.Errorf("answers %v and %v", first, second)
	}
	if err := u.ctx.Err(); err != nil {
		t.Errorf("the attachment is over: %v", err)
	}
}

// What a replica registers in its next life is not over because its life before is.
func TestTheNextBootOfAStoppedReplicaIsNotGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := lead(t, "leader", "other")
		defer stop()
		l.register(t, "before", fsm.SessionName{ReplicaID: "other", BootID: "boot", Counter: 1})
		stream, err := l.attachWith(t, &slimcppb.Attach{Token: "token", BootId: "boot", Counter: 1, Live: []uint64{1}})
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(&slimcppb.RelayEvent{Event: &slimcppb.RelayEvent_Draining{Draining: &slimcppb.Draining{}}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		l.register(t, "next", fsm.SessionName{ReplicaID: "other", BootID: "next", Counter: 1})
		bubble.Pass(2 * reachCheckInterval)
		if reason, over := l.over(t, "before"); !over || reason != slimcppb.LossReason_LOSS_REASON_DRAINING {
			t.Errorf("the session of the former boot is over: %v (%v)", over, reason)
		}
		if reason, over := l.over(t, "next"); over {
			t.Errorf("the session of the next boot is over (%v)", reason)
		}
	})
}

// The leader's work is told of sessions that can be called: of those that were ready
// before the stream of calls was, when that opens. What it takes over of one belongs to
// that session alone.
func TestSessionsAreReadyWhenTheyCanBeCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := lead(t, "leader", "other")
		defer stop()
		o := &told{}
		defer l.router.Observe(&southbound.Hooks{Ready: func(nodeID string, _ fsm.SessionName) { o.add(nodeID) }})()
		stream, err := l.attach(t, "token")
		if err != nil {
			t.Fatal(err)
		}
		ready := func(nodeID string, counter uint64) {
			t.Helper()
			if err := stream.Send(&slimcppb.RelayEvent{Event: &slimcppb.RelayEvent_Ready{
				Ready: &slimcppb.SessionReady{NodeId: nodeID, Counter: counter, First: &slimcppb.FirstPush{}},
			}}); err != nil {
				t.Fatal(err)
			}
			bubble.Pass(100 * time.Millisecond)
		}
		ready("g/first", 1)
		name := fsm.SessionName{ReplicaID: "other", BootID: "boot", Counter: 1}
		if _, ok := l.router.FirstCommand(name); ok || len(o.all()) > 0 {
			t.Errorf("before it can be called %v are told, a first command: %v", o.all(), ok)
		}
		calls, err := slimcppb.NewRelayServiceClient(l.conn).Calls(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := calls.Send(&slimcppb.RelayAnswer{Token: "token"}); err != nil {
			t.Fatal(err)
		}
		bubble.Pass(100 * time.Millisecond)
		ready("g/second", 2)
		if words := o.all(); !slices.Equal(words, []string{"g/first", "g/second"}) {
			t.Errorf("told of %v", words)
		}
		if _, ok := l.router.FirstCommand(name); !ok {
			t.Error("the session has no first command")
		}
		name.BootID = "former"
		if _, ok := l.router.FirstCommand(name); ok {
			t.Error("a session of another boot has the first command of this one")
		}
	})
}

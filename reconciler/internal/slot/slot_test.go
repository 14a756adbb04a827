package slot

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

var errOther = errors.New("any other failure")

// rig is a slot without a driver. It writes down what the slot does, and plays the node and the log.
type rig struct {
	*Slot
	reads     resync.Schedule
	did       []string
	calls     []sentCall
	proposals []func(fsm.Result, error)
	// dialTimeout is how long the node may take for a dial.
	dialTimeout time.Duration
}

type sentCall struct {
	southbound.Call
	done func(southbound.Answer)
}

func newRig() *rig {
	r := &rig{}
	r.Slot = New(Options{
		NodeID: "a/1", Lock: &sync.Mutex{}, Logger: hclog.NewNullLogger(), ReadSchedule: &r.reads, Silence: NewSilenceDetector(hclog.NewNullLogger()),
		MaxAttempts: 2, BaseRetryDelay: 100 * time.Millisecond, Strict: true,
		Call: func(call southbound.Call, done func(southbound.Answer)) {
			r.calls = append(r.calls, sentCall{call, done})
			r.note("call")
		},
		Propose: func(_ *slimcppb.Command, done func(fsm.Result, error)) {
			r.proposals = append(r.proposals, done)
			r.note("propose")
		},
		Requeue: func(work Work, delay time.Duration) {
			r.note("queue %s after %v", map[Work]string{Links: "links", Routes: "routes", Links | Routes: "both"}[work], delay)
		},
		CheckSilenceAfter: func(time.Duration) { r.note("check silence") },
		ProbeRequest:      func() Request { return r.lists(Done(Routes)) },
		ReleaseListPermit: func() { r.note("leave limiter") },
		MayStillDial:      func(out time.Duration) bool { return r.dialTimeout > 0 && out < r.dialTimeout },
		SilenceCommand: func(silent bool, dial string) *slimcppb.Command {
			r.note("silent %t in %q", silent, dial)
			return &slimcppb.Command{}
		},
		OnAnswer:         func(error) {},
		OnProposalResult: func(fsm.Result, error) {},
		OnGiveUp:         func() { r.note("give up") },
	})
	return r
}

func (r *rig) note(format string, args ...any) { r.did = append(r.did, fmt.Sprintf(format, args...)) }

// given runs the steps that lead to a state, and forgets what the slot did on the way.
func (r *rig) given(steps ...func()) {
	for _, step := range steps {
		step()
	}
	r.did = nil
}

func (r *rig) request(calls int, then Next) Request {
	return Request{
		Calls: make([]Call, calls),
		Then:  func() Next { r.note("handle"); return then },
	}
}

func (r *rig) lists(then Next) Request {
	request := r.request(2, then)
	request.HasListPermit = true
	return request
}

// These return steps.
func (r *rig) asks(then Next) func()      { return func() { r.Execute(Send(r.request(1, then))) } }
func (r *rig) asksLists(then Next) func() { return func() { r.Execute(Send(r.lists(then))) } }
func (r *rig) ends(call int, err error) func() {
	return func() { r.calls[call].done(southbound.Answer{Err: err}) }
}
func (r *rig) saysNothing(call int) func() { return func() { r.calls[call].Silent() } }
func (r *rig) logs(proposal int, err error) func() {
	return func() { r.proposals[proposal](fsm.Result{}, err) }
}
func (r *rig) postpones(work Work) func() { return func() { r.Postpone(work) } }
func passes(d time.Duration) func()       { return func() { <-time.After(d) } }

// silenced leads to a node that the log is being told is silent.
func (r *rig) silenced() {
	r.given(passes(electionGrace), r.asks(Done(Nothing)), r.saysNothing(0), r.CheckSilence)
}

func (r *rig) state() string {
	state := "free"
	if r.current != nil {
		state = map[operationPhase]string{awaitingAnswer: "asking", awaitingLists: "listing", unanswered: "unanswered", proposing: "proposing"}[r.current.phase]
	}
	for _, more := range []struct {
		text  string
		holds bool
	}{
		{"lists wanted", r.reads.IsReadWanted()}, {"work pending", r.workToRequeue != Nothing}, {"paused", r.BackoffLeft() > 0},
		{"silent", r.silent}, {"report out", r.silenceReport == reportInFlight}, {"report due", r.silenceReport == reportDue},
	} {
		if more.holds {
			state += ", " + more.text
		}
	}
	return state
}

func TestTransitions(t *testing.T) {
	done, proposes := Done(Nothing), Propose(&slimcppb.Command{}, Routes)
	for name, test := range map[string]struct {
		// play leads to a state with given, and returns the event.
		play       func(r *rig) func()
		did, state string
	}{
		"a look has nothing to send": {func(r *rig) func() {
			r.reads.Request(resync.Sweep)
			return func() { r.Execute(Idle().ThenRequeue(Routes)) }
		}, "", "free, lists wanted, work pending"},
		"a look comes too early": {func(r *rig) func() {
			return func() { r.Execute(Later(Routes, time.Minute)) }
		}, "queue routes after 1m0s", "free"},
		"a look has something to record": {func(r *rig) func() {
			return func() { r.Execute(proposes) }
		}, "propose", "proposing, work pending"},
		"a request goes out":  {func(r *rig) func() { return r.asks(done) }, "call", "asking"},
		"lists are asked for": {func(r *rig) func() { return r.asksLists(done) }, "call; call", "listing"},

		"an answer leaves nothing to do": {func(r *rig) func() {
			r.given(r.asks(done))
			return r.ends(0, nil)
		}, "handle", "free"},
		"an answer finds work pending": {func(r *rig) func() {
			r.given(r.asks(Done(Links)), r.postpones(Routes))
			return r.ends(0, nil)
		}, "handle; queue both after 0s", "free"},
		"an answer finds lists wanted": {func(r *rig) func() {
			r.given(r.asks(done), func() { r.reads.Request(resync.Sweep) })
			return r.ends(0, nil)
		}, "handle; queue links after 0s", "free, lists wanted"},
		"a handler that is idle strands no work": {func(r *rig) func() {
			r.given(r.asks(Idle()), r.postpones(Routes))
			return r.ends(0, nil)
		}, "handle; queue routes after 0s", "free"},
		"a handler tries again later": {func(r *rig) func() {
			r.given(r.asks(Later(Links, time.Minute)), r.postpones(Routes))
			return r.ends(0, nil)
		}, "handle; queue both after 1m0s", "free"},
		"a handler asks again": {func(r *rig) func() {
			r.given(r.asks(Send(r.request(1, done)).ThenRequeue(Routes)))
			return r.ends(0, nil)
		}, "handle; call", "asking, work pending"},
		"one of two lists comes": {func(r *rig) func() {
			r.given(r.asksLists(done))
			return r.ends(1, nil)
		}, "", "listing"},
		"both lists have come": {func(r *rig) func() {
			r.given(r.asksLists(proposes), r.ends(1, nil))
			return r.ends(0, nil)
		}, "leave limiter; handle; propose", "proposing, work pending"},
		"the log takes the outcome": {func(r *rig) func() {
			r.given(r.asks(proposes), r.ends(0, nil))
			return r.logs(0, nil)
		}, "queue routes after 0s", "free"},
		"the log does not take it": {func(r *rig) func() {
			r.given(r.asks(proposes), r.ends(0, nil))
			return r.logs(0, errOther)
		}, "queue both after 1s", "free, lists wanted"},

		"the stream has ended": {func(r *rig) func() {
			r.given(r.asks(done))
			return r.ends(0, southbound.ErrStreamEnded)
		}, "queue links after 1s", "free, lists wanted"},
		"the first of two calls has failed": {func(r *rig) func() {
			r.given(r.asksLists(done), r.ends(0, errOther))
			return r.ends(1, nil)
		}, "leave limiter; queue links after 100ms", "free, lists wanted, paused"},
		"a second failure doubles the back-off": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, errOther), r.asks(done))
			return r.ends(1, errOther)
		}, "queue links after 200ms", "free, lists wanted, paused"},
		"an answer ends the back-off": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, errOther), r.asks(done))
			return r.ends(1, nil)
		}, "handle; queue links after 0s", "free, lists wanted"},
		"a failure after an answer is the first": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, errOther), r.asks(done), r.ends(1, nil), r.asks(done))
			return r.ends(2, errOther)
		}, "queue links after 100ms", "free, lists wanted, paused"},
		"the attempts are used up": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, errOther), r.asks(done), r.ends(1, errOther), passes(time.Second), r.asks(done), r.postpones(Routes))
			return r.ends(2, errOther)
		}, "give up", "free, lists wanted, work pending"},

		"a request times out": {func(r *rig) func() {
			r.given(r.asks(done))
			return r.ends(0, southbound.ErrTimeout)
		}, "call; call", "asking"},
		"the probe is answered": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, southbound.ErrTimeout), r.ends(1, nil))
			return r.ends(2, nil)
		}, "handle; queue routes after 0s", "free"},
		"the probe times out too": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, southbound.ErrTimeout), r.ends(1, southbound.ErrTimeout))
			return r.ends(2, southbound.ErrTimeout)
		}, "", "asking"},
		"the answer comes late": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, southbound.ErrTimeout))
			return r.calls[0].Late
		}, "queue links after 0s", "free, lists wanted"},
		"the probe comes after the late answer": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, southbound.ErrTimeout), func() { r.calls[0].Late() }, r.asks(done), r.ends(1, nil))
			return r.ends(2, nil)
		}, "", "asking, lists wanted"},
		"a late answer frees no later request": {func(r *rig) func() {
			r.given(r.asks(done), r.ends(0, southbound.ErrTimeout), r.ends(1, nil), r.ends(2, nil), r.asks(done))
			return r.calls[0].Late
		}, "", "asking"},

		"the node says nothing": {func(r *rig) func() {
			r.given(r.asksLists(done))
			return r.saysNothing(0)
		}, "leave limiter; check silence", "unanswered"},
		"that is told too late": {func(r *rig) func() {
			r.given(r.asks(proposes), r.ends(0, nil))
			return r.saysNothing(0)
		}, "", "proposing, work pending"},
		"a new leader does not believe it": {func(r *rig) func() {
			r.given(r.asks(done), r.saysNothing(0))
			return r.CheckSilence
		}, "", "asking"},
		"the node may be in a slow dial": {func(r *rig) func() {
			r.dialTimeout = time.Minute
			r.given(r.asks(done), passes(time.Minute), r.saysNothing(0))
			return r.CheckSilence
		}, "", "asking"},
		"the node hangs in a dial": {func(r *rig) func() {
			dial := r.request(1, done)
			dial.UnboundedDialLinkID = "link"
			r.given(passes(electionGrace), func() { r.Execute(Send(dial)) }, r.saysNothing(0))
			return r.CheckSilence
		}, `silent true in "link"; propose`, "asking, silent, report out"},
		"many nodes have been silent for too long": {func(r *rig) func() {
			r.given(r.asks(done), passes(maxSuspension+time.Second), r.saysNothing(0))
			for i := range 2 * maxSilentNodes {
				r.options.Silence.recordUnanswered(fmt.Sprint(i))
			}
			return r.CheckSilence
		}, `silent true in ""; propose`, "asking, silent, report out"},
		"the log takes a report": {func(r *rig) func() {
			r.silenced()
			return r.logs(0, nil)
		}, "", "asking, silent"},
		"the log does not take a report": {func(r *rig) func() {
			r.silenced()
			return r.logs(0, errOther)
		}, "check silence", "asking, silent, report due"},
		"the report is repeated": {func(r *rig) func() {
			r.given(r.silenced, r.logs(0, errOther))
			return r.CheckSilence
		}, `silent true in ""; propose`, "asking, silent, report out"},
		"the node answers while the report is out": {func(r *rig) func() {
			r.silenced()
			return r.ends(0, nil)
		}, "handle", "free, report out"},
		"a second report follows that one": {func(r *rig) func() {
			r.given(r.silenced, r.ends(0, nil))
			return r.logs(0, nil)
		}, `silent false in ""; propose`, "free, report out"},
		"a silent node answers late": {func(r *rig) func() {
			r.given(r.silenced, r.logs(0, nil), r.ends(0, southbound.ErrTimeout))
			return r.calls[0].Late
		}, `silent false in ""; propose; queue links after 0s`, "free, lists wanted, report out"},

		"an answer comes after the stop": {func(r *rig) func() {
			r.given(r.asks(Done(Links)), func() { r.Stop(errOther) })
			return r.ends(0, nil)
		}, "", "asking"},
		"an outcome comes after the stop": {func(r *rig) func() {
			r.given(r.asks(proposes), r.ends(0, nil), func() { r.Stop(errOther) })
			return r.logs(0, nil)
		}, "", "proposing, work pending"},
		"the first command is answered": {func(r *rig) (answer func()) {
			first := southbound.First{OnAnswer: func(done func(southbound.Answer), _, _ func()) {
				answer = func() { done(southbound.Answer{}) }
			}}
			r.Execute(AwaitFirstCommand(first, func(southbound.Answer) Next { r.note("handle"); return Done(Links) }))
			return answer
		}, "handle; queue links after 0s", "free"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig()
				test.play(r)()
				if did := strings.Join(r.did, "; "); did != test.did || r.state() != test.state {
					t.Errorf("the slot did %q and is %q, want %q and %q", did, r.state(), test.did, test.state)
				}
			})
		})
	}
}

func TestWhoeverAsksLearnsOfAFailure(t *testing.T) {
	for name, fail := range map[string]func(r *rig){
		"an error": func(r *rig) { r.ends(0, errOther)() },
		"the stop": func(r *rig) { r.Stop(errOther) },
	} {
		r := newRig()
		var got error
		request := r.request(1, Done(Nothing))
		request.OnFailure = func(err error) { got = err }
		r.Execute(Send(request))
		fail(r)
		if !errors.Is(got, errOther) {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// A sibling must not take a name while the mirror has yet to learn that this node routes it.
func TestRoutesBeingSetAreSeenUntilTheSlotIsFree(t *testing.T) {
	r := newRig()
	request := r.request(2, Propose(&slimcppb.Command{}, Nothing))
	request.RoutesToSet = []mirror.Key{{LinkID: "link"}}
	r.Execute(Send(request))
	if r.calls[0].Late != nil || r.calls[1].Late == nil {
		t.Error("the late answer to the first of two commands would free the slot")
	}
	for _, step := range []func(){r.ends(0, nil), r.ends(1, nil), r.logs(0, nil)} {
		if len(r.RoutesBeingSet()) != 1 || !r.IsTaken() {
			t.Errorf("in the state %q the slot sets %v", r.state(), r.RoutesBeingSet())
		}
		step()
	}
	if len(r.RoutesBeingSet()) != 0 || r.IsTaken() {
		t.Errorf("in the state %q the slot sets %v", r.state(), r.RoutesBeingSet())
	}
}

// Otherwise a slow node would be read for ever, and told nothing.
func TestCommandsGetTimeAfterSlowLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.given(r.asksLists(Done(Nothing)), passes(time.Second), r.ends(0, nil), r.ends(1, nil))
		if r.reads.ReadDelay(time.Now()) == 0 {
			t.Error("the next lists may be asked for at once")
		}
	})
}

// A fault of the network must not cost the whole fleet its links.
func TestNodesThatFallSilentTogetherAreNotBlamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		judge := NewSilenceDetector(hclog.NewNullLogger())
		passes(electionGrace)()
		var rigs []*rig
		for i := range maxSilentNodes + 1 {
			r := newRig()
			r.options.NodeID, r.options.Silence = fmt.Sprint("a/", i), judge
			r.given(r.asks(Done(Nothing)), r.saysNothing(0))
			rigs = append(rigs, r)
		}
		first := rigs[0]
		if first.CheckSilence(); len(first.proposals) > 0 {
			t.Fatal("one of many nodes is reported as silent")
		}
		for _, other := range rigs[1:] {
			other.Stop(errOther)
		}
		first.given(first.saysNothing(0), first.CheckSilence)
		if len(first.proposals) == 0 {
			t.Error("the node is not reported as silent, although the sessions of the others are over")
		}
	})
}

func TestZeroOutcomeFailsATest(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("a handler got away with the zero Next")
		}
	}()
	r := newRig()
	r.given(r.asks(Next{}), r.ends(0, nil))
}

func TestEachCallOfARequestHasItsOwnHandler(t *testing.T) {
	for name, test := range map[string]struct {
		errOfSecond error
		want        string
	}{
		"all are answered": {nil, "first got 0, third got 2, handle"},
		"one fails":        {errOther, "queue links after 100ms"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig()
			request := r.request(3, Done(Nothing))
			request.Calls[0].Handle = func(answer southbound.Answer) { r.note("first got %s", answer.MessageID) }
			request.Calls[2].Handle = func(answer southbound.Answer) { r.note("third got %s", answer.MessageID) }
			r.given(func() { r.Execute(Send(request)) })

			r.calls[2].done(southbound.Answer{MessageID: "2"})
			r.calls[0].done(southbound.Answer{MessageID: "0"})
			r.calls[1].done(southbound.Answer{MessageID: "1", Err: test.errOfSecond})
			if got := strings.Join(r.did, ", "); got != test.want {
				t.Errorf("the slot did %q, want %q", got, test.want)
			}
		})
	}
}

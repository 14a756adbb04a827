package slot

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

// Options are what a slot needs. It calls each function with the lock held, and none may block.
type Options struct {
	NodeID  string
	Session fsm.SessionName
	// Lock is the driver's lock. Callers hold it, and the slot takes it when an answer or a proposal's
	// result arrives.
	Lock   sync.Locker
	Logger hclog.Logger
	// ReadSchedule is told to read the node's connections and routes whenever the slot does not know
	// what became of a request.
	ReadSchedule *resync.Schedule
	Silence      *SilenceDetector
	// InitiallySilent is true if the state has the node as silent when the slot is created.
	InitiallySilent bool
	// Strict makes the slot panic if a handler returns the zero Next.
	Strict bool

	// MaxAttempts bounds the retries after failures in a row. The first retry waits for BaseRetryDelay.
	MaxAttempts    int
	BaseRetryDelay time.Duration

	// Call sends a call to the node, and Propose proposes a command to the Raft log. Both call done
	// from another goroutine.
	Call    func(call southbound.Call, done func(southbound.Answer))
	Propose func(command *slimcppb.Command, done func(fsm.Result, error))
	// Requeue schedules a pass of the driver after a delay.
	Requeue func(work Work, delay time.Duration)
	// CheckSilenceAfter schedules a call of CheckSilence.
	CheckSilenceAfter func(delay time.Duration)

	// ProbeRequest returns the request for the connections and routes of a node whose last request has
	// timed out. It needs no permit of the resync.Limiter.
	ProbeRequest func() Request
	// ReleaseListPermit gives the permit to read the node's lists back to the resync.Limiter.
	ReleaseListPermit func()
	// ReleaseQuota gives the memory quota of a request back to the resync.Limiter.
	ReleaseQuota func()
	// MayStillDial reports whether a node that has not answered for the given time may just be busy
	// with a dial that has not timed out yet.
	MayStillDial func(out time.Duration) bool
	// SilenceCommand returns the command that records whether the node is silent.
	SilenceCommand func(silent bool, unboundedDial string) *slimcppb.Command

	// OnAnswer gets the result of each request, and OnProposalResult that of each proposal about an
	// answer. OnGiveUp is called when the attempts are used up.
	OnAnswer         func(err error)
	OnProposalResult func(result fsm.Result, err error)
	OnGiveUp         func()
}

// Slot limits a driver to one operation in flight: a request to its node, or a proposal about the answer.
type Slot struct {
	options Options
	stopped bool
	// current is the request or proposal that occupies the slot, or nil while the slot is free. Only
	// Execute changes it.
	current       *operation
	workToRequeue Work

	// failureCount counts the failed requests in a row, and backoffUntil is the end of the back-off
	// after the last one.
	failureCount int
	backoffUntil time.Time

	silent        bool
	silenceReport silenceReportState
}

// operation is the request or proposal that occupies the slot. Its answer or result is ignored once it
// no longer does.
type operation struct {
	since time.Time
	phase operationPhase
	// These four fields are copied from the Request.
	hasQuota            bool
	onFailure           func(error)
	routesToSet         []mirror.Key
	unboundedDialLinkID string
	// overdue is true if the request has timed out, and the node's lists have been requested to see
	// what became of it.
	overdue bool
}

func newOperation(request Request) *operation {
	f := &operation{since: time.Now(), hasQuota: request.KeepsMemoryQuota, onFailure: request.OnFailure, routesToSet: request.RoutesToSet, unboundedDialLinkID: request.UnboundedDialLinkID}
	if request.HasListPermit {
		f.phase = awaitingLists
	}
	return f
}

// fail passes an error to the request's OnFailure, if it has one. The receiver may be nil.
func (f *operation) fail(err error) {
	if f != nil && f.onFailure != nil {
		f.onFailure(err)
	}
}

// operationPhase is what the request or proposal in the slot waits for.
type operationPhase uint8

const (
	awaitingAnswer operationPhase = iota // The node has yet to answer.
	awaitingLists                        // The node has yet to send its lists, and the request has a permit of the resync.Limiter.
	unanswered                           // The node has not answered for long, which CheckSilence evaluates.
	proposing                            // The proposal about the answer is in flight, and no phase follows.
)

// New returns a free slot.
func New(options Options) *Slot { return &Slot{options: options, silent: options.InitiallySilent} }

// Execute carries out an action. It is the only function that takes or frees the slot. A driver calls
// it only after it has found the slot free. The slot calls it itself when a request or proposal has
// ended.
func (s *Slot) Execute(next Next) {
	s.workToRequeue |= next.workToRequeue
	if !next.request.KeepsMemoryQuota {
		s.releaseQuota()
	}
	switch next.kind {
	case kindSend:
		s.current = newOperation(next.request)
		s.send(s.current, next.request)
	case kindPropose:
		if s.current == nil {
			s.current = &operation{since: time.Now()}
		}
		s.propose(s.current, next.command)
	case kindKeep:
	case kindIdle, kindDone:
		if s.current == nil && next.kind == kindIdle {
			return
		}
		s.current = nil
		if s.options.ReadSchedule.IsReadWanted() {
			s.workToRequeue |= Links
		}
		s.queuePending(0)
	case kindLater:
		s.current = nil
		s.queuePending(next.delay)
	case kindGiveUp:
		s.current = nil
	default:
		s.Execute(s.onZeroNext())
	}
}

// onZeroNext handles a handler that has returned the zero Next. A strict slot panics. Otherwise the
// leader carries on as after a failed request, since the next leader would meet the same bug.
func (s *Slot) onZeroNext() Next {
	if s.options.Strict {
		panic("slot: a handler has returned the zero Next")
	}
	s.options.Logger.Error("a handler did not say what follows its request: report this as a bug of slim-cp")
	s.options.ReadSchedule.Request(resync.RequestFailed)
	return Later(Links|Routes, retryInterval)
}

func (s *Slot) queuePending(delay time.Duration) {
	if s.workToRequeue != Nothing {
		s.options.Requeue(s.workToRequeue, delay)
		s.workToRequeue = Nothing
	}
}

// send makes the calls of a request. Their answers count only while f occupies the slot.
func (s *Slot) send(f *operation, request Request) {
	late := func() { s.onLateAnswer(f) }
	silent := func() { s.onNoAnswer(f) }
	out := &answerCollector{slot: s, operation: f, hasListPermit: request.HasListPermit, then: request.Then}
	out.calls = make([]pendingCall, len(request.Calls))
	for i, call := range request.Calls {
		out.calls[i].handle = call.Handle
	}
	if request.awaitSentCommand != nil {
		request.awaitSentCommand(func(answer southbound.Answer) { out.handleAnswer(0, answer) }, late, silent)
		return
	}
	for i, call := range request.Calls {
		// Register the callbacks for a late or missing answer. A node answers commands in order, so
		// only the last command needs them. Each list gets them, since an answer to the first list
		// already shows that the node works.
		if request.HasListPermit || i == len(request.Calls)-1 {
			call.Late, call.Silent = late, silent
		}
		s.options.Call(call.Call, func(answer southbound.Answer) { out.handleAnswer(i, answer) })
	}
}

// answerCollector gathers the answers to the calls of one request.
type answerCollector struct {
	slot          *Slot
	operation     *operation
	hasListPermit bool
	then          func() Next

	// The driver's lock guards the following fields.
	calls         []pendingCall
	receivedCount int
	// err is the failure that has arrived last.
	err error
}

// pendingCall is what is kept of a call that was sent. It lacks the command, which may have megabytes.
type pendingCall struct {
	handle func(southbound.Answer)
	answer southbound.Answer
}

func (e *answerCollector) handleAnswer(index int, answer southbound.Answer) {
	s := e.slot
	s.options.Lock.Lock()
	defer s.options.Lock.Unlock()
	e.calls[index].answer = answer
	e.receivedCount++
	if answer.Err != nil {
		e.err = answer.Err
	}
	if e.receivedCount < len(e.calls) || !s.isCurrent(e.operation) {
		return
	}
	if e.hasListPermit {
		s.releaseListPermit()
		s.options.ReadSchedule.EndRead(e.operation.since, time.Now())
	}
	s.options.OnAnswer(e.err)
	if e.err != nil {
		s.Execute(s.onRequestFailed(e.err))
		return
	}
	s.onAnswer()
	for _, call := range e.calls {
		if call.handle != nil {
			call.handle(call.answer)
		}
	}
	s.Execute(e.then())
}

func (s *Slot) propose(f *operation, command *slimcppb.Command) {
	f.phase = proposing
	s.options.Propose(command, func(result fsm.Result, err error) {
		s.options.Lock.Lock()
		defer s.options.Lock.Unlock()
		if !s.isCurrent(f) {
			return
		}
		s.options.OnProposalResult(result, err)
		if err != nil {
			s.Execute(s.onProposalFailed(err))
			return
		}
		s.Execute(Done(Nothing))
	})
}

// isCurrent reports whether a request or proposal still occupies the slot.
func (s *Slot) isCurrent(f *operation) bool { return !s.stopped && s.current == f }

// releaseListPermit gives the permit to read the node's lists back to the limiter, once the lists have
// arrived or are no longer waited for.
func (s *Slot) releaseListPermit() {
	if s.HasListPermit() {
		s.current.phase = awaitingAnswer
		s.options.ReleaseListPermit()
	}
}

// releaseQuota gives a request's memory quota back to the limiter, once the request has ended or is no
// longer waited for.
func (s *Slot) releaseQuota() {
	if s.HasQuota() {
		s.current.hasQuota = false
		s.options.ReleaseQuota()
	}
}

// HasQuota reports whether the request in flight has KeepsMemoryQuota set, and has not given that quota
// back to the limiter yet.
func (s *Slot) HasQuota() bool { return s.current != nil && s.current.hasQuota }

// Stop ends the slot's work. Answers and results of proposals that come later are ignored.
func (s *Slot) Stop(why error) {
	s.stopped = true
	s.options.Silence.forget(s.options.NodeID)
	s.current.fail(why)
}

// IsTaken reports whether a request or a proposal occupies the slot.
func (s *Slot) IsTaken() bool { return s.current != nil }

// Postpone records a pass that has found the slot taken, so that it is queued again when the slot is freed.
func (s *Slot) Postpone(work Work) { s.workToRequeue |= work }

// TakenSince returns when the slot was taken, and false if it is free.
func (s *Slot) TakenSince() (since time.Time, taken bool) {
	if s.current == nil {
		return time.Time{}, false
	}
	return s.current.since, true
}

// HasListPermit reports whether the request in flight has a list permit of the resync.Limiter.
func (s *Slot) HasListPermit() bool { return s.current != nil && s.current.phase == awaitingLists }

// RoutesBeingSet returns the routes that the request in flight sets.
func (s *Slot) RoutesBeingSet() []mirror.Key {
	if s.current == nil {
		return nil
	}
	return s.current.routesToSet
}

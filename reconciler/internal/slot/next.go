package slot

import (
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound"
)

// Work is a set of the kinds of pass that a driver makes: over links, and over routes.
type Work uint8

// These are the kinds of pass. Each has its own work queue.
const (
	Links Work = 1 << iota
	Routes

	// Nothing is the empty set of Work: no pass is needed.
	Nothing Work = 0
)

// Call is one message to a node, with the handler of its answer.
type Call struct {
	southbound.Call
	// Handle gets the node's answer. It is nil if that answer does not matter.
	Handle func(southbound.Answer)
}

// Request is a list of calls to a node, and what follows them.
//
// No handler runs until the node has answered every call, and none if one call has failed. The handlers
// then run in the order of their calls, and Then runs last, all with the slot still taken and the
// driver's lock held. So a caller can add a call anywhere, and no other handler notices.
type Request struct {
	// Calls are sent without a wait between them.
	Calls []Call
	// Then returns the next action. Every request must have it.
	Then func() Next
	// OnFailure, if it is set, gets the error for which no handler runs. It may be called more than once.
	OnFailure func(error)

	// HasListPermit is true if the calls read the node's lists with a permit of the resync.Limiter. Any
	// other request leaves it false, even if it reads a list.
	HasListPermit bool
	// KeepsMemoryQuota is true if the driver's memory quota, if it has one for a full state or a
	// requested list, stays reserved while this request is in flight.
	KeepsMemoryQuota bool
	// RoutesToSet are the routes that the request sets. The mirror has them only after the answer.
	RoutesToSet []mirror.Key
	// UnboundedDialLinkID is the id of the link that the request dials without a timeout, if it does.
	UnboundedDialLinkID string

	// awaitSentCommand is set if package southbound has already sent the request's only call. It
	// registers the callbacks for the answer.
	awaitSentCommand func(done func(southbound.Answer), late, silent func())
}

// OneCall returns the request of a single call, whose answer decides the next action.
func OneCall(call southbound.Call, handle func(southbound.Answer) Next) Request {
	var answer southbound.Answer
	return Request{
		Calls: []Call{{Call: call, Handle: StoreIn(&answer)}},
		Then:  func() Next { return handle(answer) },
	}
}

// StoreIn returns the handler of a call that keeps its answer for the request's Then.
func StoreIn(answer *southbound.Answer) func(southbound.Answer) {
	return func(received southbound.Answer) { *answer = received }
}

// Next is the action that follows a driver's pass, or a node's answer. It has no effect until it is
// passed to Slot.Execute. The zero value is invalid.
type Next struct {
	kind nextKind
	// workToRequeue has the passes, over links or routes, that are queued when the slot is next freed.
	workToRequeue Work
	request       Request
	command       *slimcppb.Command
	delay         time.Duration
}

type nextKind uint8

const (
	kindDone nextKind = iota + 1
	kindIdle
	kindLater
	kindSend
	kindPropose
	// Only the slot itself creates kindKeep and kindGiveUp.
	kindKeep   // A request that has timed out keeps the slot taken.
	kindGiveUp // The slot is freed, and the pending work waits for the node's next event.
)

// Done returns the action that frees the slot. It queues the passes in again, and those that were
// postponed while the slot was taken.
func Done(again Work) Next { return Next{kind: kindDone, workToRequeue: again} }

// Idle ends a pass that has nothing to send. It queues nothing, or an idle driver would make passes for
// ever. After an answer it is the same as Done.
func Idle() Next { return Next{kind: kindIdle} }

// Later returns the action that frees the slot, and after a delay queues the passes in again and those
// that were postponed.
func Later(again Work, delay time.Duration) Next {
	return Next{kind: kindLater, workToRequeue: again, delay: delay}
}

// Send sends a request, which keeps the slot taken until its Then has returned the next action.
func Send(request Request) Next { return Next{kind: kindSend, request: request} }

// AwaitFirstCommand returns the action that takes the slot until the node answers the first command of
// its stream. The replica has sent that command before the driver began (protocol C3).
func AwaitFirstCommand(first southbound.First, handle func(southbound.Answer) Next) Next {
	request := OneCall(southbound.Call{}, handle)
	request.awaitSentCommand = first.OnAnswer
	return Send(request)
}

// Propose returns the action that proposes a command to the Raft log, such as the outcome of a request.
// The slot stays taken until this replica has applied the command, so that the next pass sees its
// effect. It is then freed, and the passes in again are queued.
func Propose(command *slimcppb.Command, again Work) Next {
	return Next{kind: kindPropose, workToRequeue: again, command: command}
}

// ThenRequeue returns the action with further passes, over links or routes, to be queued when the slot
// is next freed.
func (n Next) ThenRequeue(again Work) Next {
	n.workToRequeue |= again
	return n
}

package southbound

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// fullQuarantinePause is how long a node that finds no room in the quarantine waits before it is made to
// register again. A node before SLIM 3.6.1 does that at once, and must not spin.
const fullQuarantinePause = time.Second

// verdict is what admission has decided about a registration. It has no effect until it is passed to
// carryOut. The zero value abandons the stream.
type verdict struct {
	action action
	// reason says why the node is refused, quarantined or made to register again.
	reason error
	// awaitNext blocks until a quarantine is over, and returns the verdict that follows it. That is never
	// serve: the node has had its answer, and its messages have been discarded.
	awaitNext func() verdict
}

type action uint8

const (
	actionAbandon action = iota
	actionServe
	actionRefuse
	actionRetry
	actionDrain
	actionQuarantine
	actionWaitForCapacity
)

// serve is the verdict that lets the node in.
func serve() verdict { return verdict{action: actionServe} }

// refuse is the verdict that keeps the node out.
func refuse(reason error) verdict { return verdict{action: actionRefuse, reason: reason} }

// retry is the verdict that ends the stream with an error, so that the node registers again.
func retry(reason error) verdict { return verdict{action: actionRetry, reason: reason} }

// drain is a retry for a replica that stops, and spreads the ends of its streams over time.
func drain() verdict { return verdict{action: actionDrain} }

// quarantine is the verdict on a registration that cannot be decided yet (protocol A6).
func quarantine(reason error, awaitNext func() verdict) verdict {
	return verdict{action: actionQuarantine, reason: reason, awaitNext: awaitNext}
}

// waitForCapacity is the verdict on a node that a limit of the fleet configuration keeps out (protocol A7).
func waitForCapacity() verdict { return verdict{action: actionWaitForCapacity} }

// abandon is the verdict if the stream has ended before anything was decided.
func abandon() verdict { return verdict{action: actionAbandon} }

// carryOut acts on a verdict until the stream is to end, and returns why it ends. It is the only function
// that answers a registration.
//
// A node before SLIM 3.6.1 that has no successful answer within 10 s, or at the end of its stream, never
// comes back (protocol A1, A5). So a node that waits or retries is answered as if it were registered, and
// its messages are discarded.
func (st *stream) carryOut(v verdict) error {
	switch v.action {
	case actionServe:
		if err := st.answerRegistration(); err != nil {
			return err
		}
		return st.serveUntilEnd()
	case actionRefuse:
		err := st.recordRefusal(v.reason)
		if !st.isAnswered() {
			st.service.forgetRejected(st.registration.nodeID)
			st.outbox.offer(registerResponse(st.registration.requestID, st.reasonForNode(v.reason)))
		}
		st.flush()
		return err
	case actionRetry:
		st.answerAndDiscard()
		st.flush()
		return v.reason
	case actionDrain:
		st.answerAndDiscard()
		return st.drain()
	case actionQuarantine:
		st.reportUndecided(v.reason)
		if isFull := st.service.quarantine.tryEnter() != nil; isFull {
			sleep.For(st.ctx, fullQuarantinePause)
			return st.carryOut(retry(errUndecided))
		}
		defer st.service.quarantine.leave()
		st.answerAndDiscard()
		return st.carryOut(v.awaitNext())
	case actionWaitForCapacity:
		leave, mayWait := st.enterCapacityWait()
		defer leave()
		st.answerAndDiscard()
		return st.carryOut(st.awaitFleetCapacity(mayWait))
	}
	return context.Cause(st.ctx)
}

// enterCapacityWait reports a node that waits for a limit of the fleet, and gives back the permits that
// other groups need. The node counts as waiting in its group until leave is called. mayWait is false if
// too many of that group wait already.
//
// Other limits delay the response headers. This one cannot, since a node tells its group only once it has them.
func (st *stream) enterCapacityWait() (leave func(), mayWait bool) {
	if limit := st.blockingFleetLimit(); limit != "" {
		st.reportLimitWait(string(limit))
	}
	st.releaseSessionPermit()
	budget.Registered(st.rpc.Context())
	return st.service.limits.waitingPerGroup.TryAcquire(st.registration.credentials.Group + "/")
}

// answerAndDiscard answers a node as if it were registered, and discards all its further messages. It
// does nothing if the node has its answer already.
func (st *stream) answerAndDiscard() {
	if st.isAnswered() {
		return
	}
	st.mu.Lock()
	st.phase.advance(phaseDiscarding)
	st.mu.Unlock()
	st.outbox.offer(registerResponse(st.registration.requestID, ""))
	st.setAnswered()
}

// setAnswered records that the registration is answered, and lets the reader go on.
func (st *stream) setAnswered() {
	st.releaseUnregisteredPermits()
	close(st.registrationAnswered)
}

func (st *stream) isAnswered() bool {
	select {
	case <-st.registrationAnswered:
		return true
	default:
		return false
	}
}

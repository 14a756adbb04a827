package southbound

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// This file decides whether a node gets in (protocol A5 to A7). Its functions may wait for a leader,
// and they propose the registration. But they send the node nothing, and end no stream: each returns a
// verdict, which carryOut acts on.

const (
	// answerTimeout bounds the wait for a registration to be committed, after which the node is
	// answered provisionally. A node before SLIM 3.6.1 gives up for good after 10 s (protocol A5).
	answerTimeout = 2 * time.Second
	// decisionTimeout bounds the wait for a leader's decision about a node that it has rejected before.
	// It is below those 10 s.
	decisionTimeout = 5 * time.Second
)

// arrival is what has become of a stream before its registration was read.
type arrival struct {
	// isLoginVerified is false if the login has expired while the node waited, or the replica drains.
	isLoginVerified bool
	// isReplicaFull is true if the stream has got no permit for a session.
	isReplicaFull bool
}

// admit returns the verdict on the stream's registration, which was parsed with view.
func (st *stream) admit(view *fsm.View, arrived arrival) verdict {
	if !arrived.isLoginVerified {
		return quarantine(ErrAuthUnavailable, st.retryUnlessDraining)
	}
	if arrived.isReplicaFull {
		return retry(errRetryAfterLimit)
	}
	if reason := st.authenticateFirst(view); reason != nil {
		// A refusal is final for a node before SLIM 3.6.1, and its secret may just have been added. So
		// only a linearizable view can refuse it (protocol A6).
		switch isDecided, reason := st.reauthenticate(reason); {
		case !isDecided:
			return quarantine(reason, st.awaitAuthentication)
		case reason != nil:
			return refuse(reason)
		}
	}
	if st.blockingFleetLimit() != "" {
		return waitForCapacity()
	}
	st.limitConnectionDetails()
	wasRejected := st.service.wasRejectedByLeader(st.registration.nodeID)
	if wasRejected {
		if _, ok := st.linearizableView(); !ok {
			return quarantine(errUndecided, st.awaitAuthentication)
		}
	}
	st.beginSession()
	return st.awaitCommitted(wasRejected)
}

// reauthenticate checks the registration against a linearizable view, and returns the reason to refuse
// it, or nil. isDecided is false if the credentials cannot be verified yet, or if no leader answers. In
// the last case the reason is the former one.
func (st *stream) reauthenticate(former error) (isDecided bool, reason error) {
	view, ok := st.linearizableView()
	if !ok {
		return false, former
	}
	reason = st.authenticateFirst(view)
	return !errors.Is(reason, ErrAuthUnavailable), reason
}

// linearizableView reads the state through the leader. It returns false if no leader answers in time.
func (st *stream) linearizableView() (*fsm.View, bool) {
	if known, _ := st.service.proposer.LeaderKnown(); !known {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(st.ctx, answerTimeout)
	defer cancel()
	view, err := st.service.proposer.Read(ctx)
	return view, err == nil
}

// awaitCommitted returns the verdict on a registration that has been proposed. The node is served once
// its session is in the state, or provisionally after a timeout or without a leader. A node that the
// leader has rejected before is never served provisionally (protocol A5).
func (st *stream) awaitCommitted(wasRejected bool) verdict {
	timeout := answerTimeout
	if wasRejected {
		timeout = decisionTimeout
	} else if known, _ := st.service.proposer.LeaderKnown(); !known {
		return serve()
	}
	select {
	case <-st.committed:
		st.service.forgetRejected(st.registration.nodeID)
		st.claimOverflowLinks()
		return serve()
	case reason := <-st.refusalReason:
		if errors.Is(reason, fsm.ErrOverLimit) {
			return waitForCapacity()
		}
		return refuse(reason)
	case <-time.After(timeout):
	case <-st.service.draining.Done():
	case <-st.ctx.Done():
		return abandon()
	}
	if wasRejected {
		return quarantine(errUndecided, st.awaitLateCommit)
	}
	return serve()
}

// The functions below return the verdict that ends a wait. The node's messages have been discarded
// meanwhile, so it is never served on this stream: a valid node gets a retry, and registers again.

// retryUnlessDraining ends the quarantine of a node whose login was not verified.
func (st *stream) retryUnlessDraining() verdict {
	if st.service.isDraining() {
		return drain()
	}
	return retry(errUndecided)
}

// awaitAuthentication waits until a leader is available to authenticate the node.
func (st *stream) awaitAuthentication() verdict {
	var tries sleep.Backoff
	for {
		switch isDecided, reason := st.reauthenticate(nil); {
		case isDecided && reason == nil:
			return retry(errUndecided)
		case isDecided:
			return refuse(reason)
		case !tries.Wait(st.ctx):
			return abandon()
		case st.service.isDraining():
			return drain()
		}
	}
}

// awaitLateCommit waits until the registration, which has been proposed, is committed or refused.
func (st *stream) awaitLateCommit() verdict {
	select {
	case <-st.committed:
		st.service.forgetRejected(st.registration.nodeID)
		return retry(errUndecided)
	case reason := <-st.refusalReason:
		if errors.Is(reason, fsm.ErrOverLimit) {
			return retry(errRetryAfterLimit)
		}
		return refuse(reason)
	case <-st.service.draining.Done():
		return drain()
	case <-st.ctx.Done():
		return abandon()
	}
}

// awaitFleetCapacity waits until no limit of the fleet configuration keeps the node from registering.
// Unless mayWait is true, it gives up after the first poll.
func (st *stream) awaitFleetCapacity(mayWait bool) verdict {
	for {
		select {
		case <-time.After(capacityPollInterval + rand.N(capacityPollInterval)):
		case <-st.service.draining.Done():
			return drain()
		case <-st.ctx.Done():
			return abandon()
		}
		if !mayWait || st.blockingFleetLimit() == "" {
			return retry(errRetryAfterLimit)
		}
	}
}

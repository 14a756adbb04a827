package southbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// decisionTimeout bounds the wait for a leader's decision about a node that it has rejected before.
	// A node gives up for good after 10 s (protocol A5).
	decisionTimeout = 5 * time.Second
	// maxRejected bounds the remembered nodes that the leader refused after they were answered.
	maxRejected = 1000
)

// refuseIfConfirmed refuses a node only if a linearizable view confirms the reason, since a refusal is
// final and the node's secret may just have been added. Without a leader the node waits in quarantine:
// it gets a successful answer, but its messages are discarded (protocol A6).
func (st *stream) refuseIfConfirmed(reason error) error {
	view, ok := st.linearizableView()
	if !ok {
		return st.waitInQuarantine(reason)
	}
	switch reason = st.authenticate(view); {
	case reason == nil:
		return st.serveNode()
	case errors.Is(reason, ErrAuthUnavailable):
		return st.waitInQuarantine(reason)
	}
	return st.sendRefusal(reason)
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

// sendRefusal answers a registration with failure, and returns the error that ends the stream.
func (st *stream) sendRefusal(reason error) error {
	err := st.recordRefusal(reason)
	st.service.forgetRejected(st.registration.nodeID)
	st.outbox.offer(registerResponse(st.registration.requestID, false))
	st.flush()
	return err
}

// recordRefusal logs and counts a refusal, and returns the error that ends the node's stream.
func (st *stream) recordRefusal(reason error) error {
	st.log.Warn("registration refused", "reason", reason)
	st.countRefusal(reason)
	st.notifyIfEvicted()
	for _, denied := range []error{errDenied, fsm.ErrEvicted, fsm.ErrNoSecret, fsm.ErrReplayed} {
		if errors.Is(reason, denied) {
			return fmt.Errorf("%w: %w", errDenied, reason)
		}
	}
	return fmt.Errorf("%w: %w", errBadRegistration, reason)
}

// waitInQuarantine answers a node as if it were registered, and discards its messages until a leader is
// available to authenticate it. The stream then ends. That does no harm to a valid node, which
// reconnects and is registered.
func (st *stream) waitInQuarantine(reason error) error {
	defer st.enterQuarantine(reason)()
	var tries sleep.Backoff
	for {
		if view, ok := st.linearizableView(); ok {
			if reason = st.authenticate(view); !errors.Is(reason, ErrAuthUnavailable) {
				break
			}
		}
		if !tries.Wait(st.ctx) {
			return context.Cause(st.ctx)
		}
		if st.service.isDraining() {
			return st.drain()
		}
	}
	st.flush()
	if reason == nil {
		return errUndecided
	}
	return st.recordRefusal(reason)
}

// quarantineUntilDecided answers a node whose registration has been proposed, and discards its messages
// until the proposal is committed or refused. It returns the error that ends the stream.
func (st *stream) quarantineUntilDecided() error {
	defer st.enterQuarantine(errUndecided)()
	select {
	case <-st.committed:
		st.service.forgetRejected(st.registration.nodeID)
		st.flush()
		return errUndecided
	case reason := <-st.refusalReason:
		if errors.Is(reason, fsm.ErrOverLimit) {
			return st.endForRetry()
		}
		return st.recordRefusal(reason)
	case <-st.service.draining.Done():
		return st.drain()
	case <-st.ctx.Done():
		return context.Cause(st.ctx)
	}
}

// enterQuarantine answers a node whose registration cannot be decided yet, and counts it as quarantined
// until leave is called.
func (st *stream) enterQuarantine(reason error) (leave func()) {
	st.log.Warn("a registration cannot be decided yet, the node waits in quarantine", "reason", reason)
	st.reportLockout(true, "undecided", "its registration cannot be decided yet: "+reason.Error())
	st.service.quarantine.enter()
	st.answerAndDiscard()
	return st.service.quarantine.leave
}

// answerAndDiscard answers a node as if it were registered, and discards all its further messages.
func (st *stream) answerAndDiscard() {
	st.mu.Lock()
	st.phase.advance(phaseDiscarding)
	st.mu.Unlock()
	st.outbox.offer(registerResponse(st.registration.requestID, true))
	st.setAnswered()
}

// wasRejectedByLeader reports whether a leader refused the node after it was answered. Its next registration is
// then not answered before a leader has decided (protocol A5).
func (s *Service) wasRejectedByLeader(nodeID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.rejectedNodeIDs[nodeID]
	return known
}

func (s *Service) rememberRejected(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.rejectedNodeIDs) < maxRejected {
		s.rejectedNodeIDs[nodeID] = struct{}{}
	}
}

func (s *Service) forgetRejected(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.rejectedNodeIDs, nodeID)
}

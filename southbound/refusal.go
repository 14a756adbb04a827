package southbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// decisionTimeout bounds the wait for a leader's decision about a node that it
	// turned away before; a node gives up for good after 10 s (protocol A5).
	decisionTimeout = 5 * time.Second
	// maxRejected bounds the memory of nodes that were refused after all.
	maxRejected = 1000
)

// refuse turns a node away for good, so only if a linearizable view says so too:
// a secret may just have been added. Without a leader the node is answered and
// waits in quarantine (protocol A6).
func (st *stream) refuse(reason error) error {
	view, ok := st.leadersView()
	if !ok {
		return st.waitInQuarantine(reason)
	}
	switch reason = st.judge(view); {
	case reason == nil:
		return st.serveNode()
	case errors.Is(reason, ErrAuthUnavailable):
		return st.waitInQuarantine(reason)
	}
	return st.sayRefused(reason)
}

// leadersView returns a linearizable view, false if no leader answers in time.
func (st *stream) leadersView() (*fsm.View, bool) {
	if known, _ := st.service.proposer.LeaderKnown(); !known {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(st.ctx, answerTimeout)
	defer cancel()
	view, err := st.service.proposer.Read(ctx)
	return view, err == nil
}

// sayRefused answers a registration with failure.
func (st *stream) sayRefused(reason error) error {
	err := st.noteRefused(reason)
	st.service.forgetRejected(st.registration.nodeID)
	st.outbox.offer(registerResponse(st.registration.requestID, false))
	st.flush()
	return err
}

// noteRefused logs and counts a refusal, and returns what ends the node's stream.
func (st *stream) noteRefused(reason error) error {
	st.log.Warn("registration refused", "reason", reason)
	st.countRefusal(reason)
	st.tellEvicted()
	for _, denied := range []error{errDenied, fsm.ErrEvicted, fsm.ErrNoSecret, fsm.ErrReplayed} {
		if errors.Is(reason, denied) {
			return fmt.Errorf("%w: %w", errDenied, reason)
		}
	}
	return fmt.Errorf("%w: %w", errBadRegistration, reason)
}

// waitInQuarantine keeps a node until a leader answers and it can be judged.
// The end of the stream costs a node nothing now: if it is not refused it comes
// back and is registered.
func (st *stream) waitInQuarantine(reason error) error {
	defer st.enterQuarantine(reason)()
	var tries retry.Backoff
	for {
		if view, ok := st.leadersView(); ok {
			if reason = st.judge(view); !errors.Is(reason, ErrAuthUnavailable) {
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
	return st.noteRefused(reason)
}

// holdUndecided keeps a node in quarantine whose registration was proposed and
// is not decided yet.
func (st *stream) holdUndecided() error {
	defer st.enterQuarantine(errUndecided)()
	select {
	case <-st.committed:
		st.service.forgetRejected(st.registration.nodeID)
		st.flush()
		return errUndecided
	case reason := <-st.refused:
		if errors.Is(reason, fsm.ErrOverLimit) {
			return st.sendAway()
		}
		return st.noteRefused(reason)
	case <-st.service.draining.Done():
		return st.drain()
	case <-st.ctx.Done():
		return context.Cause(st.ctx)
	}
}

// enterQuarantine answers a node about which nothing can be decided yet.
func (st *stream) enterQuarantine(reason error) (leave func()) {
	st.log.Warn("a registration cannot be decided yet, the node waits in quarantine", "reason", reason)
	st.lockedOut(true, "undecided", "its registration cannot be decided yet: "+reason.Error())
	st.service.quarantine.enter()
	st.answerAndDiscard()
	return st.service.quarantine.leave
}

// answerAndDiscard answers a node as if it were registered; nothing that it says from then
// on counts.
func (st *stream) answerAndDiscard() {
	st.mu.Lock()
	st.phase.advance(phaseDiscarding)
	st.mu.Unlock()
	st.outbox.offer(registerResponse(st.registration.requestID, true))
	st.setAnswered()
}

// isRejected reports whether a leader refused the node after it was answered:
// its next registration is decided by a leader first (protocol A5).
func (s *Service) isRejected(nodeID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.rejected[nodeID]
	return known
}

func (s *Service) rememberRejected(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.rejected) < maxRejected {
		s.rejected[nodeID] = struct{}{}
	}
}

func (s *Service) forgetRejected(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.rejected, nodeID)
}

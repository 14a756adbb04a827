package slot

import (
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

// retryInterval is the wait after a failure that the node has not caused.
const retryInterval = time.Second

// onRequestFailed returns the next action after a request has failed or timed out. It is then unknown
// which links and routes the node has.
func (s *Slot) onRequestFailed(err error) Next {
	s.current.fail(err)
	if errors.Is(err, southbound.ErrTimeout) {
		return s.onTimeout()
	}
	s.options.ReadSchedule.Request(resync.RequestFailed)
	if IsTransportError(err) {
		// The node has not caused this error, so no attempt is counted (protocol C9). Its session is
		// probably ending; if not, the next pass reads its lists.
		return Later(Links, retryInterval)
	}
	s.options.Logger.Warn("request to the node failed", "session", s.options.Session, "error", err)
	return s.backOff()
}

// IsTransportError reports whether an error comes from the node's stream or its replica, and not from the node.
func IsTransportError(err error) bool {
	return errors.Is(err, southbound.ErrStreamEnded) || errors.Is(err, southbound.ErrNoSession) || errors.Is(err, southbound.ErrUnreachable)
}

// backOff requeues the driver after the next delay. Once the attempts are used up, the node waits for
// its next event, session or sweep.
func (s *Slot) backOff() Next {
	s.failureCount++
	if s.failureCount > s.options.MaxAttempts {
		s.options.OnGiveUp()
		s.options.Logger.Warn("gave up on the node until its next event", "attempts", s.failureCount-1)
		s.failureCount = 0
		return Next{kind: kindGiveUp}
	}
	delay := RetryDelay(s.options.BaseRetryDelay, s.failureCount)
	s.backoffUntil = time.Now().Add(delay)
	return Later(Links, delay)
}

// BackoffLeft returns what is left of the back-off after a failed request. During it the driver sends
// only the list requests that others wait for, such as an operator's.
func (s *Slot) BackoffLeft() time.Duration {
	if s.backoffUntil.IsZero() {
		return 0
	}
	return max(time.Until(s.backoffUntil), 0)
}

// RetryDelay returns the back-off before an attempt: base x 2^(attempt-1), and 30 s from the eighth attempt on.
func RetryDelay(base time.Duration, attempt int) time.Duration {
	const (
		longest       = 30 * time.Second
		mostDoublings = 7
	)
	if attempt > mostDoublings {
		return longest
	}
	return sleep.Doubled(base, longest, attempt)
}

// onTimeout keeps the slot taken after a request has timed out, because the node may still carry it
// out. It sends only one probe, whose answer shows what the node has installed (protocol C9).
func (s *Slot) onTimeout() Next {
	if !s.current.overdue {
		s.current.overdue = true
		s.options.Logger.Warn("node is overdue: it has not answered a command", "since", s.current.since)
		s.send(s.current, s.options.ProbeRequest())
	}
	return Next{kind: kindKeep}
}

// onLateAnswer handles the answer to a request that has already timed out. It frees the slot, and
// requests the node's lists, which show what became of that request.
func (s *Slot) onLateAnswer(f *operation) {
	s.options.Lock.Lock()
	defer s.options.Lock.Unlock()
	if !s.isCurrent(f) {
		return
	}
	s.onAnswer()
	s.releaseListPermit()
	s.options.ReadSchedule.Request(resync.RequestFailed)
	s.Execute(Done(Nothing))
}

// onProposalFailed returns the next action after a proposal that was not committed. The node has not
// caused that, so no attempt is counted.
func (s *Slot) onProposalFailed(err error) Next {
	s.options.Logger.Debug("outcome was not recorded", "error", err)
	s.options.ReadSchedule.Request(resync.OutcomeNotRecorded)
	return Later(Links, retryInterval)
}

package slot

import (
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

// retryPause is the wait after a failure that is not the node's.
const retryPause = time.Second

// failed says what follows a request without an answer. What the node holds now is not known.
func (s *Slot) failed(err error) Next {
	s.flight.fail(err)
	if errors.Is(err, southbound.ErrTimeout) {
		return s.overdue()
	}
	s.options.Reads.Request(resync.RequestFailed)
	if IsUnreached(err) {
		// The node is not to blame, so no attempt is counted (protocol C9). The end of its session is on its
		// way, and if it is not, the next look will tell.
		return Later(Links, retryPause)
	}
	s.options.Logger.Warn("request to the node failed", "session", s.options.Session, "error", err)
	return s.backOff()
}

// IsUnreached reports whether an error is one of the way to the node, and not of the node.
func IsUnreached(err error) bool {
	return errors.Is(err, southbound.ErrStreamEnded) || errors.Is(err, southbound.ErrNoSession) || errors.Is(err, southbound.ErrUnreachable)
}

// backOff has the driver look again after the next delay. Once the attempts are used up, the node waits for
// its next event, session or sweep.
func (s *Slot) backOff() Next {
	s.attempts++
	if s.attempts > s.options.MaxAttempts {
		s.options.OnGiveUp()
		s.options.Logger.Warn("gave up on the node until its next event", "attempts", s.attempts-1)
		s.attempts = 0
		return Next{kind: kindGiveUp}
	}
	delay := RetryDelay(s.options.BaseDelay, s.attempts)
	s.pausedUntil = time.Now().Add(delay)
	return Later(Links, delay)
}

// Pause returns what is left of the back-off. During it the node gets only the requests of operators.
func (s *Slot) Pause() time.Duration {
	if s.pausedUntil.IsZero() {
		return 0
	}
	return max(time.Until(s.pausedUntil), 0)
}

// RetryDelay is base x 2^(attempt-1), and 30 s from the eighth attempt on.
func RetryDelay(base time.Duration, attempt int) time.Duration {
	const (
		longest       = 30 * time.Second
		mostDoublings = 7
	)
	if attempt > mostDoublings {
		return longest
	}
	return min(base<<(attempt-1), longest)
}

// overdue keeps the slot for a request that has timed out, because the node may still carry it out. The only
// thing that is sent is one probe, whose answer tells what the node holds (protocol C9).
func (s *Slot) overdue() Next {
	if !s.flight.overdue {
		s.flight.overdue = true
		s.options.Logger.Warn("node is overdue: it has not answered a command", "since", s.flight.since)
		s.send(s.flight, s.options.Probe())
	}
	return Next{kind: kindKeep}
}

// answeredLate frees the slot of an overdue request. The lists will tell what has become of that request.
func (s *Slot) answeredLate(f *flight) {
	s.options.Lock.Lock()
	defer s.options.Lock.Unlock()
	if !s.holds(f) {
		return
	}
	s.heard()
	s.leaveLimiter()
	s.options.Reads.Request(resync.RequestFailed)
	s.Follow(Done(Nothing))
}

// notRecorded says what follows a proposal that the log has not taken. The node is not to blame, so no
// attempt is counted.
func (s *Slot) notRecorded(err error) Next {
	s.options.Logger.Debug("outcome was not recorded", "error", err)
	s.options.Reads.Request(resync.OutcomeNotRecorded)
	return Later(Links, retryPause)
}

package slot

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// silenceCheckDelay is a further wait before a node with an unanswered request is declared silent.
	// The answer may be under way, and other nodes may be about to fall silent too.
	silenceCheckDelay = time.Second
	// maxSuspension is how long a request may be unanswered before its node is declared silent although
	// detection is suspended. "status" would otherwise never name these nodes.
	maxSuspension = 5 * time.Minute
)

// silenceReportState is the progress of the proposal that records in the state whether the node is silent.
type silenceReportState uint8

const (
	reportIdle     silenceReportState = iota // No proposal is in flight, and none is due.
	reportInFlight                           // One proposal is in flight, and a change of Slot.silent waits for it.
	reportDue                                // The proposal was not committed, and CheckSilence repeats it.
)

// onNoAnswer records that a request has been unanswered for southbound.SilentAfter, as happens while a
// node dials. It gives the request's memory back to the limiter, and schedules CheckSilence.
func (s *Slot) onNoAnswer(f *operation) {
	s.options.Lock.Lock()
	defer s.options.Lock.Unlock()
	if !s.isCurrent(f) || f.phase == proposing {
		return
	}
	s.releaseListPermit()
	s.releaseQuota()
	f.phase = unanswered
	s.options.Silence.recordUnanswered(s.options.NodeID)
	s.options.CheckSilenceAfter(silenceCheckDelay)
}

// CheckSilence declares the node silent if its request is still unanswered and the detector allows
// that. It also repeats a proposal about the node's silence that was not committed.
func (s *Slot) CheckSilence() {
	if s.stopped {
		return
	}
	if s.silenceReport == reportDue {
		s.proposeSilence()
	}
	if s.current == nil || s.current.phase != unanswered || s.silent {
		return
	}
	s.current.phase = awaitingAnswer // If the node is not declared silent now, southbound calls onNoAnswer again.
	out := time.Since(s.current.since)
	if s.options.MayStillDial(out - silenceCheckDelay) {
		return
	}
	if out > maxSuspension || s.options.Silence.mayDeclareSilent() {
		s.silent = true
		s.options.Logger.Warn("node does not answer, it gets no new links", "since", s.current.since)
		s.proposeSilence()
	}
}

// onAnswer resets the back-off, and clears the node's silence.
func (s *Slot) onAnswer() {
	s.failureCount = 0
	s.backoffUntil = time.Time{}
	s.options.Silence.recordAnswer(s.options.NodeID)
	if s.silent {
		s.silent = false
		s.options.Logger.Info("node answers again")
		s.proposeSilence()
	}
}

// proposeSilence proposes whether the node is silent now. One such proposal is in flight at a time,
// since two could be applied in the wrong order.
func (s *Slot) proposeSilence() {
	if s.silenceReport == reportInFlight {
		return
	}
	s.silenceReport = reportInFlight
	reported := s.silent
	dial := ""
	if s.current != nil {
		dial = s.current.unboundedDialLinkID
	}
	s.options.Propose(s.options.SilenceCommand(reported, dial), func(result fsm.Result, err error) {
		s.options.Lock.Lock()
		defer s.options.Lock.Unlock()
		s.silenceReport = reportIdle
		switch {
		case s.stopped:
		case err != nil && result.Err == nil:
			s.silenceReport = reportDue
			s.options.CheckSilenceAfter(retryInterval)
		case s.silent != reported:
			s.proposeSilence()
		}
	})
}

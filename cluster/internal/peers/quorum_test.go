package peers

import (
	"errors"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// A quorum that is lost for a moment, as in a restart of all replicas, ends no wait and
// is no line in the log; one that is lost for long is one line, and its end another.
func TestQuorumLostForAMoment(t *testing.T) {
	lost := &NoLeaderError{QuorumLost: true}
	begin := time.Now()
	var q QuorumWatch
	ended := func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.waitContext().Err() != nil
	}
	for _, step := range []struct {
		at          time.Duration
		lost        *NoLeaderError
		ended       bool
		said, unsay bool
	}{
		{at: 0, lost: lost},
		{at: quorumLossGrace / 2, lost: nil},
		{at: quorumLossGrace, lost: lost},
		{at: 2 * quorumLossGrace, lost: lost, ended: true},
		{at: 3 * quorumLossGrace, lost: nil},
		{at: time.Minute, lost: lost},
		{at: time.Minute + quorumLogDelay, lost: lost, ended: true, said: true},
		{at: time.Minute + 2*quorumLogDelay, lost: lost, ended: true},
		{at: 2 * time.Minute, lost: nil, unsay: true},
		{at: 3 * time.Minute, lost: nil},
	} {
		now := begin.Add(step.at)
		q.recordPoll(step.lost, now, now)
		said, unsay := q.takeUnloggedChange(now)
		if ended() != step.ended || said != step.said || unsay != step.unsay {
			t.Errorf("after %v: ended %v, said %v, unsaid %v", step.at, ended(), said, unsay)
		}
	}
	q.recordPoll(lost, begin, begin.Add(quorumPollTimeout)) // those who are asked say nothing
	if !ended() {
		t.Error("a look that lasts as long as the hold does not count for it")
	}
	if !errors.Is(lost, errs.ErrNoLeader) {
		t.Error("it is an error of its own")
	}
}

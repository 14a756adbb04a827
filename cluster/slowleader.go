package cluster

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

const (
	// slowLeaderAfter is how long all of a leader's writes must have been slow before it hands over.
	slowLeaderAfter = 5 * time.Second
	// slowLeaderPause is how long a replica waits before it hands over for that reason again. If disks
	// are slow in turn, the leadership goes round at most once in that time.
	slowLeaderPause = 10 * time.Minute
	// minWriteSpeedup is how many times faster than the leader's the writes of a majority must be.
	minWriteSpeedup = 4
)

// transferIfDiskSlow transfers the leadership if this leader's disk stays slow, and a majority has faster
// ones. Every change waits for the leader's disk, but not for that of one follower. A follower
// writes the same entries as its leader, so both times are current.
func (p *autopilot) transferIfDiskSlow(members []MemberStatus) {
	if min(p.writeTimes.SlowFor(), time.Since(p.startedAt)) < slowLeaderAfter || !p.mayTryHandOver() {
		return
	}
	own := p.writeTimes.Latest()
	targets := fastSuccessors(members, own, p.raft.LastIndex())
	if len(targets) == 0 {
		return
	}
	p.runInBackground(&p.transferRunning, func() {
		for _, target := range targets {
			p.limitedLogger.Warn("this leader's disk stays slow: transferring the leadership", "write", own.Round(time.Millisecond), "to", target.ReplicaID)
			_, err := p.transferLeadership(p.ctx, target.ReplicaID)
			if err != nil && p.ctx.Err() == nil {
				p.limitedLogger.Warn("could not transfer the leadership", "error", err)
			}
			if !errors.Is(err, ErrMembership) { // A transfer that was refused has changed nothing.
				p.slowTransferAt.Store(new(time.Now()))
				return
			}
		}
	})
}

// mayTryHandOver reports whether the last attempt to hand over is long enough ago. If it was made
// in this leadership, it has failed, and the next one only waits in case its target still stands.
func (p *autopilot) mayTryHandOver() bool {
	last := p.slowTransferAt.Load()
	switch {
	case last == nil:
		return true
	case last.After(p.startedAt):
		return time.Since(*last) >= slowLeaderAfter
	}
	return time.Since(*last) >= slowLeaderPause
}

// fastSuccessors returns the voters that reach all others and whose disks are not slow, the fastest first,
// if a majority could commit much faster without the leader.
func fastSuccessors(members []MemberStatus, leaderWrite time.Duration, lastIndex uint64) []MemberStatus {
	isFaster := func(m MemberStatus) bool {
		return !m.Leader && m.WriteTime < leaderWrite/minWriteSpeedup && m.WhyCannotLead(lastIndex) == ""
	}
	if voters, faster := health.CountVoters(members, isFaster); faster <= voters/2 {
		return nil
	}
	fast := slices.DeleteFunc(slices.Clone(members), func(m MemberStatus) bool {
		return !isFaster(m) || m.WriteTime >= raftlog.SlowWrite || m.IsCutFromAVoter(members)
	})
	slices.SortStableFunc(fast, func(a, b MemberStatus) int { return cmp.Compare(a.WriteTime, b.WriteTime) })
	return fast
}

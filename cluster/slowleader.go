package cluster

import (
	"errors"
	"time"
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
func (p *autopilotDelegate) transferIfDiskSlow(members []MemberStatus) {
	last := p.slowTransferAt.Load()
	if min(p.writeTimes.slowFor(), time.Since(p.startedAt)) < slowLeaderAfter || last != nil && time.Since(*last) < slowLeaderPause {
		return
	}
	own := p.writeTimes.latest()
	target := fastestSuccessor(members, own, p.raft.LastIndex())
	if target == "" {
		return
	}
	p.runInBackground(&p.transferRunning, func() {
		p.logger.Warn("this leader's disk stays slow: transferring the leadership", "write", own.Round(time.Millisecond), "to", target)
		_, err := p.transferLeadership(p.ctx, target)
		if !errors.Is(err, ErrMembership) { // A transfer that was refused has changed nothing, and is tried again.
			p.slowTransferAt.Store(new(time.Now()))
		}
		if err != nil && p.ctx.Err() == nil {
			p.limitedLogger.Warn("could not transfer the leadership", "error", err)
		}
	})
}

// fastestSuccessor returns the voter with the fastest disk, if that is not slow, and a majority could
// commit much faster without the leader. Otherwise it returns "". A voter of version 0.8.0 reports no
// time, and does not count.
func fastestSuccessor(members []MemberStatus, leaderWrite time.Duration, lastIndex uint64) (id string) {
	isFaster := func(m MemberStatus) bool {
		return !m.Leader && m.writeTime >= 0 && m.writeTime < leaderWrite/minWriteSpeedup && m.whyCannotLead(lastIndex) == ""
	}
	if voters, faster := countVoters(members, isFaster); faster <= voters/2 {
		return ""
	}
	fastest := slowWrite
	for _, member := range members {
		if isFaster(member) && member.writeTime < fastest {
			id, fastest = member.ReplicaID, member.writeTime
		}
	}
	return id
}

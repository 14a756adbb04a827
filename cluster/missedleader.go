package cluster

import "github.com/slim-cp/slim-cp/cluster/internal/health"

// mostCannotCallLeader reports whether most voters receive the leader's heartbeats but cannot call it.
func mostCannotCallLeader(members []MemberStatus, leader string) bool {
	voters, missing := health.CountVoters(members, func(m MemberStatus) bool { return m.CannotCallLeader && m.LeaderID == leader })
	return missing > voters/2
}

// transferIfLeaderUnreachable transfers the leadership if most voters cannot call this leader. The target is
// a voter that this leader can call.
func (p *autopilot) transferIfLeaderUnreachable(members []MemberStatus) {
	if !mostCannotCallLeader(members, p.raft.ownID) {
		return
	}
	p.runInBackground(&p.transferRunning, func() {
		p.logger.Warn("most voters hear this leader but cannot connect to it: transferring the leadership", "address", p.options.Peers.Advertise)
		if _, err := p.transferLeadership(p.ctx, ""); err != nil && p.ctx.Err() == nil {
			p.logger.Warn("could not transfer the leadership", "error", err)
		}
	})
}

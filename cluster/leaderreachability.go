package cluster

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// leaderUnreachableAfter is how long a follower must be unable to call a leader whose heartbeats it
// receives before it reports that.
const leaderUnreachableAfter = probePeriod

// problemLeaderUnreachable is the status text of a follower that receives the leader's heartbeats but
// cannot call it.
const problemLeaderUnreachable = "it hears the leader, and cannot call it"

// watchLeaderReachability detects that this replica receives the leader's heartbeats but cannot call
// the leader, for example because the leader's address leads elsewhere. Raft keeps working, since it
// needs only calls from the leader. But proposals, reads and everything that nodes need are calls to
// the leader.
func (h *healthMonitor) watchLeaderReachability(ctx context.Context) {
	watch := newLeaderReachability(h.raft.ownID, time.Now())
	sleep.Every(ctx, probeTick, func() {
		h.unreachableLeader.Store(watch.unreachableLeader(time.Now(), h.raft.leaderID(), h.raft.LastContact(), h.isConnectedTo))
	})
}

// leaderReachability tracks since when a follower has received heartbeats from a leader that it cannot call.
type leaderReachability struct {
	ownID, leaderID              string
	unreachableSince, lastTickAt time.Time
}

func newLeaderReachability(own string, now time.Time) *leaderReachability {
	return &leaderReachability{ownID: own, unreachableSince: now, lastTickAt: now}
}

// unreachableLeader returns the leader's id if its heartbeats have arrived, but calls to it were
// impossible, for leaderUnreachableAfter, and otherwise nil. It is called every probeTick with the
// current leader, the time of the last contact, and a function that reports whether a replica can be
// called.
func (w *leaderReachability) unreachableLeader(now time.Time, leader string, heard time.Time, callable func(id string) bool) *string {
	stoodStill := now.Sub(w.lastTickAt) > probeTick+maxLateTick
	hears := leader != "" && leader != w.ownID && now.Sub(heard) < maxHealthyContact
	if leader != w.leaderID || stoodStill || !hears || callable(leader) {
		w.leaderID, w.unreachableSince = leader, now
	}
	w.lastTickAt = now
	if now.Sub(w.unreachableSince) < leaderUnreachableAfter {
		return nil
	}
	return &leader
}

// cannotCallLeader reports whether this replica receives the given leader's heartbeats but cannot call it.
func (h *healthMonitor) cannotCallLeader(leader string) bool {
	missed := h.unreachableLeader.Load()
	return missed != nil && *missed == leader
}

// isConnectedTo reports whether the gRPC connection to a replica is ready. If it is not, it starts connecting.
func (h *healthMonitor) isConnectedTo(id string) bool {
	conn, err := h.network.ConnTo(id, false)
	if err != nil {
		return false
	}
	conn.Connect()
	return conn.GetState() == connectivity.Ready
}

// mostCannotCallLeader reports whether most voters receive the leader's heartbeats but cannot call it.
func mostCannotCallLeader(members []MemberStatus, leader string) bool {
	voters, missing := countVoters(members, func(m MemberStatus) bool { return m.cannotCallLeader && m.leaderID == leader })
	return missing > voters/2
}

// transferIfLeaderUnreachable transfers the leadership if most voters cannot call this leader. The target is
// a voter that this leader can call.
func (p *autopilotDelegate) transferIfLeaderUnreachable(members []MemberStatus) {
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

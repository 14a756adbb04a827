package cluster

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// missesLeaderAfter is for how long a follower hears a leader that it cannot call,
// until it says so.
const missesLeaderAfter = probePeriod

// problemMissesLeader is what the status says of such a follower.
const problemMissesLeader = "it hears the leader, and cannot call it"

// watchCalls notices that this replica cannot call the leader that it hears: Raft needs
// only the leader's calls, and goes on. Proposals, reads and all that nodes need go the
// other way. The leader's address may lead elsewhere.
func (h *health) watchCalls(ctx context.Context) {
	watch := newCallWatch(h.raft.ownID, time.Now())
	sleep.Every(ctx, probeTick, func() {
		h.missed.Store(watch.missed(time.Now(), h.raft.leaderID(), h.raft.LastContact(), h.connected))
	})
}

// callWatch knows since when a replica has heard a leader that it cannot call.
type callWatch struct {
	own, leader string
	since, last time.Time
}

func newCallWatch(own string, now time.Time) *callWatch {
	return &callWatch{own: own, since: now, last: now}
}

// missed returns the leader that is missed, nil if none is. It is called every probeTick
// with the leader, when it was heard last, and what says whether it can be called.
func (w *callWatch) missed(now time.Time, leader string, heard time.Time, callable func(id string) bool) *string {
	stoodStill := now.Sub(w.last) > probeTick+maxLateTick
	hears := leader != "" && leader != w.own && now.Sub(heard) < maxHealthyContact
	if leader != w.leader || stoodStill || !hears || callable(leader) {
		w.leader, w.since = leader, now
	}
	w.last = now
	if now.Sub(w.since) < missesLeaderAfter {
		return nil
	}
	return &leader
}

// misses reports whether this replica hears a leader and cannot call it.
func (h *health) misses(leader string) bool {
	missed := h.missed.Load()
	return missed != nil && *missed == leader
}

// connected reports whether the connection for calls to a replica stands. If it does
// not, it is made.
func (h *health) connected(id string) bool {
	conn, err := h.network.ConnTo(id, false)
	if err != nil {
		return false
	}
	conn.Connect()
	return conn.GetState() == connectivity.Ready
}

// missed reports whether most voters hear a leader and cannot call it.
func missed(members []MemberStatus, leader string) bool {
	voters, missing := countVoters(members, func(m MemberStatus) bool { return m.missesLeader && m.follows == leader })
	return missing > voters/2
}

// handOverIfMissed has somebody else lead whom the others can call. The target is one
// that this leader can call.
func (p *pilot) handOverIfMissed(members []MemberStatus) {
	if !missed(members, p.raft.ownID) {
		return
	}
	p.aside(&p.handingOver, func() {
		p.logger.Warn("most voters hear this leader but cannot connect to it: transferring the leadership", "address", p.options.Peers.Advertise)
		if _, err := p.transfer(p.ctx, ""); err != nil && p.ctx.Err() == nil {
			p.logger.Warn("could not transfer the leadership", "error", err)
		}
	})
}

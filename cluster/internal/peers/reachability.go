package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/internal/sleep"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// leaderUnreachableAfter is how long a follower must be unable to call a leader whose heartbeats it
// receives before it reports that.
const leaderUnreachableAfter = probePeriod

// Reachability detects that this replica receives the leader's heartbeats but cannot call
// the leader, for example because the leader's address leads elsewhere. Raft keeps working, since it
// needs only calls from the leader. But proposals, reads and everything that nodes need are calls to
// the leader.
type Reachability struct {
	missed atomic.Pointer[unreachableLeader] // nil unless heartbeats arrive from a leader that cannot be called
}

// Run calls the leader each probeTick, until the context ends.
func (r *Reachability) Run(ctx context.Context, raft Raft, network Network) {
	watch := newMissTimer(raft.OwnID(), time.Now())
	ping := &leaderPing{network: network}
	defer ping.running.Wait()
	sleep.EveryAligned(ctx, probeTick, func() {
		leader := raft.LeaderID()
		var missed *unreachableLeader
		if watch.unreachableLeader(time.Now(), leader, raft.LastContact(), ping.wasAnswered) != nil {
			missed = &unreachableLeader{id: leader, since: watch.unreachableSince}
		}
		r.missed.Store(missed)
		if leader != "" && leader != raft.OwnID() {
			ping.begin(ctx, leader)
		}
	})
}

// unreachableLeader is a leader that this replica hears, and has been unable to call since a time.
type unreachableLeader struct {
	id    string
	since time.Time
}

// leaderPing calls the leader over the connection that proposals and reads use, one call at a time. The
// state of that connection would not do: gRPC needs up to 13 s to notice that its packets are dropped.
type leaderPing struct {
	network Network
	running sync.WaitGroup

	mu       sync.Mutex
	calledID string // the replica of the latest call
	underWay bool
	answered bool
}

// begin calls a replica in the background, unless a call to it is under way.
func (p *leaderPing) begin(ctx context.Context, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.underWay && p.calledID == id {
		return
	}
	p.calledID, p.underWay, p.answered = id, true, false
	p.running.Go(func() {
		answered := p.call(ctx, id)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.calledID == id {
			p.underWay, p.answered = false, answered
		}
	})
}

// call reports whether a replica answers. A refusal, as by a replica that is overloaded, is an answer too.
func (p *leaderPing) call(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, leaderUnreachableAfter)
	defer cancel()
	conn, err := p.network.ConnTo(id, false)
	if err != nil || rpcnet.WaitConnected(ctx, conn) != nil {
		return false
	}
	_, err = slimcppb.NewReplicaServiceClient(conn).Confirm(ctx, &slimcppb.ConfirmRequest{})
	return status.Code(err) != codes.Unavailable && ctx.Err() == nil
}

// wasAnswered reports whether the latest call went to a replica, and has been answered.
func (p *leaderPing) wasAnswered(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calledID == id && p.answered
}

// missTimer tracks since when a follower has received heartbeats from a leader that it cannot call.
type missTimer struct {
	ownID, leaderID              string
	unreachableSince, lastTickAt time.Time
}

func newMissTimer(own string, now time.Time) *missTimer {
	return &missTimer{ownID: own, unreachableSince: now, lastTickAt: now}
}

// unreachableLeader returns the leader's id if its heartbeats have arrived, but calls to it were
// impossible, for leaderUnreachableAfter, and otherwise nil. It is called every probeTick with the
// current leader, the time of the last contact, and a function that reports whether a replica can be
// called.
func (w *missTimer) unreachableLeader(now time.Time, leader string, heard time.Time, callable func(id string) bool) *string {
	stoodStill := now.Sub(w.lastTickAt) > probeTick+maxLateTick
	hears := leader != "" && leader != w.ownID && now.Sub(heard) < health.MaxContact
	if leader != w.leaderID || stoodStill || !hears || callable(leader) {
		w.leaderID, w.unreachableSince = leader, now
	}
	w.lastTickAt = now
	if now.Sub(w.unreachableSince) < leaderUnreachableAfter {
		return nil
	}
	return &leader
}

// MissedSince returns since when this replica has received a leader's heartbeats without being able to call it.
// The result is false if it can, or does not hear that leader.
func (r *Reachability) MissedSince(leader string) (since time.Time, isMissed bool) {
	if missed := r.missed.Load(); missed != nil && missed.id == leader {
		return missed.since, true
	}
	return time.Time{}, false
}

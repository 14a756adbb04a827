package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// probePeriod is how long nothing is applied until the leader proposes a probe, and
	// how often a follower asks for an index that it should reach.
	probePeriod = 5 * time.Second
	// probeTick is how often a replica measures its own progress.
	probeTick = time.Second
	// unhealthyAfter is how long a leader may apply nothing: two periods, and half of
	// what one write may take.
	unhealthyAfter = 2*probePeriod + storeLimit/2
	// maxProbeFailures probes in a row may fail until a leader is no good as one.
	maxProbeFailures = 2
	// maxLateTick is by how much a tick may be late: with more the process stood still,
	// and what it measured says nothing.
	maxLateTick = 2 * time.Second
	// requestMemory is how long results of requests are remembered at least (protocol
	// X1).
	requestMemory = time.Minute
)

// health is what a replica knows of itself by what it does, not by what it hears: it
// applies commands, or it is not healthy.
type health struct {
	raft    consensus
	store   *fsm.Store
	disk    *raftlog.Disk
	leader  *leader
	life    *lifetime
	reads   *reads
	network connector
	logger  hclog.Logger

	problem atomic.Value           // string: why the replica is not healthy, "" if it is
	missed  atomic.Pointer[string] // the leader that it hears and cannot call; nil: none
}

func (h *health) set(problem string) { h.problem.Store(problem) }

// Problem says why this replica is not healthy as it sees itself, "" if it is.
func (r *Replica) Problem() string {
	problem, _ := r.health.problem.Load().(string)
	return problem
}

// progress measures for how long an index has not moved, on the replica's own
// monotonic clock.
type progress struct {
	index    uint64
	moved    time.Time // when the index moved last
	lastTick time.Time
}

func newProgress(index uint64) progress {
	now := time.Now()
	return progress{index: index, moved: now, lastTick: now}
}

// tick notes where the index is. It begins anew if it comes so late that the process
// stood still, and while the replica writes or reads a snapshot.
func (p *progress) tick(index uint64, busy bool) (still time.Duration) {
	now := time.Now()
	if index != p.index || busy || now.Sub(p.lastTick) > probeTick+maxLateTick {
		p.index, p.moved = index, now
	}
	p.lastTick = now
	return now.Sub(p.moved)
}

// watchProgress measures while this replica does not lead: what the leader had applied
// when it was asked has to be applied here a period later.
func (h *health) watchProgress(ctx context.Context) {
	p := newProgress(0)
	var target uint64 // that the leader answered; 0: it was not asked
	var asked time.Time
	sleep.Every(ctx, probeTick, func() {
		leader := h.raft.leaderID()
		if leader == "" || leader == h.raft.ownID {
			if target != 0 {
				h.set("")
			}
			target, p = 0, newProgress(0)
			return
		}
		applied := h.store.View().Index()
		if applied >= target { // it is where it should be
			if target != 0 {
				h.set("")
			}
			if time.Since(asked) >= probePeriod {
				asked, target = time.Now(), h.askTarget(ctx)
				p = newProgress(target)
			}
			return
		}
		if still := p.tick(target, h.disk.SinceSnapshotBytes() < probePeriod); still > probePeriod {
			h.set(fmt.Sprintf("it has applied entry %d, and the leader had applied %d %s ago", applied, target, still.Round(time.Second)))
		}
	})
}

// askTarget asks the leader for an index; 0 if it does not answer, which others notice.
func (h *health) askTarget(ctx context.Context) uint64 {
	ctx, cancel := context.WithTimeout(ctx, raftnet.Timeout)
	defer cancel()
	index, err := h.reads.peers.leaderIndex(ctx)
	if err != nil {
		return 0
	}
	return index
}

// DiskProblem says why this replica's last write to its log failed, "" if it did not.
func (r *Replica) DiskProblem() string {
	problem, _ := r.dir.Log.Disk.Report()
	return problem
}

package raftnet

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// lostEntriesNoticeInterval is the minimum interval between two notices to a replica that it has lost entries.
const lostEntriesNoticeInterval = time.Second

// errLostEntries means that a follower's log ends before an index that the follower has acknowledged to a leader.
var errLostEntries = errors.New("replica has lost entries that it confirmed")

// confirmedIndexes stores the last log index that each follower has acknowledged to this leader in its
// term. Only the leader of a later term may make a follower truncate its log below that, so a shorter
// log has lost entries.
type confirmedIndexes struct {
	mu             sync.Mutex
	term           uint64
	byReplica      map[string]uint64
	lossNotifiedAt map[string]time.Time // when each replica was last notified that it has lost entries
}

func (c *confirmedIndexes) get(id string, term uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term != c.term {
		return 0
	}
	return c.byReplica[id]
}

func (c *confirmedIndexes) record(id string, term, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term < c.term {
		return
	}
	if term > c.term || c.byReplica == nil {
		c.term, c.byReplica = term, map[string]uint64{}
	}
	c.byReplica[id] = max(c.byReplica[id], index)
}

// all returns the last log index that each follower has acknowledged in a term, sorted by replica id.
func (c *confirmedIndexes) all(term uint64) []*slimcppb.ConfirmedIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term != c.term {
		return nil
	}
	var all []*slimcppb.ConfirmedIndex
	for id, index := range c.byReplica {
		all = append(all, &slimcppb.ConfirmedIndex{ReplicaId: id, Index: index})
	}
	slices.SortFunc(all, func(a, b *slimcppb.ConfirmedIndex) int { return strings.Compare(a.GetReplicaId(), b.GetReplicaId()) })
	return all
}

// lossNoticeDue reports whether a replica should be notified of its lost entries now, and if so records the time.
func (c *confirmedIndexes) lossNoticeDue(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.lossNotifiedAt[id]) < lostEntriesNoticeInterval {
		return false
	}
	if c.lossNotifiedAt == nil || len(c.lossNotifiedAt) >= callers.MaxIDs {
		c.lossNotifiedAt = map[string]time.Time{}
	}
	c.lossNotifiedAt[id] = time.Now()
	return true
}

// ConfirmedIndexes returns, on the leader of a term, an index that each replica's log is known to
// reach. That is the acknowledged index for a follower, the applied index for this leader, and the
// commit index for the previous leader. It returns nil for a leader without followers, since nobody
// could check its log.
func (g *Gate) ConfirmedIndexes(term uint64) []*slimcppb.ConfirmedIndex {
	logs := g.confirmed.all(term)
	if len(logs) == 0 {
		return nil
	}
	logs = append(logs, &slimcppb.ConfirmedIndex{ReplicaId: g.Dir.ReplicaID(), Index: g.Store.View().Index()})
	if id, index := g.leaderCommit.latest(); index > g.confirmed.get(id, term) {
		logs = append(logs, &slimcppb.ConfirmedIndex{ReplicaId: id, Index: index})
	}
	return logs
}

// requiredIndexInTerm returns the lowest last index that a replica may report in its answer to any
// request sent from now on. The replica has acknowledged that index to this leader, or is known to have
// had it in an earlier term.
func (g *Gate) requiredIndexInTerm(id string, term uint64) uint64 {
	return max(g.confirmed.get(id, term), g.RequiredLastIndex(id))
}

// RequiredLastIndex returns a committed index that a replica's log must reach in any term: the index
// that the state stores for the replica, or the commit index that it sent as a leader. It is 0 while
// replicas that have lost entries are accepted, because no majority is possible without them.
func (g *Gate) RequiredLastIndex(id string) (index uint64) {
	if g.acceptsOutdatedReplicas() {
		return 0
	}
	if record, ok := g.Store.View().Replica(id); ok {
		index = record.Confirmed
	}
	if leader, committed := g.leaderCommit.latest(); leader == id {
		index = max(index, committed)
	}
	return index
}

// checkFollowerLog refuses a follower's response if its log ends before the required index, and
// otherwise records the index that the follower acknowledges. The error keeps the Raft library from
// sending the lost entries again, and keeps a heartbeat from counting for the leader's lease: a replica
// that has lost entries may have lost votes too.
func (g *Gate) checkFollowerLog(id raft.ServerID, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse, required uint64) error {
	if response.Term > request.Term {
		return nil // skip the check: a later leader may have truncated the entries that this leader sent
	}
	if response.LastLog < required {
		return g.ReportLostEntries(string(id), required, response.LastLog)
	}
	if response.Success { // a heartbeat acknowledges index 0, which changes nothing
		g.confirmed.record(string(id), request.Term, request.PrevLogEntry+uint64(len(request.Entries)))
	}
	return nil
}

// ReportLostEntries raises the alarm that a replica has lost entries, and returns the error for it. It
// also notifies that replica, which then fences itself. But it does so only if this replica has applied
// a new entry since its own start, since all disks may have been restored from images.
func (g *Gate) ReportLostEntries(id string, required, last uint64) error {
	reason := fmt.Sprintf("%s has confirmed entries up to index %d, and its log ends at index %d: %s, "+
		"as after its disk was put back to an older image", id, required, last, datadir.FenceLostEntries)
	current := g.appliedEntrySinceStart()
	if !current {
		g.outdatedReplicas.add(id)
	}
	if g.confirmed.lossNoticeDue(id) {
		if fresh, _ := g.setAlarm(id, reason); fresh {
			g.Logger.Warn("a replica has lost entries that it confirmed, and has to repair itself", "replica", id, "confirmed", required, "last", last)
		}
		if current {
			g.NotifyLostEntries(id, reason, required)
		}
	}
	return fmt.Errorf("%w: up to index %d, and its log ends at index %d", errLostEntries, required, last)
}

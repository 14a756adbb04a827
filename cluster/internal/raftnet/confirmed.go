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
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// wentBackInterval is how often a replica is told that it has lost entries.
const wentBackInterval = time.Second

// errWentBack: a follower's log ends before what it has confirmed.
var errWentBack = errors.New("replica has lost entries that it confirmed")

// confirmedLogs is how far followers' logs reach, as they confirmed it to this leader in
// its term. Only the leader of a later term may have them cut anything off.
type confirmedLogs struct {
	mu     sync.Mutex
	term   uint64
	index  map[string]uint64    // by replica id
	warned map[string]time.Time // when a replica was told that it has lost entries
}

func (c *confirmedLogs) of(id string, term uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term != c.term {
		return 0
	}
	return c.index[id]
}

func (c *confirmedLogs) note(id string, term, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term < c.term {
		return
	}
	if term > c.term || c.index == nil {
		c.term, c.index = term, map[string]uint64{}
	}
	c.index[id] = max(c.index[id], index)
}

// all returns what was confirmed in a term, by replica id.
func (c *confirmedLogs) all(term uint64) []*slimcppb.ConfirmedIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term != c.term {
		return nil
	}
	var all []*slimcppb.ConfirmedIndex
	for id, index := range c.index {
		all = append(all, &slimcppb.ConfirmedIndex{ReplicaId: id, Index: index})
	}
	slices.SortFunc(all, func(a, b *slimcppb.ConfirmedIndex) int { return strings.Compare(a.GetReplicaId(), b.GetReplicaId()) })
	return all
}

// mayTell reports whether a replica has to be told, and notes that it was.
func (c *confirmedLogs) mayTell(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.warned[id]) < wentBackInterval {
		return false
	}
	if c.warned == nil || len(c.warned) >= callers.MaxIDs {
		c.warned = map[string]time.Time{}
	}
	c.warned[id] = time.Now()
	return true
}

// Confirmed returns how far logs reach, for the leader of a term: its followers' as they confirmed it, its
// own, and its predecessor's. A leader without followers gets nothing, since nobody could check its log.
func (g *Gate) Confirmed(term uint64) []*slimcppb.ConfirmedIndex {
	logs := g.confirmed.all(term)
	if len(logs) == 0 {
		return nil
	}
	logs = append(logs, &slimcppb.ConfirmedIndex{ReplicaId: g.Dir.ReplicaID(), Index: g.Store.View().Index()})
	if id, index := g.leaderLog.latest(); index > g.confirmed.of(id, term) {
		logs = append(logs, &slimcppb.ConfirmedIndex{ReplicaId: id, Index: index})
	}
	return logs
}

// mustHave returns an index up to which the log of a replica must reach that is asked
// from now on: it confirmed that to this leader, or had it in an earlier term.
func (g *Gate) mustHave(id string, term uint64) uint64 {
	return max(g.confirmed.of(id, term), g.MustReach(id))
}

// MustReach returns a committed index that a replica's log must reach in any term. The state has
// recorded it, or the replica has reported it as a leader.
func (g *Gate) MustReach(id string) (index uint64) {
	if g.acceptsOutdated() {
		return 0
	}
	if record, ok := g.Store.View().Replica(id); ok {
		index = record.Confirmed
	}
	if leader, committed := g.leaderLog.latest(); leader == id {
		index = max(index, committed)
	}
	return index
}

// judgeLog refuses the answer of a follower whose log ends before what it must have, and
// notes what it confirms. An error keeps the library from sending the lost entries again,
// and a heartbeat from counting for the leader's lease: a replica that has lost entries
// may have lost votes too.
func (g *Gate) judgeLog(id raft.ServerID, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse, must uint64) error {
	if response.Term > request.Term {
		return nil // a later leader may have had it cut off what this one sent
	}
	if response.LastLog < must {
		return g.WentBack(string(id), must, response.LastLog)
	}
	if response.Success { // a heartbeat names no entry
		g.confirmed.note(string(id), request.Term, request.PrevLogEntry+uint64(len(request.Entries)))
	}
	return nil
}

// WentBack shows that a replica has lost entries, and has it told once this replica is current.
func (g *Gate) WentBack(id string, must, last uint64) error {
	reason := fmt.Sprintf("%s has confirmed entries up to index %d, and its log ends at index %d: it has lost entries and votes, "+
		"as after its disk was put back to an older image; set its data directory aside and let it join anew", id, must, last)
	current := g.isCurrent()
	if !current {
		g.outdated.add(id)
	}
	if g.confirmed.mayTell(id) {
		if fresh, _ := g.setAlarm(reason); fresh {
			g.Logger.Error("a replica has lost entries that it confirmed: remove it, set its data directory aside and let it join anew", "replica", id, "confirmed", must, "last", last)
		}
		if current {
			g.TellWentBack(id, reason, must)
		}
	}
	return fmt.Errorf("%w: up to index %d, and its log ends at index %d", errWentBack, must, last)
}

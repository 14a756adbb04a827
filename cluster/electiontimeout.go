package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

const (
	// maxElectionTimeout limits an extended election timeout. It is enough for the slowest write that
	// does not fail a replica.
	maxElectionTimeout = diskWriteTimeout
	// maxElectionBackoffs is how often the election timeout doubles for elections that found no leader.
	maxElectionBackoffs = 4
)

// electionExtender gives an election that is about to begin the time that the disks need. The library
// gives each election the same timeout, and then begins a new term, which discards the votes that are
// still being written.
//
// The candidate writes the term, and then the voter does. So with writes of 10 ms here and 400 ms
// there, the election gets twice their sum: 820 ms instead of 500. On healthy disks nothing changes.
type electionExtender struct {
	leaderWatch *leaderWatch
	writeTimes  *raftlog.WriteTimes
	settings    *raftSettings
	timings     Timings

	mu       sync.Mutex
	extended time.Duration // the timeout that extend has set; 0 if the usual one applies
	expiry   *time.Timer
}

// neededElectionTimeout returns the timeout for an election, from the time of one write at the candidate
// and at a voter, and the number of terms since the last leader. That number covers what no disk has
// reported, such as that of a voter that has not answered yet. The first two elections keep the usual timeout, since
// a split vote is no sign of slowness.
func neededElectionTimeout(usual, ownWrite, voterWrite time.Duration, lostTerms uint64) time.Duration {
	backedOff := usual << min(max(lostTerms, 1)-1, maxElectionBackoffs)
	return max(usual, min(max(backedOff, 2*(ownWrite+voterWrite)), maxElectionTimeout))
}

// extend is called when a voter has agreed to an election, with the time of that voter's latest write.
// The usual timeout returns when the election is certainly over.
func (e *electionExtender) extend(voterWrite time.Duration) {
	term := e.settings.library.CurrentTerm()
	lostTerms := term - min(term, e.leaderWatch.lastLeaderTerm.Load())
	needed := neededElectionTimeout(e.timings.Election, e.writeTimes.Latest(), min(voterWrite, maxElectionTimeout), lostTerms)
	if needed == e.timings.Election {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if needed > e.extended {
		e.extended = needed
		e.reload(func(config *raft.ReloadableConfig) { config.ElectionTimeout = max(config.ElectionTimeout, needed) })
		e.restartElectionTimer()
	}
	if e.expiry != nil {
		e.expiry.Stop()
	}
	e.expiry = time.AfterFunc(2*e.extended, e.expire) // The library waits for one to two timeouts.
}

// restartElectionTimer makes a candidate use the current election timeout for the election that it has
// begun. The library does that only when the heartbeat timeout is lowered.
func (e *electionExtender) restartElectionTimer() {
	if e.settings.library.State() != raft.Candidate {
		return
	}
	usual := e.timings.Heartbeat
	for _, step := range [][2]time.Duration{{usual, usual + 1}, {usual + 1, usual}} {
		e.reload(func(config *raft.ReloadableConfig) {
			if config.HeartbeatTimeout == step[0] { // It is neverTimeout while the log cannot be written.
				config.HeartbeatTimeout = step[1]
			}
		})
	}
}

func (e *electionExtender) expire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reload(func(config *raft.ReloadableConfig) {
		if config.ElectionTimeout == e.extended {
			config.ElectionTimeout = e.timings.Election
		}
	})
	e.extended = 0
}

// reload ignores errors, which only mean that the timeouts stay as they are.
func (e *electionExtender) reload(change func(*raft.ReloadableConfig)) { _ = e.settings.reload(change) }

package raftnet

import (
	"sync"
	"time"
)

// restoreGrace is how long a leader's commit index is ignored after the leader has sent a snapshot. The
// snapshot may be a restore, which the leader would still drop after a crash, even for a moment after
// its commit.
const restoreGrace = 2 * time.Second

// leaderCommitTracker stores the highest commit index that this replica's latest leader has reported,
// to detect later that the leader has lost entries. Unlike a follower, a leader acknowledges entries to
// nobody. But its log must reach its commit index, since no later leader truncates committed entries.
type leaderCommitTracker struct {
	mu       sync.Mutex
	leaderID string
	index    uint64
	// snapshotAt is when a leader last sent a snapshot.
	snapshotAt time.Time
}

// recordCommit records the commit index of a leader's request, unless a snapshot arrived within restoreGrace.
func (l *leaderCommitTracker) recordCommit(id string, committed uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if committed > l.index && time.Since(l.snapshotAt) >= restoreGrace {
		l.leaderID, l.index = id, committed
	}
}

// recordSnapshot lowers the stored commit index below a snapshot that a leader has sent. The snapshot
// may be a restore, which the leader drops if it crashes before it has finished. The leader's log then
// need not reach that index, so its commit indexes are also ignored for restoreGrace.
func (l *leaderCommitTracker) recordSnapshot(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index, l.snapshotAt = min(l.index, max(index, 1)-1), time.Now()
}

// latest returns the last leader that reported a commit index, and that index. The id is empty if no leader has.
func (l *leaderCommitTracker) latest() (id string, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leaderID, l.index
}

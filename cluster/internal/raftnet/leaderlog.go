package raftnet

import (
	"sync"
	"time"
)

// restoreTime outlasts the moment in which a leader has committed a restore, and would still drop it after a crash.
const restoreTime = 2 * time.Second

// leaderLog is how far the log of this replica's latest leader reaches. A leader confirms entries
// to nobody, but its log has all that it reports as committed, and no later leader cuts those off.
type leaderLog struct {
	mu    sync.Mutex
	id    string
	index uint64
	// snapshotAt is when a leader last sent a snapshot.
	snapshotAt time.Time
}

// note takes the commit index in a leader's request.
func (l *leaderLog) note(id string, committed uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if committed > l.index && time.Since(l.snapshotAt) >= restoreTime {
		l.id, l.index = id, committed
	}
}

// noteSnapshot takes the index of a leader's snapshot. That may be a restore, which the leader drops if it crashes
// before it has finished. Its log need not reach that index then, so its commits do not count for restoreTime.
func (l *leaderLog) noteSnapshot(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index, l.snapshotAt = min(l.index, max(index, 1)-1), time.Now()
}

// latest returns an empty id if no leader has reported a commit.
func (l *leaderLog) latest() (id string, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.id, l.index
}

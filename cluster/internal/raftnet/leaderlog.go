package raftnet

import "sync"

// leaderLog is how far the log of this replica's latest leader reaches. A leader confirms entries
// to nobody, but its log has all that it reports as committed, and no later leader cuts those off.
type leaderLog struct {
	mu    sync.Mutex
	id    string
	index uint64
}

// note takes the commit index in a leader's request.
func (l *leaderLog) note(id string, committed uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if committed > l.index {
		l.id, l.index = id, committed
	}
}

// latest returns an empty id if no leader has reported a commit.
func (l *leaderLog) latest() (id string, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.id, l.index
}

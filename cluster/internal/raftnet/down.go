package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// This file lets a follower that returns catch up at once. After each failed request the library doubles
// its pause, up to 10 s, and a heartbeat that succeeds does not end that pause. So while a follower
// answers no heartbeats, the request with its entries waits here instead of failing.
const (
	// downAfter is how many heartbeats a follower misses in a row before it counts as down. Until then the
	// library's own retries come sooner than the next heartbeat.
	downAfter = 3
	// maxDownWait bounds that wait. It is long, since each request that fails after it lengthens the pause.
	maxDownWait = 5 * time.Minute
)

// downFollowers are the followers that miss heartbeats.
type downFollowers struct {
	mu   sync.Mutex
	byID map[raft.ServerID]*downFollower
}

func newDownFollowers() *downFollowers {
	return &downFollowers{byID: map[raft.ServerID]*downFollower{}}
}

type downFollower struct {
	missedCount int
	// over is closed when the follower answers again, or may not be needed any more.
	over chan struct{}
}

// recordHeartbeat notes whether a follower has answered a heartbeat.
func (d *downFollowers) recordHeartbeat(id raft.ServerID, answered bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch follower := d.byID[id]; {
	case answered && follower != nil:
		close(follower.over)
		delete(d.byID, id)
	case answered:
	case follower != nil:
		follower.missedCount++
	default:
		d.byID[id] = &downFollower{missedCount: 1, over: make(chan struct{})}
	}
}

func (d *downFollowers) isDown(id raft.ServerID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	follower := d.byID[id]
	return follower != nil && follower.missedCount >= downAfter
}

// awaitReturn waits while a follower is down. isNeeded reports whether this replica still replicates to
// it; forgetAll must be called whenever that may have changed.
func (d *downFollowers) awaitReturn(id raft.ServerID, isNeeded func() bool) {
	d.mu.Lock()
	follower := d.byID[id]
	isDown := follower != nil && follower.missedCount >= downAfter
	d.mu.Unlock()
	if isDown && isNeeded() {
		select {
		case <-follower.over:
		case <-time.After(maxDownWait):
		}
	}
}

// forgetAll ends all waits.
func (d *downFollowers) forgetAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, follower := range d.byID {
		close(follower.over)
	}
	clear(d.byID)
}

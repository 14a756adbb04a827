package cluster

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// slowWriteThreshold is the duration from which a write counts as slow: hundreds of times what a
	// sync takes on a healthy disk.
	slowWriteThreshold = time.Second
	// A disk counts as slow if minSlowWrites of the last keptWrites writes were slow, so that a single
	// slow write causes no warning.
	minSlowWrites, keptWrites = 2, 4
	// slowNoteExpiry is how long after the last write the slow-disk warning ends, so that it does not
	// stay on an idle cluster.
	slowNoteExpiry = 15 * time.Minute
)

// logWriteTimes keeps the durations of the latest log writes, to detect a disk that is slow, but not so
// slow that a write times out and fails the replica. A leader with such a disk keeps its leadership,
// and every change waits for the disk.
type logWriteTimes struct {
	mu          sync.Mutex
	durations   [keptWrites]time.Duration
	nextIndex   int
	lastWriteAt time.Time
}

func (w *logWriteTimes) add(began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastWriteAt = time.Now()
	w.durations[w.nextIndex], w.nextIndex = w.lastWriteAt.Sub(began), (w.nextIndex+1)%keptWrites
}

// DiskNote returns a warning if this replica's disk takes seconds to sync, and "" otherwise.
func (r *Replica) DiskNote() string { return r.statusSources.writeTimes.slowDiskNote() }

// slowDiskNote returns a warning for a slow disk, and "" otherwise.
func (w *logWriteTimes) slowDiskNote() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	slow, longest := 0, time.Duration(0)
	for _, took := range w.durations {
		if took >= slowWriteThreshold {
			slow, longest = slow+1, max(longest, took)
		}
	}
	if slow < minSlowWrites || time.Since(w.lastWriteAt) > slowNoteExpiry {
		return ""
	}
	return fmt.Sprintf("its disk is slow: a write to the log takes up to %.0f s. While it leads, each change and each failover of a hub "+
		`waits for that: mend the disk, or run "slim-cp cluster transfer-leader"`, longest.Seconds())
}

// timedLogs is a log store whose writes are timed.
type timedLogs struct {
	raft.LogStore
	times *logWriteTimes
}

func (s timedLogs) StoreLogs(logs []*raft.Log) error {
	defer s.times.add(time.Now())
	return s.LogStore.StoreLogs(logs)
}

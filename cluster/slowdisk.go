package cluster

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// slowWrite is the duration from which a write, which is two syncs, counts as slow. A failover waits
	// for four or more writes in a row, so from here on it takes a second longer.
	slowWrite = 200 * time.Millisecond
	// verySlowWrite is the duration from which fewer writes make a disk count as slow.
	verySlowWrite = time.Second
	// A disk counts as slow if minSlowWrites of the last keptWrites writes were slow, or minVerySlowWrites
	// very slow. So a single slow write causes no warning.
	minSlowWrites, minVerySlowWrites, keptWrites = 3, 2, 4
	// slowNoteExpiry is how long after the last write the slow-disk warning ends, so that it does not
	// stay on an idle cluster.
	slowNoteExpiry = 15 * time.Minute
)

// logWriteTimes keeps the durations of the latest log writes, to detect a disk that is slow, but not so
// slow that a write times out and fails the replica. Only Raft's main loop writes, one write at a time.
type logWriteTimes struct {
	mu           sync.Mutex
	durations    [keptWrites]time.Duration // the latest first
	lastWriteAt  time.Time
	writingSince time.Time // zero between two writes
	slowSince    time.Time // when the first of the latest slow writes in a row began; zero after a quick one
}

// measure times a write. It ignores one that takes less than atLeast.
func (w *logWriteTimes) measure(atLeast time.Duration, write func() error) error {
	began := time.Now()
	w.mu.Lock()
	w.writingSince = began
	w.mu.Unlock()
	err := write()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writingSince = time.Time{}
	if took := time.Since(began); took >= atLeast {
		copy(w.durations[1:], w.durations[:])
		w.durations[0], w.lastWriteAt = took, time.Now()
		if took < slowWrite {
			w.slowSince = time.Time{}
		} else if w.slowSince.IsZero() {
			w.slowSince = began
		}
	}
	return err
}

// latest returns how long the next write can be expected to take: as long as the last one, or as the
// one under way has taken so far.
func (w *logWriteTimes) latest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.writingSince.IsZero() {
		return w.durations[0]
	}
	return max(w.durations[0], time.Since(w.writingSince))
}

// slowFor returns for how long all writes have been slow, or 0 unless the disk counts as slow.
func (w *logWriteTimes) slowFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.slowSince.IsZero() || !w.isSlow() {
		return 0
	}
	return w.lastWriteAt.Sub(w.slowSince)
}

// isSlow reports whether enough of the latest writes were slow. The caller holds mu.
func (w *logWriteTimes) isSlow() bool {
	slow, verySlow := 0, 0
	for _, took := range w.durations {
		if took >= slowWrite {
			slow++
		}
		if took >= verySlowWrite {
			verySlow++
		}
	}
	return slow >= minSlowWrites || verySlow >= minVerySlowWrites
}

// DiskNote returns a warning if this replica's disk is so slow that elections suffer, and "" otherwise.
func (r *Replica) DiskNote() string { return r.statusSources.writeTimes.slowDiskNote() }

// slowDiskNote returns a warning for a slow disk, and "" otherwise.
func (w *logWriteTimes) slowDiskNote() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isSlow() || time.Since(w.lastWriteAt) > slowNoteExpiry {
		return ""
	}
	return fmt.Sprintf("its disk is slow: a write to the log takes up to %.1f s. Changes and elections wait for that "+
		"whenever the majority needs this replica: give it a faster disk", slices.Max(w.durations[:]).Seconds())
}

// timedLogs is a log store whose writes are timed.
type timedLogs struct {
	raft.LogStore
	times *logWriteTimes
}

func (s timedLogs) StoreLogs(logs []*raft.Log) error {
	return s.times.measure(0, func() error { return s.LogStore.StoreLogs(logs) })
}

// timedStable is a stable store whose slow writes are timed, since a cluster without a leader writes
// nothing but terms. A quick call says nothing: it need not have reached the disk.
type timedStable struct {
	raft.StableStore
	times *logWriteTimes
}

func (s timedStable) SetUint64(key []byte, value uint64) error {
	return s.times.measure(slowWrite, func() error { return s.StableStore.SetUint64(key, value) })
}

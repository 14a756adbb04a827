package raftlog

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// SlowWrite is the duration from which a write, which is two syncs, counts as slow. A failover waits
	// for four or more writes in a row, so from here on it takes a second longer.
	SlowWrite = 200 * time.Millisecond
	// verySlowWrite is the duration from which fewer writes make a disk count as slow.
	verySlowWrite = time.Second
	// A disk counts as slow if minSlowWrites of the last keptWrites writes were slow, or minVerySlowWrites
	// very slow. So a single slow write causes no warning.
	minSlowWrites, minVerySlowWrites, keptWrites = 3, 2, 4
	// slowNoteExpiry is how long after the last write the slow-disk warning ends, so that it does not
	// stay on an idle cluster.
	slowNoteExpiry = 15 * time.Minute
	// writeTick is how often the write under way is timed. A gap of over two ticks is a pause of the
	// process, and counts as two.
	writeTick = 250 * time.Millisecond
)

// WriteTimes has the durations of the latest writes to the log, without the pauses of the process.
// Only Raft's main loop writes, one write at a time.
type WriteTimes struct {
	mu          sync.Mutex
	durations   [keptWrites]time.Duration // the latest first
	lastWriteAt time.Time
	slowSince   time.Time  // when the first of the latest slow writes in a row began; zero after a quick one
	underWay    *stopwatch // nil between two writes
}

// stopwatch measures for how long the process has run, if it is read at each tick.
type stopwatch struct {
	ran    time.Duration
	readAt time.Time
}

func (s *stopwatch) read() time.Duration {
	now := time.Now()
	s.ran, s.readAt = s.ran+min(now.Sub(s.readAt), 2*writeTick), now
	return s.ran
}

// measure times a write, and calls overdue once it has taken limit. It forgets a write that takes less
// than atLeast.
func (w *WriteTimes) measure(atLeast, limit time.Duration, overdue func(), write func() error) error {
	began := time.Now()
	watch := &stopwatch{readAt: began}
	var timer *time.Timer
	w.mu.Lock()
	w.underWay = watch
	timer = time.AfterFunc(writeTick, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case w.underWay != watch:
		case watch.read() >= limit:
			go overdue()
		default:
			timer.Reset(writeTick)
		}
	})
	w.mu.Unlock()

	err := write()

	w.mu.Lock()
	defer w.mu.Unlock()
	timer.Stop()
	w.underWay = nil
	if took := watch.read(); took >= atLeast {
		copy(w.durations[1:], w.durations[:])
		w.durations[0], w.lastWriteAt = took, time.Now()
		if took < SlowWrite {
			w.slowSince = time.Time{}
		} else if w.slowSince.IsZero() {
			w.slowSince = began
		}
	}
	return err
}

// Latest returns how long the next write can be expected to take: as long as the last one, or as the
// one under way has taken so far.
func (w *WriteTimes) Latest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.underWay == nil {
		return w.durations[0]
	}
	return max(w.durations[0], w.underWay.read())
}

// SlowFor returns for how long all writes have been slow, or 0 unless the disk counts as slow.
func (w *WriteTimes) SlowFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.slowSince.IsZero() || !w.isSlow() {
		return 0
	}
	return w.lastWriteAt.Sub(w.slowSince)
}

// isSlow reports whether enough of the latest writes were slow. The caller holds mu.
func (w *WriteTimes) isSlow() bool {
	slow, verySlow := 0, 0
	for _, took := range w.durations {
		if took >= SlowWrite {
			slow++
		}
		if took >= verySlowWrite {
			verySlow++
		}
	}
	return slow >= minSlowWrites || verySlow >= minVerySlowWrites
}

// SlowNote returns a warning for a slow disk, and "" otherwise.
func (w *WriteTimes) SlowNote() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isSlow() || time.Since(w.lastWriteAt) > slowNoteExpiry {
		return ""
	}
	return fmt.Sprintf("its disk is slow: a write to the log takes up to %.1f s. Changes and elections wait for that "+
		"whenever the majority needs this replica: give it a faster disk", slices.Max(w.durations[:]).Seconds())
}

package raftlog

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Watchdog is the one wrapper that watches Raft's writes. It records their times and results in Disk, and
// calls Fail when one takes longer than Limit. A write is never abandoned and retried, since it could
// still complete and be written twice, so the process has to exit.
type Watchdog struct {
	Disk  *Disk
	Calls *Calls
	// Progress is that of Store, or nil.
	Progress func() string
	Limit    time.Duration
	Fail     func(error)
	Logger   hclog.Logger
	// CanDoWithout reports whether the replica goes on although an entry cannot be read. It must not block.
	CanDoWithout func(index uint64, cause error) bool
}

// runWatched times and bounds a write. Its time is forgotten if it is less than atLeast.
func (w Watchdog) runWatched(what string, atLeast time.Duration, write func() error) error {
	overdue := func() { w.Fail(fmt.Errorf("%w: %s has taken longer than %s", ErrFailed, what, w.Limit)) }
	return w.Disk.Times.measure(atLeast, w.Limit, overdue, write)
}

// Logs wraps a log store so that the watchdog watches its writes.
func (w Watchdog) Logs(logs raft.LogStore) raft.LogStore {
	return &watchedLogs{LogStore: logs, watchdog: w, turn: make(chan struct{}, 1)}
}

// Stable wraps a stable store so that the watchdog watches its writes.
func (w Watchdog) Stable(stable raft.StableStore) raft.StableStore {
	return &watchedStable{StableStore: stable, watchdog: w}
}

// watchedLogs is a log store under the watchdog. A write that fails makes the
// leader step down.
type watchedLogs struct {
	raft.LogStore
	watchdog Watchdog
	turn     chan struct{} // full during a write: see timeAlone
	// endWasCut is true from the deletion of the log's last entry until the next write.
	endWasCut atomic.Bool
}

// timeAlone times a write from when it is its turn. New entries may have to wait for a compaction, and
// two slow writes are no hang.
func (s *watchedLogs) timeAlone(write func() error) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.watchdog.Calls.Time(FileName, s.watchdog.Progress, write)
}

func (s *watchedLogs) DeleteRange(first, last uint64) error {
	end, err := s.LastIndex()
	if err != nil {
		return err
	}
	if err := s.timeAlone(func() error { return s.LogStore.DeleteRange(first, last) }); err != nil {
		return err
	}
	if first <= end && end <= last {
		s.endWasCut.Store(true)
	}
	return nil
}

func (s *watchedLogs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs fails the replica if the file has failed, or if the entries were to replace the end of the
// log. The library goes on counting the deleted entries then, and would refuse every later request of
// its leader.
func (s *watchedLogs) StoreLogs(logs []*raft.Log) error {
	err := s.watchdog.runWatched("a write to the log", 0, func() error {
		return s.timeAlone(func() error { return s.LogStore.StoreLogs(logs) })
	})
	s.watchdog.Disk.RecordWrite(err)
	switch replacesEnd := s.endWasCut.Swap(false); {
	case err == nil:
	case errors.Is(err, ErrFailed):
		s.watchdog.Fail(err)
	case replacesEnd:
		s.watchdog.Fail(fmt.Errorf("%w: the end of the log could not be replaced: %w", ErrFailed, err))
	default:
		s.watchdog.Logger.Warn("could not write to the log", "entries", len(logs), "error", err)
	}
	return err
}

// GetLog fails the replica when an entry cannot be read, and ends the calling Raft goroutine, since the
// library would panic on the error. An entry that the replica can do without counts as deleted instead,
// so a leader sends its snapshot.
func (s *watchedLogs) GetLog(index uint64, log *raft.Log) error {
	err := s.LogStore.GetLog(index, log)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if !errors.Is(err, ErrFailed) {
		err = Damaged(fmt.Errorf("%w: log entry %d cannot be read: %w", ErrFailed, index, err))
	}
	if s.watchdog.CanDoWithout(index, err) {
		return raft.ErrLogNotFound
	}
	s.watchdog.Fail(err)
	runtime.Goexit()
	return err
}

// watchedStable is a stable store under the watchdog. The library panics when
// it cannot store its term; this store fails the replica instead.
type watchedStable struct {
	raft.StableStore
	watchdog Watchdog
}

func (s *watchedStable) Set(key, value []byte) error {
	return s.writeOrFail(func() error { return s.StableStore.Set(key, value) })
}

func (s *watchedStable) SetUint64(key []byte, value uint64) error {
	return s.writeOrFail(func() error { return s.StableStore.SetUint64(key, value) })
}

// writeOrFail runs a write of the term or the vote. If the write fails, it fails the replica and ends
// the calling goroutine, which is Raft's main loop. A replica that cannot store a term or a vote must
// not take part in an election, and the library would panic on the error.
func (s *watchedStable) writeOrFail(write func() error) error {
	// A cluster without a leader writes nothing but terms, so their times count. But a quick call says
	// nothing: it need not have reached the disk.
	if err := s.watchdog.runWatched("a write of term or vote", SlowWrite, write); err != nil {
		if !errors.Is(err, ErrFailed) {
			err = fmt.Errorf("%w: the term or the vote cannot be written: %w", ErrFailed, err)
		}
		s.watchdog.Fail(err)
		runtime.Goexit()
	}
	return nil
}

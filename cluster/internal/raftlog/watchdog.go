package raftlog

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Watchdog calls Fail when a write to the disk takes longer than Limit. A leader whose disk hangs would
// keep its leadership, since heartbeats do not depend on the disk (hashicorp/raft#503). A write is
// never abandoned and retried, since it could still complete and be written twice, so the process has
// to exit.
type Watchdog struct {
	Limit time.Duration
	Fail  func(error)
}

func (w Watchdog) runWatched(what string, write func() error) error {
	timer := time.AfterFunc(w.Limit, func() {
		w.Fail(fmt.Errorf("%w: %s has taken longer than %s; %s", ErrFailed, what, w.Limit, restartAdvice))
	})
	defer timer.Stop()
	return write()
}

// Logs wraps a log store so that the watchdog watches its writes. wrote is called with the result of each write.
func (w Watchdog) Logs(logs raft.LogStore, wrote func(error), logger hclog.Logger) raft.LogStore {
	return &watchedLogs{LogStore: logs, watchdog: w, onWrite: wrote, logger: logger}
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
	onWrite  func(error)
	logger   hclog.Logger
	// endWasCut is true from the deletion of the log's last entry until the next write.
	endWasCut atomic.Bool
}

func (s *watchedLogs) DeleteRange(first, last uint64) error {
	end, err := s.LastIndex()
	if err != nil {
		return err
	}
	if err := s.LogStore.DeleteRange(first, last); err != nil {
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
	err := s.watchdog.runWatched("a write to the log", func() error { return s.LogStore.StoreLogs(logs) })
	s.onWrite(err)
	switch replacesEnd := s.endWasCut.Swap(false); {
	case err == nil:
	case errors.Is(err, ErrFailed):
		s.watchdog.Fail(err)
	case replacesEnd:
		s.watchdog.Fail(fmt.Errorf("%w: the end of the log could not be replaced: %w; %s", ErrFailed, err, restartAdvice))
	default:
		s.logger.Warn("could not write to the log", "entries", len(logs), "error", err)
	}
	return err
}

// GetLog fails the replica when an entry cannot be read, and ends the calling Raft goroutine, since the
// library would panic on the error. Nothing is deleted.
func (s *watchedLogs) GetLog(index uint64, log *raft.Log) error {
	err := s.LogStore.GetLog(index, log)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if !errors.Is(err, ErrFailed) {
		err = fmt.Errorf("%w: log entry %d cannot be read: %w", ErrFailed, index, err)
	}
	s.watchdog.Fail(withAdvice(err, setAsideAdvice))
	runtime.Goexit()
	return err
}

// withAdvice appends a remedy to an error that has none yet.
func withAdvice(err error, advice string) error {
	if text := err.Error(); strings.HasSuffix(text, setAsideAdvice) || strings.HasSuffix(text, restartAdvice) {
		return err
	}
	return fmt.Errorf("%w; %s", err, advice)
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
	if err := s.watchdog.runWatched("a write of term or vote", write); err != nil {
		if !errors.Is(err, ErrFailed) {
			err = fmt.Errorf("%w: the term or the vote cannot be written: %w", ErrFailed, err)
		}
		s.watchdog.Fail(withAdvice(err, restartAdvice))
		runtime.Goexit()
	}
	return nil
}

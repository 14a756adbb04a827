package raftlog

import (
	"errors"
	"fmt"
	"runtime"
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
		w.Fail(fmt.Errorf("%w: %s has taken longer than %s", ErrFailed, what, w.Limit))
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
}

func (s *watchedLogs) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s *watchedLogs) StoreLogs(logs []*raft.Log) error {
	err := s.watchdog.runWatched("a write to the log", func() error { return s.LogStore.StoreLogs(logs) })
	s.onWrite(err)
	if err != nil {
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
	if err := s.watchdog.runWatched("a write of term or vote", write); err != nil {
		s.watchdog.Fail(fmt.Errorf("%w: %w", ErrFailed, err))
		runtime.Goexit()
	}
	return nil
}

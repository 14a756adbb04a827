package raftlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// Errors of this package.
var (
	// ErrFailed: the disk failed or hung, or the file is damaged.
	ErrFailed = errors.New("store failed")
	// ErrOpen: the file cannot be opened.
	ErrOpen = errors.New("data directory cannot be used")
)

// FileName is the log's name in a data directory.
const FileName = "raft.db"

// lockTimeout is the timeout for bbolt's own file lock. The data directory's lock is held by then, so
// no other process should hold the file lock.
const lockTimeout = time.Second

// Store is an open Raft log with its stable store, which has the term and the vote. Its Logs field adds
// checksums to the entries, and counts their bytes.
type Store struct {
	Logs   raft.LogStore
	Stable raft.StableStore
	Disk   Disk
	Size   *Size
	close  func() error
}

// NewMemory returns a Store that keeps everything in memory.
func NewMemory() *Store {
	memory := raft.NewInmemStore()
	size := &Size{}
	return &Store{
		Logs: sizedLogs{LogStore: memory, size: size, onWrite: func(error) {}}, Stable: memory, Size: size,
		close: func() error { return nil },
	}
}

// Open compacts and opens a log file, or creates one. size is the result of Check. The errors are
// ErrOpen and ErrFailed.
func Open(path string, size *Size, logger hclog.Logger) (*Store, error) {
	if err := compact(path, minCompactBytes, logger); err != nil {
		return nil, fmt.Errorf("%w: compact %s: %w", ErrOpen, path, err)
	}
	return openStore(path, size, false)
}

// OpenChecked opens a log file without compacting it. The file must have passed Check.
func OpenChecked(path string, readOnly bool) (*Store, error) {
	return openStore(path, &Size{}, readOnly)
}

func openStore(path string, size *Size, readOnly bool) (*Store, error) {
	options := boltOptions()
	options.ReadOnly = readOnly
	bolt, err := openBolt(path, options)
	if err != nil {
		return nil, err
	}
	s := &Store{Stable: bolt, Size: size, close: bolt.Close}
	s.Disk.lastWriteAt = time.Now()
	s.Logs = checksummedLogs{LogStore: sizedLogs{LogStore: bolt, size: size, onWrite: s.Disk.recordWrite}}
	return s, nil
}

// Close closes the file. The log must not be in use any more.
func (s *Store) Close() error { return s.close() }

// Snapshots wraps a snapshot store so that its writes are recorded in s.Disk.
func (s *Store) Snapshots(files raft.SnapshotStore) raft.SnapshotStore {
	if list, err := files.List(); err == nil && len(list) > 0 { // Ignore an error, which Raft gets again when it lists them. The newest is first.
		s.Disk.snapshotDoneAt.set(snapshotTimeFromID(list[0].ID))
	}
	return instrumentedSnapshots{SnapshotStore: files, disk: &s.Disk}
}

// openBolt opens a log file, and turns the panic that bbolt raises on some kinds of damage into an error.
func openBolt(path string, options *bbolt.Options) (bolt *raftboltdb.BoltStore, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			bolt, err = nil, damagedFileError(path, reason)
		}
	}()
	bolt, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, fmt.Errorf("%w: open %s: %w", ErrOpen, path, err)
	}
	return bolt, nil
}

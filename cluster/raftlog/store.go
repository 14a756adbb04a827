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

// lockTimeout bounds the wait for bbolt's own file lock. The directory's lock is held
// by then, so nobody should hold it.
const lockTimeout = time.Second

// Store is an open log. Logs keeps checksums and counts bytes.
type Store struct {
	Logs   raft.LogStore
	Stable raft.StableStore
	Disk   Disk
	Size   *Size
	close  func() error
}

// NewMemory returns a log that nothing survives.
func NewMemory() *Store {
	memory := raft.NewInmemStore()
	size := &Size{}
	return &Store{
		Logs: sizedLogs{LogStore: memory, size: size, wrote: func(error) {}}, Stable: memory, Size: size,
		close: func() error { return nil },
	}
}

// Open compacts and opens a log file, or makes one. size is what Check has found. The
// errors are ErrOpen and ErrFailed.
func Open(path string, size *Size, logger hclog.Logger) (*Store, error) {
	if err := compact(path, minCompactBytes, logger); err != nil {
		return nil, fmt.Errorf("%w: compact %s: %w", ErrOpen, path, err)
	}
	return openStore(path, size, false)
}

// OpenChecked opens a log file that was checked as it is; see Check.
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
	s.Disk.progress = time.Now()
	s.Logs = checksummedLogs{LogStore: sizedLogs{LogStore: bolt, size: size, wrote: s.Disk.wrote}}
	return s, nil
}

// Close closes the file. The log must not be in use any more.
func (s *Store) Close() error { return s.close() }

// Snapshots returns a snapshot store whose writes the disk's health takes into account.
func (s *Store) Snapshots(files raft.SnapshotStore) raft.SnapshotStore {
	if list, err := files.List(); err == nil && len(list) > 0 { // the newest first; an error comes again where it counts
		s.Disk.written.set(snapshotTime(list[0].ID))
	}
	return instrumentedSnapshots{SnapshotStore: files, disk: &s.Disk}
}

// openBolt opens a log file. bbolt panics over some damages.
func openBolt(path string, options *bbolt.Options) (bolt *raftboltdb.BoltStore, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			bolt, err = nil, damaged(path, reason)
		}
	}()
	bolt, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, fmt.Errorf("%w: open %s: %w", ErrOpen, path, err)
	}
	return bolt, nil
}

package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/slim-cp/slim-cp/internal/files/durable"
)

// Errors of this package.
var (
	// ErrFailed: the disk failed or hung, or the file is damaged.
	ErrFailed = errors.New("store failed")
	// ErrOpen: the file cannot be opened.
	ErrOpen = errors.New("data directory cannot be used")
	// ErrGone: the path of an open file leads to none, or to another.
	ErrGone = errors.New("was deleted or replaced")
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
	file   *logFile // nil: in memory
}

// NewMemory returns a Store that keeps everything in memory.
func NewMemory() *Store {
	memory := raft.NewInmemStore()
	size := &Size{}
	return &Store{Logs: sizedLogs{LogStore: memory, size: size}, Stable: memory, Size: size}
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
	if !readOnly {
		if err := createIfMissing(path); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrOpen, err)
		}
	}
	file, err := openLogFile(path, readOnly)
	if err != nil {
		return nil, err
	}
	s := &Store{Stable: file, Size: size, file: file}
	s.Disk.lastWriteAt = time.Now()
	s.Logs = checksummedLogs{LogStore: sizedLogs{LogStore: file, size: size}}
	return s, nil
}

// createIfMissing creates a log file, unless there is one. A new file gets its name only when it is
// synced, since a partly written one would count as damaged.
func createIfMissing(path string) error {
	info, err := os.Stat(path)
	if err == nil && info.Size() > 0 {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	temporary := path + ".tmp"
	if err := os.RemoveAll(temporary); err != nil {
		return err
	}
	empty, err := bbolt.Open(temporary, 0o600, boltOptions())
	if err != nil {
		return err
	}
	if err := empty.Close(); err != nil {
		return err
	}
	return errors.Join(os.Rename(temporary, path), durable.SyncDir(filepath.Dir(path)))
}

// Close closes the file. The log must not be in use any more.
func (s *Store) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.close()
}

// CheckFile returns an error if the open file is not the one that the next start would find. Each write
// checks that too. ErrFailed means that the file is damaged, and the replica must stop. Any other error
// means that it is gone: deleted, replaced or out of reach.
func (s *Store) CheckFile() error {
	if s.file == nil {
		return nil
	}
	return s.file.check()
}

// Gone returns an error if the last check has found the file gone. It does not touch the disk.
func (s *Store) Gone() error {
	if s.file == nil {
		return nil
	}
	return loadError(&s.file.gone)
}

// IsInPlace reports whether the path leads to the file that was opened. It works after Close too.
func (s *Store) IsInPlace() bool {
	found, err := os.Stat(s.file.path)
	return err == nil && os.SameFile(found, s.file.opened)
}

// IsDeleted reports whether the open file has no name any more, so that it ends with the process.
func (s *Store) IsDeleted() bool {
	info, err := s.file.file.Stat()
	return err != nil || info.Sys().(*syscall.Stat_t).Nlink == 0
}

// RoomForCopy returns the bytes that another replica needs for these entries. bbolt fills its pages by half.
// Large entries take less, and then the size of this file is the better bound.
func (s *Store) RoomForCopy() uint64 {
	room := 2 * s.Size.Bytes()
	if info, err := s.file.file.Stat(); err == nil {
		room = min(room, uint64(info.Size()))
	}
	return room
}

// Progress returns a text that changes between the syncs of a write: bbolt syncs the data, then writes a
// meta page, and syncs that.
func (s *Store) Progress() string {
	if s.file == nil {
		return ""
	}
	meta, _ := readMetaPages(s.file.file) // The write reports that error.
	return string(meta[0][:]) + string(meta[1][:])
}

// HasFailed reports whether the file refuses every call. It does not touch the disk.
func (s *Store) HasFailed() bool { return s.file != nil && loadError(&s.file.failure) != nil }

// RunMetrics emits bbolt's statistics at an interval, until the context ends. For a store in memory it
// returns at once.
func (s *Store) RunMetrics(ctx context.Context, interval time.Duration) {
	if s.file != nil {
		s.file.bolt.RunMetrics(ctx, interval)
	}
}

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

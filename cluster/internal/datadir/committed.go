package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// committedFile holds the index up to which the log is known to be committed.
	committedFile = "committed"
	// committedBytes is the size of the file: the index and a checksum, written in one write within one sector.
	committedBytes = 16
	// committedSyncInterval is how often the file is synced. After a power failure the stored index may
	// be that much out of date; nothing else is lost.
	committedSyncInterval = time.Second
)

// Position identifies a log entry by its index and term.
type Position struct{ Index, Term uint64 }

// commitTracker persists the index up to which this replica's log is known to be committed. Raft keeps
// that index only in memory, so after a restart it would let a leader that lacks committed entries
// overwrite them. All entries up to the index were applied here, so they never change again.
type commitTracker struct {
	logger hclog.Logger
	file   *os.File // nil: in memory only
	latest atomic.Pointer[Position]

	changed    chan struct{} // signalled when latest is newer than the index in the file
	closing    chan struct{}
	writerDone chan struct{}
}

func newCommitTracker() *commitTracker {
	c := &commitTracker{changed: make(chan struct{}, 1), closing: make(chan struct{}), writerDone: make(chan struct{})}
	c.latest.Store(&Position{})
	return c
}

// openCommitTracker reads the "committed" file of a data directory, and keeps it up to date until
// close. A directory of an older version has no such file, and then no entry is known to be committed.
func openCommitTracker(dir string, logger hclog.Logger) (*commitTracker, error) {
	c := newCommitTracker()
	c.logger = logger
	path := filepath.Join(dir, committedFile)
	index, err := readCommitted(path)
	if errors.Is(err, errCommittedDamaged) {
		logger.Warn("cannot read the index of the last committed entry, writing it again", "file", path)
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	c.latest.Store(&Position{Index: index})
	if c.file, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600); err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	go c.runWriter()
	return c, nil
}

var errCommittedDamaged = errors.New("damaged")

// readCommitted returns the index in the file, or 0 if there is no file.
func readCommitted(path string) (uint64, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	content, err := io.ReadAll(io.LimitReader(file, committedBytes+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return 0, err
	}
	if len(content) == 0 { // the file was created, but not written yet
		return 0, nil
	}
	if len(content) != committedBytes || binary.BigEndian.Uint64(content[8:]) != xxhash.Sum64(content[:8]) {
		return 0, errCommittedDamaged
	}
	return binary.BigEndian.Uint64(content), nil
}

func encodeCommitted(index uint64) []byte {
	content := binary.BigEndian.AppendUint64(nil, index)
	return binary.BigEndian.AppendUint64(content, xxhash.Sum64(content))
}

func (c *commitTracker) position() Position { return *c.latest.Load() }

// LastCommitted returns the last entry that is known to be committed. The term is 0 if it
// has to be looked up in the log.
func (d *Dir) LastCommitted() Position { return d.committed.position() }

// RecordApplied records that an entry was applied, and is therefore committed. The goroutine that
// applies the log calls it. It never blocks.
func (d *Dir) RecordApplied(index, term uint64) {
	c := d.committed
	if index <= c.position().Index {
		return
	}
	c.latest.Store(&Position{Index: index, Term: term})
	sleep.Wake(c.changed)
}

// lowerTo durably lowers the committed index, for entries that are dropped on purpose. It is called
// before anything is applied.
func (c *commitTracker) lowerTo(index uint64) error {
	if c.position().Index <= index {
		return nil
	}
	c.latest.Store(&Position{Index: index})
	if c.file == nil {
		return nil
	}
	_, err := c.file.WriteAt(encodeCommitted(index), 0)
	return errors.Join(err, c.file.Sync())
}

// runWriter writes the committed index to the file, concurrently with Apply. It writes at once, in case
// the process dies, and syncs periodically, in case the machine does.
func (c *commitTracker) runWriter() {
	defer close(c.writerDone)
	var unsynced <-chan time.Time
	failed := false
	for {
		var err error
		select {
		case <-c.changed:
			_, err = c.file.WriteAt(encodeCommitted(c.position().Index), 0)
			if unsynced == nil {
				unsynced = time.After(committedSyncInterval)
			}
		case <-unsynced:
			unsynced = nil
			err = c.file.Sync()
		case <-c.closing:
			return
		}
		if err != nil && !failed {
			c.logger.Warn("cannot write the index of the last committed entry", "file", c.file.Name(), "error", err)
		}
		failed = err != nil
	}
}

// close writes the file for the last time.
func (c *commitTracker) close() error {
	close(c.closing)
	<-c.writerDone
	_, err := c.file.WriteAt(encodeCommitted(c.position().Index), 0)
	return errors.Join(err, c.file.Sync(), c.file.Close())
}

// lastIndex returns the index of the last log entry, or of the newest snapshot if that is higher.
func (d *Dir) lastIndex() (uint64, error) {
	last, err := d.Log.Logs.LastIndex()
	if err != nil {
		return 0, err
	}
	snapshot, err := d.snapshotIndex()
	return max(last, snapshot), err
}

// snapshotIndex returns the index of the newest snapshot, or 0 if there is none.
func (d *Dir) snapshotIndex() (uint64, error) {
	snapshots, err := d.Snapshots.List()
	if err != nil || len(snapshots) == 0 {
		return 0, err
	}
	return snapshots[0].Index, nil
}

// checkLogReachesCommitted refuses a data directory whose log ends before the stored committed index. That means
// that part of the directory is older than the rest.
func (d *Dir) checkLogReachesCommitted() (err error) {
	if d.StartIndex, err = d.lastIndex(); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	if known := d.LastCommitted().Index; known > d.StartIndex {
		return fmt.Errorf("%w: the log in %s ends at index %d, and entries up to index %d were committed: it has lost them, or is older than the rest of the directory; "+
			SetAsideAdvice, raftlog.ErrFailed, d.root, d.StartIndex, known)
	}
	return nil
}

// ErrDropsCommitted means that a leader lacks entries that are committed here.
var ErrDropsCommitted = errors.New("committed entries would be lost")

// ProtectCommitted wraps a log store so that it refuses to drop committed entries; an in-memory log is
// returned unchanged. raftnet.Gate already refuses a leader's requests that would drop them, before the
// Raft library sees them. This is a second line of defence.
func (d *Dir) ProtectCommitted(logs raft.LogStore) raft.LogStore {
	if d.root == "" {
		return logs
	}
	return &committedGuardLogs{LogStore: logs, dir: d}
}

type committedGuardLogs struct {
	raft.LogStore
	dir *Dir
}

// DeleteRange fences the replica instead of truncating committed entries at the end of the log. Entries
// that a snapshot covers may be deleted.
func (s *committedGuardLogs) DeleteRange(first, last uint64) error {
	known := s.dir.LastCommitted()
	if first > known.Index {
		return s.LogStore.DeleteRange(first, last)
	}
	snapshot, err := s.dir.snapshotIndex()
	if err != nil {
		return err
	}
	if last <= snapshot {
		return s.LogStore.DeleteRange(first, last)
	}
	s.dir.Fence(fmt.Sprintf("its log was to be cut off from index %d on, and is committed up to index %d", first, known.Index))
	return fmt.Errorf("%w: entries from index %d on are committed up to index %d", ErrDropsCommitted, first, known.Index)
}

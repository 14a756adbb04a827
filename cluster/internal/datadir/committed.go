package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/diskread"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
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
	latest atomic.Pointer[Position]

	root    *openedDir
	fileMu  sync.Mutex
	file    *os.File // nil: in memory only
	written uint64   // the index in the file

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
func openCommitTracker(root *openedDir, logger hclog.Logger) (*commitTracker, error) {
	c := newCommitTracker()
	c.root, c.logger = root, logger
	path := root.path(committedFile)
	flags := os.O_WRONLY | os.O_CREATE
	index, err := readCommitted(path)
	if errors.Is(err, errDamaged) {
		logger.Warn("the index of the last committed entry is damaged, writing it again", "file", path)
		flags |= os.O_TRUNC
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	c.latest.Store(&Position{Index: index})
	c.written = index
	if c.file, err = os.OpenFile(path, flags, 0o600); err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	go c.runWriter()
	return c, nil
}

// readCommitted returns the index in the file, or 0 if there is no file.
func readCommitted(path string) (uint64, error) {
	content, err := readSmallFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	if len(content) == 0 { // the file was created, but not written yet
		return 0, nil
	}
	if len(content) != committedBytes || binary.BigEndian.Uint64(content[8:]) != xxhash.Sum64(content[:8]) {
		return 0, errDamaged
	}
	return binary.BigEndian.Uint64(content), nil
}

func encodeCommitted(index uint64) []byte {
	content := binary.BigEndian.AppendUint64(nil, index)
	return binary.BigEndian.AppendUint64(content, xxhash.Sum64(content))
}

func (c *commitTracker) position() Position { return *c.latest.Load() }

// LastCommitted returns the last entry that is known to be committed. The term is 0 if that
// entry cannot be read.
func (d *Dir) LastCommitted() Position { return d.committed.position() }

// lookUpCommittedTerm adds the term to the committed index that the file has.
func (d *Dir) lookUpCommittedTerm() {
	known := d.LastCommitted()
	if snapshot := d.snapshots.newest(); snapshot.Index == known.Index {
		known = snapshot
	} else {
		known.Term, _ = d.TermAt(known.Index)
	}
	d.committed.latest.Store(&known)
}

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
	return errors.Join(c.withFile(c.writeTo), c.withFile((*os.File).Sync))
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
			err = c.withFile(c.writeTo)
			if unsynced == nil {
				unsynced = time.After(committedSyncInterval)
			}
		case <-unsynced:
			unsynced = nil
			err = c.withFile((*os.File).Sync)
		case <-c.closing:
			return
		}
		if err != nil && !failed {
			c.logger.Warn("cannot write the index of the last committed entry", "error", err)
		}
		failed = err != nil
	}
}

func (c *commitTracker) withFile(use func(*os.File) error) error {
	c.fileMu.Lock()
	defer c.fileMu.Unlock()
	return c.root.calls.Time(committedFile, nil, func() error { return use(c.file) })
}

func (c *commitTracker) writeTo(file *os.File) error {
	index := c.position().Index
	_, err := file.WriteAt(encodeCommitted(index), 0)
	if err == nil {
		c.written = index
	}
	return err
}

// repair writes a new file if the open one was deleted, replaced or overwritten.
func (c *commitTracker) repair() (bool, error) {
	c.fileMu.Lock()
	defer c.fileMu.Unlock()
	if index, err := readCommitted(c.file.Name()); err == nil && index == c.written && diskread.IsInPlace(c.file) {
		return false, nil
	}
	return true, c.root.change(committedFile, func() error {
		file, err := c.root.handle.OpenFile(committedFile, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		c.file, file = file, c.file
		return errors.Join(c.writeTo(c.file), file.Close())
	})
}

// close writes the file for the last time.
func (c *commitTracker) close() error {
	close(c.closing)
	<-c.writerDone
	return errors.Join(c.writeTo(c.file), c.file.Sync(), c.file.Close())
}

// lastIndex returns the index of the last log entry, or of the newest snapshot if that is higher.
func (d *Dir) lastIndex() (uint64, error) {
	last, err := d.Log.Logs.LastIndex()
	return max(last, d.snapshots.newest().Index), err
}

// checkLogReachesCommitted refuses a data directory whose log ends before the stored committed index. That means
// that part of the directory is older than the rest.
func (d *Dir) checkLogReachesCommitted() (err error) {
	if d.StartIndex, err = d.lastIndex(); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	if known := d.LastCommitted().Index; known > d.StartIndex {
		return raftlog.Damaged(fmt.Errorf("%w: the log in %s ends at index %d, and entries up to index %d were committed: it has lost them, or is older than the rest of the directory",
			raftlog.ErrFailed, d.root, d.StartIndex, known))
	}
	return nil
}

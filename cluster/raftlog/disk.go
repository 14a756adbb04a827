package raftlog

import (
	"cmp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Disk is how the disk below the log is doing. A replica whose disk is full answers
// heartbeats like a good one.
type Disk struct {
	mu       sync.Mutex
	problem  error     // of the last write to the log; nil: it succeeded
	progress time.Time // the log or the snapshot grew, or was opened

	installed moment // the last snapshot was begun
	moved     moment // a part of a snapshot was written, or read into the state
	written   moment // the newest snapshot was complete
}

// moment is a time that several goroutines use. It is the zero time until it is set.
type moment struct{ at atomic.Pointer[time.Time] }

func (m *moment) set(at time.Time) { m.at.Store(&at) }
func (m *moment) get() time.Time   { return *cmp.Or(m.at.Load(), &time.Time{}) }

func (d *Disk) wrote(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.problem = err
	if err == nil {
		d.progress = time.Now()
	}
}

func (d *Disk) snapshotBegun() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.progress = time.Now()
	d.installed.set(d.progress)
}

// Report says what is wrong with the disk, "" if nothing is, and for how long nothing
// was written; negative: there is no disk.
func (d *Disk) Report() (problem string, idle time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.problem != nil {
		problem = "its log cannot be written: " + d.problem.Error()
	}
	if d.progress.IsZero() {
		return problem, -1
	}
	return problem, time.Since(d.progress)
}

// SinceSnapshot is how long ago this process began to write a snapshot; very long if
// it did not yet.
func (d *Disk) SinceSnapshot() time.Duration { return time.Since(d.installed.get()) }

// SnapshotMoved notes that a snapshot is on its way.
func (d *Disk) SnapshotMoved() { d.moved.set(time.Now()) }

// SnapshotWritten is when the newest snapshot was complete; zero: there is none.
func (d *Disk) SnapshotWritten() time.Time { return d.written.get() }

// SinceSnapshotBytes is how long ago a part of a snapshot was written or read; very
// long if none was yet.
func (d *Disk) SinceSnapshotBytes() time.Duration { return time.Since(d.moved.get()) }

// instrumentedSnapshots is a snapshot store that notes when a snapshot was begun.
type instrumentedSnapshots struct {
	raft.SnapshotStore
	disk *Disk
}

func (s instrumentedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, transport)
	if err == nil {
		s.disk.snapshotBegun()
		sink = instrumentedSink{SnapshotSink: sink, disk: s.disk}
	}
	return sink, err
}

// instrumentedSink is a snapshot that is written part by part.
type instrumentedSink struct {
	raft.SnapshotSink
	disk *Disk
}

func (s instrumentedSink) Write(p []byte) (int, error) {
	s.disk.SnapshotMoved()
	return s.SnapshotSink.Write(p)
}

// Close implements io.Closer.
func (s instrumentedSink) Close() error {
	err := s.SnapshotSink.Close()
	if err == nil {
		s.disk.written.set(time.Now())
	}
	return err
}

// snapshotTime is when a snapshot was begun, by the id that the library gives it: term,
// index and the time in milliseconds. It is zero if it cannot be read.
func snapshotTime(id string) time.Time {
	ms, err := strconv.ParseInt(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

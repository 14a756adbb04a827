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

// Disk tracks the health of the disk that has the log. That is needed because a replica whose disk is
// full still answers heartbeats like a healthy one.
type Disk struct {
	Times WriteTimes

	mu           sync.Mutex
	lastWriteErr error     // nil if the last write to the log succeeded
	lastWriteAt  time.Time // when the log was opened or grew, or a snapshot was begun; zero in memory
	failureCount int
	changed      chan struct{} // closed at the next failed write, or the first success after a failure

	snapshotBegunAt    atomicTime
	snapshotProgressAt atomicTime // when part of a snapshot was last written, or read into the state
	snapshotDoneAt     atomicTime // when the newest snapshot was completed
}

// atomicTime is a time that is safe for concurrent use. It is the zero time until it is set.
type atomicTime struct{ at atomic.Pointer[time.Time] }

func (m *atomicTime) set(at time.Time) { m.at.Store(&at) }
func (m *atomicTime) get() time.Time   { return *cmp.Or(m.at.Load(), &time.Time{}) }

// RecordWrite records the result of a write to the log, or the error that every write would have now.
func (d *Disk) RecordWrite(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if (err != nil || d.lastWriteErr != nil) && d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
	d.lastWriteErr = err
	if err != nil {
		d.failureCount++
	} else if !d.lastWriteAt.IsZero() {
		d.lastWriteAt = time.Now()
	}
}

// FailureCount returns how many writes have failed so far.
func (d *Disk) FailureCount() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failureCount
}

// Failures reports whether the last write failed, and how many writes have failed so far. The channel is
// closed when either changes.
func (d *Disk) Failures() (failing bool, count int, changed <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	return d.lastWriteErr != nil, d.failureCount, d.changed
}

func (d *Disk) recordSnapshotBegun() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastWriteAt = time.Now()
	d.snapshotBegunAt.set(d.lastWriteAt)
}

// Report returns why the last write to the log failed, or "" if it succeeded, and for how long nothing
// has been written. idle is negative if there is no disk.
func (d *Disk) Report() (problem string, idle time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lastWriteErr != nil {
		problem = "its log cannot be written: " + d.lastWriteErr.Error()
	}
	if d.lastWriteAt.IsZero() {
		return problem, -1
	}
	return problem, time.Since(d.lastWriteAt)
}

// SinceSnapshot returns how long ago this process last began to write a snapshot. It is very long if it
// never did.
func (d *Disk) SinceSnapshot() time.Duration { return time.Since(d.snapshotBegunAt.get()) }

// SnapshotMoved records progress on a snapshot: part of one has just been written or read.
func (d *Disk) SnapshotMoved() { d.snapshotProgressAt.set(time.Now()) }

// SnapshotWritten returns when the newest snapshot was completed, or the zero time if there is none.
func (d *Disk) SnapshotWritten() time.Time { return d.snapshotDoneAt.get() }

// SinceSnapshotBytes returns how long ago part of a snapshot was last written or read. It is very long
// if none was yet.
func (d *Disk) SinceSnapshotBytes() time.Duration { return time.Since(d.snapshotProgressAt.get()) }

// instrumentedSnapshots is a snapshot store that records the progress of snapshots in a Disk.
type instrumentedSnapshots struct {
	raft.SnapshotStore
	disk *Disk
}

func (s instrumentedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, transport)
	if err == nil {
		s.disk.recordSnapshotBegun()
		sink = instrumentedSink{SnapshotSink: sink, disk: s.disk}
	}
	return sink, err
}

// instrumentedSink is a snapshot sink that records each write, and the completion, in a Disk.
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
		s.disk.snapshotDoneAt.set(time.Now())
	}
	return err
}

// snapshotTimeFromID returns when a snapshot was begun, from the id that the library gives it: term, index
// and the time in milliseconds. It returns the zero time if the id cannot be parsed.
func snapshotTimeFromID(id string) time.Time {
	ms, err := strconv.ParseInt(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

package raftlog

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// MemorySnapshots is the snapshot store of a replica without a disk. It discards the snapshots that
// only compact the log, since nobody reads them. During a restore it keeps what is written, since the
// library reads a restored snapshot back, and ends the process if it cannot.
type MemorySnapshots struct {
	mu        sync.Mutex
	restoring bool
	kept      map[string]*memorySnapshot // by id, while restoring
}

// memorySnapshot is a snapshot in memory. Its content is complete when the library
// opens it.
type memorySnapshot struct {
	meta        raft.SnapshotMeta
	keepContent bool
	content     bytes.Buffer
}

// KeepRestored sets whether the snapshots written from now on are kept, and discards those kept so far.
func (s *MemorySnapshots) KeepRestored(keep bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restoring, s.kept = keep, map[string]*memorySnapshot{}
}

// Create implements raft.SnapshotStore.
func (s *MemorySnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshot := &memorySnapshot{keepContent: s.restoring, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}
	if s.restoring {
		s.kept[snapshot.meta.ID] = snapshot
	}
	return snapshot, nil
}

// List implements raft.SnapshotStore. It is always empty, since no snapshot survives a restart.
func (s *MemorySnapshots) List() ([]*raft.SnapshotMeta, error) { return nil, nil }

// Open implements raft.SnapshotStore.
func (s *MemorySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshot, ok := s.kept[id]
	if !ok {
		return nil, nil, fmt.Errorf("snapshot %s is not kept in memory", id)
	}
	meta := snapshot.meta
	meta.Size = int64(snapshot.content.Len())
	return &meta, io.NopCloser(bytes.NewReader(snapshot.content.Bytes())), nil
}

// ID implements raft.SnapshotSink.
func (s *memorySnapshot) ID() string { return s.meta.ID }

// Write implements raft.SnapshotSink.
func (s *memorySnapshot) Write(p []byte) (int, error) {
	if s.keepContent {
		return s.content.Write(p)
	}
	return len(p), nil
}

// Close implements raft.SnapshotSink.
func (s *memorySnapshot) Close() error { return nil }

// Cancel implements raft.SnapshotSink.
func (s *memorySnapshot) Cancel() error { return nil }

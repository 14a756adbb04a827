package cluster

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/progress"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// replayBatchBytes is how many bytes of entries are applied at once at the start.
const replayBatchBytes = 256 << 10

// stateMachine hands committed entries to the store. Raft calls it from one
// goroutine at a time.
type stateMachine struct {
	store *fsm.Store
	// fail stops the replica. It must not block.
	fail func(error)
	// onLeaderStarted is called when a new leader's first command, LeaderStarted, was applied. It must not block.
	onLeaderStarted func()
	// onSnapshotProgress, if not nil, is called for each read from a snapshot that is being restored.
	// It must not block.
	onSnapshotProgress func()
	// onApplied, if not nil, is called with the last entry of each batch that was applied. It must not block.
	onApplied func(index, term uint64)
	// onChanged, if not nil, is called after each applied batch and each restored snapshot.
	onChanged func()
	// onRestored, if not nil, is called when a snapshot was restored. An error stops the replica.
	onRestored func() error
	// restorePending, if not nil, reports whether an operator's restore may still be dropped.
	restorePending func() bool

	// onOwnSnapshot, if not nil, is called with the id of each snapshot that is taken of this state.
	onOwnSnapshot func(id string)

	// applying is the batch that the store applies at present.
	applying progress.Step

	mu         sync.Mutex // held while the state changes, since replayCommitted runs beside Raft
	leaderTerm uint64
	// stateIndex is the last entry that was applied since the last snapshot was restored, and raftIndex
	// the last that Raft has handed over. Raft is behind after replayCommitted.
	stateIndex uint64
	raftIndex  atomic.Uint64
	// stopErr is set once an entry could not be applied. Nothing is applied and
	// no snapshot is taken after it: the state would diverge from the log.
	stopErr error
}

var _ raft.BatchingFSM = (*stateMachine)(nil)

// Apply is required by the library, which only calls ApplyBatch.
func (m *stateMachine) Apply(log *raft.Log) any { return m.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch returns a []fsm.Result for each entry, nil for one that was not
// applied.
func (m *stateMachine) ApplyBatch(logs []*raft.Log) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.raftIndex.Store(logs[len(logs)-1].Index)
	return m.apply(logs)
}

// replayCommitted applies the entries that are known to be committed. Raft does so only once it has a
// leader, so a replica that restarts without a quorum would show no more than its last snapshot.
func (m *stateMachine) replayCommitted(logs raft.LogStore, after, upTo uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var batch []*raft.Log
	batchBytes := 0
	for index := max(after, m.stateIndex) + 1; index <= upTo && m.stopErr == nil; index++ {
		entry := &raft.Log{}
		if err := logs.GetLog(index, entry); err != nil {
			return raftlog.Damaged(fmt.Errorf("%w: log entry %d cannot be read: %w", ErrStoreFailed, index, err))
		}
		batch, batchBytes = append(batch, entry), batchBytes+len(entry.Data)+raftlog.EntryOverheadBytes
		if index == upTo || batchBytes >= replayBatchBytes {
			m.apply(batch)
			batch, batchBytes = nil, 0
		}
	}
	return m.stopErr
}

// apply applies the entries that the state lacks. The caller holds mu.
func (m *stateMachine) apply(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	if m.stopErr != nil {
		return responses
	}
	batch := make([]fsm.Batch, 0, len(logs))
	positions := make([]int, 0, len(logs))
	var undecodable error
	for i, log := range logs {
		if log.Type != raft.LogCommand || log.Index <= m.stateIndex {
			continue
		}
		entry := &slimcppb.Entry{}
		if err := proto.Unmarshal(log.Data, entry); err != nil {
			undecodable = raftlog.Damaged(fmt.Errorf("%w: log entry %d cannot be read: %w", ErrStoreFailed, log.Index, err))
			break
		}
		batch = append(batch, fsm.Batch{Index: log.Index, Term: log.Term, Entry: entry})
		positions = append(positions, i)
	}
	if len(batch) > 0 {
		m.applying.Begin()
		for i, results := range m.store.ApplyBatch(batch) {
			responses[positions[i]] = results
		}
		m.applying.End()
	}
	if err := m.store.Fatal(); err != nil {
		m.stop(fmt.Errorf("%w: %w", ErrUnknownSchema, err))
	} else if undecodable != nil {
		m.stop(undecodable)
	}
	last := logs[len(logs)-1]
	if m.stateIndex = max(m.stateIndex, last.Index); m.stopErr == nil && m.onApplied != nil {
		m.onApplied(last.Index, last.Term)
	}
	m.runChangeCallbacks()
	return responses
}

func (m *stateMachine) stop(err error) {
	m.stopErr = err
	m.fail(err)
}

func (m *stateMachine) runChangeCallbacks() {
	if m.onChanged != nil {
		m.onChanged()
	}
	if term := m.store.View().LeaderTerm(); term != m.leaderTerm {
		m.leaderTerm = term
		m.onLeaderStarted()
	}
}

// Snapshot captures the state in O(1). The snapshot is written concurrently with Apply.
func (m *stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopErr != nil {
		return nil, m.stopErr
	}
	if m.raftIndex.Load() < m.stateIndex { // Raft would give the snapshot its own, lower index.
		return nil, raft.ErrNothingNewToSnapshot
	}
	if m.restorePending != nil && m.restorePending() { // A snapshot would delete what undoes the restore.
		return nil, errors.New("a restore is under way")
	}
	return stateSnapshot{write: m.store.Capture().Write, onBegin: m.onOwnSnapshot}, nil
}

// Restore replaces the state by a snapshot, which the store verifies first.
func (m *stateMachine) Restore(snapshot io.ReadCloser) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var from io.Reader = snapshot
	if m.onSnapshotProgress != nil {
		from = watchedReader{snapshot, func() error { m.onSnapshotProgress(); return nil }}
	}
	if err := m.store.Restore(from); err != nil {
		if errors.Is(err, fsm.ErrSchema) {
			// Stop the replica, since the library would otherwise fall back to an older snapshot.
			m.stop(fmt.Errorf("%w: %w", ErrUnknownSchema, err))
		} else {
			datadir.RejectSnapshot(snapshot, err)
		}
		return err
	}
	m.stateIndex = 0
	m.raftIndex.Store(0)
	if m.onRestored != nil {
		if err := m.onRestored(); err != nil {
			m.stop(err)
			return err
		}
	}
	m.runChangeCallbacks()
	return nil
}

// stateSnapshot implements raft.FSMSnapshot with a function that writes a captured state.
type stateSnapshot struct {
	write   func(io.Writer) error
	onBegin func(id string) // may be nil
}

func (s stateSnapshot) Persist(sink raft.SnapshotSink) error {
	if s.onBegin != nil {
		s.onBegin(sink.ID())
	}
	if err := s.write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (stateSnapshot) Release() {}

// watchedReader calls beforeRead before each read, and fails the read if that returns an error.
type watchedReader struct {
	io.Reader
	beforeRead func() error
}

func (r watchedReader) Read(p []byte) (int, error) {
	if err := r.beforeRead(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

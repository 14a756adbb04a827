package cluster

import (
	"context"
	"fmt"
	"sync"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// View returns the state that this replica has applied so far. It never blocks, and may lack commands
// that the leader has already completed.
func (r *Replica) View() *fsm.View { return r.store.View() }

// Read returns a linearizable view: it contains every command that completed before the read began
// (protocol X2). A follower gets the index to wait for from the leader. While no leader is ready, Read
// waits, at most 10 s if the context has no deadline, and then returns ErrNoLeader. A read may always
// be repeated.
func (r *Replica) Read(ctx context.Context) (*fsm.View, error) { return r.reader.read(ctx) }

// linearizableReader serves reads that include every command that completed before the read began, by
// Raft's read index (protocol X2).
type linearizableReader struct {
	raft        consensus
	store       *fsm.Store
	dir         *datadir.Dir
	leader      *leader
	leaderWatch *leaderWatch
	readiness   *readiness
	life        *lifetime
	peers       readPeers

	leadershipCheck batchedCall // confirms this replica's leadership
}

// readPeers is what a linearizable read needs from the other replicas. It is implemented by the types
// grpcReadPeers and loneReplica.
type readPeers interface {
	// confirmLeadership returns nil if this replica certainly led in the term at some time after the call began.
	confirmLeadership(term uint64) error
	// leaderIndex requests a read index from the leader.
	leaderIndex(ctx context.Context) (uint64, error)
	// waitForRetry waits until a failed read is worth retrying. It returns false if a retry cannot succeed.
	waitForRetry(ctx context.Context, changed <-chan struct{}) bool
}

func (s *linearizableReader) read(ctx context.Context) (*fsm.View, error) {
	ctx, cancel := withDefaultDeadline(ctx)
	defer cancel()
	defer context.AfterFunc(s.life.ctx, cancel)()
	for {
		if s.life.ctx.Err() != nil {
			return nil, s.life.stopCause()
		}
		if reason := s.dir.CorruptionReason(); reason != "" {
			return nil, fmt.Errorf("%w here: this replica is out of service: %s", ErrNoLeader, reason)
		}
		if err := s.readiness.wait(ctx); err != nil {
			if ctx.Err() != nil && s.raft.hasNoCluster() {
				err = errNotMember
			} else if ctx.Err() != nil {
				err = fmt.Errorf("%w: %w", ErrNoLeader, err)
			}
			return nil, err
		}
		changed := s.leaderWatch.changedCh()
		index, err := s.localOrRemoteReadIndex(ctx)
		if err == nil {
			err = s.store.WaitApplied(ctx, index)
		}
		if err == nil {
			return s.store.View(), nil
		}
		if s.life.ctx.Err() == nil && !s.peers.waitForRetry(ctx, changed) {
			return nil, err
		}
	}
}

// errNotMember is returned, as an ErrNoLeader, by a replica that has not joined a cluster yet.
var errNotMember = fmt.Errorf("%w: this replica is not a member of a cluster, it waits for init or join", ErrNoLeader)

func (s *linearizableReader) localOrRemoteReadIndex(ctx context.Context) (uint64, error) {
	if leading, _ := s.leader.leadingTerm(); leading {
		index, _, err := s.readIndex(ctx)
		return index, err
	}
	return s.peers.leaderIndex(ctx)
}

// readIndex returns, on the leader, an index that covers every command that completed before the call.
func (s *linearizableReader) readIndex(ctx context.Context) (index, term uint64, err error) {
	term, err = s.leader.activeTerm()
	if err != nil {
		return 0, 0, err
	}
	// Use the state's own index, since Raft's applied index also counts entries that are only queued
	// for the state machine.
	index = s.store.View().Index()
	confirmed, err := s.leadershipCheck.do(ctx)
	if err != nil {
		return 0, 0, err
	}
	if leading, now := s.leader.leadingTerm(); !leading || now != term || confirmed != term {
		return 0, 0, ErrNoLeader
	}
	return index, term, nil
}

// verifyLeader returns the term in which this replica certainly led at some time after the call began.
func (s *linearizableReader) verifyLeader() (term uint64, err error) {
	term, err = s.leader.activeTerm()
	if err != nil {
		return 0, err
	}
	return term, s.peers.confirmLeadership(term)
}

// batchedCall lets concurrent reads share one call, which confirms the leadership or fetches the
// leader's read index. Reads that arrive while a call runs share the next call, so the call always
// starts after each of its reads has begun.
type batchedCall struct {
	calls *callTracker
	call  func() (answer uint64, err error) // returns a read index, or the confirmed term

	mu         sync.Mutex
	nextResult *callResult
	running    bool
}

type callResult struct {
	done   chan struct{}
	answer uint64 // set before done is closed
	err    error
}

// do returns the result of a call that starts after do was called.
func (v *batchedCall) do(ctx context.Context) (uint64, error) {
	v.mu.Lock()
	if v.nextResult == nil {
		v.nextResult = &callResult{done: make(chan struct{})}
	}
	mine := v.nextResult
	if !v.running {
		v.running = v.calls.run(v.loop)
	}
	running := v.running
	v.mu.Unlock()
	if !running {
		return 0, ErrShutdown
	}
	select {
	case <-mine.done:
		return mine.answer, mine.err
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: leadership was not confirmed in time: %w", ErrNoLeader, ctx.Err())
	}
}

// loop makes one call after another until no read is waiting.
func (v *batchedCall) loop() {
	for {
		v.mu.Lock()
		mine := v.nextResult
		v.nextResult, v.running = nil, mine != nil
		v.mu.Unlock()
		if mine == nil {
			return
		}
		mine.answer, mine.err = v.call()
		close(mine.done)
	}
}

package cluster

import (
	"context"
	"fmt"
	"sync"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// View returns what this replica has applied so far. It never blocks, and it may
// be behind what the leader has answered.
func (r *Replica) View() *fsm.View { return r.store.View() }

// Read returns a view that holds every command whose outcome was known to
// somebody before the read began (protocol X2). A replica that does not lead asks
// the leader for the index to wait for. While no leader is ready it waits, at
// most 10 s if the context has no deadline, and returns ErrNoLeader. A read may
// always be repeated.
func (r *Replica) Read(ctx context.Context) (*fsm.View, error) { return r.reads.read(ctx) }

// reads makes reads linearizable (protocol X2).
type reads struct {
	raft      consensus
	store     *fsm.Store
	dir       *datadir.Dir
	leader    *leader
	leaders   *leaderWatch
	readiness *readiness
	life      *lifetime
	peers     readPeers

	verification verification // of this replica's leadership
}

// readPeers is what a read needs of the other replicas: majority, or alone.
type readPeers interface {
	// confirm returns nil if this replica surely led the term after the call began.
	confirm(term uint64) error
	// leaderIndex asks the leader for an index to wait for.
	leaderIndex(ctx context.Context) (uint64, error)
	// mayRetry waits until a read that failed may succeed; false if it will not.
	mayRetry(ctx context.Context, changed <-chan struct{}) bool
}

func (s *reads) read(ctx context.Context) (*fsm.View, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	defer context.AfterFunc(s.life.ctx, cancel)()
	for {
		if s.life.ctx.Err() != nil {
			return nil, s.life.stopCause()
		}
		if reason := s.dir.Corruption(); reason != "" {
			return nil, fmt.Errorf("%w here: this replica is out of service: %s", ErrNoLeader, reason)
		}
		if err := s.readiness.wait(ctx); err != nil {
			if ctx.Err() != nil && s.raft.isOutside() {
				err = errOutside
			} else if ctx.Err() != nil {
				err = fmt.Errorf("%w: %w", ErrNoLeader, err)
			}
			return nil, err
		}
		changed := s.leaders.watch()
		index, err := s.indexToWaitFor(ctx)
		if err == nil {
			err = s.store.WaitApplied(ctx, index)
		}
		if err == nil {
			return s.store.View(), nil
		}
		if s.life.ctx.Err() == nil && !s.peers.mayRetry(ctx, changed) {
			return nil, err
		}
	}
}

// errOutside is an ErrNoLeader that says why there is none.
var errOutside = fmt.Errorf("%w: this replica is not a member of a cluster, it waits for init or join", ErrNoLeader)

func (s *reads) indexToWaitFor(ctx context.Context) (uint64, error) {
	if leading, _ := s.leader.current(); leading {
		index, _, err := s.readIndex(ctx)
		return index, err
	}
	return s.peers.leaderIndex(ctx)
}

// readIndex returns, on a leader, the index of a state that holds all that was
// answered before the call.
func (s *reads) readIndex(ctx context.Context) (index, term uint64, err error) {
	term, err = s.leader.working()
	if err != nil {
		return 0, 0, err
	}
	// The index of the state itself: raft's applied index counts entries that
	// are only queued for it.
	index = s.store.View().Index()
	confirmed, err := s.verification.join(ctx)
	if err != nil {
		return 0, 0, err
	}
	if leading, now := s.leader.current(); !leading || now != term || confirmed != term {
		return 0, 0, ErrNoLeader
	}
	return index, term, nil
}

// verifyLeader returns the term in which this replica surely led after the call
// began.
func (s *reads) verifyLeader() (term uint64, err error) {
	term, err = s.leader.working()
	if err != nil {
		return 0, err
	}
	return term, s.peers.confirm(term)
}

// verification lets reads that come while leadership is being verified share
// the next verification: it starts after all of them have begun, and however
// many reads wait, there is one call to the library, or to the leader, which
// answers with the index to wait for.
type verification struct {
	calls  *calls
	verify func() (answer uint64, err error) // an index, or a term

	mu      sync.Mutex
	next    *verified
	running bool
}

type verified struct {
	done   chan struct{}
	answer uint64 // set before done is closed
	err    error
}

// join waits for a verification that starts after this call.
func (v *verification) join(ctx context.Context) (uint64, error) {
	v.mu.Lock()
	if v.next == nil {
		v.next = &verified{done: make(chan struct{})}
	}
	mine := v.next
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

// loop verifies until nobody waits.
func (v *verification) loop() {
	for {
		v.mu.Lock()
		mine := v.next
		v.next, v.running = nil, mine != nil
		v.mu.Unlock()
		if mine == nil {
			return
		}
		mine.answer, mine.err = v.verify()
		close(mine.done)
	}
}

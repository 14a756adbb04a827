package raftnet

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// errStaleTimeoutNow means that a TimeoutNow, the request to stand for election at once, was dropped
// because its reason passed while it waited: for example, the term or the leader changed, or its sender
// stopped waiting.
var errStaleTimeoutNow = errors.New("the request to stand for election is stale")

// inbox hands received Raft requests to the Raft library's main loop, one at a time.
type inbox struct {
	requests   chan raft.RPC
	sendPermit chan struct{} // a semaphore: only its holder sends on requests
	closed     <-chan struct{}
	// takenAt is when the main loop last received a request, as the time since createdAt.
	takenAt   *atomic.Int64
	createdAt time.Time
}

func newInbox(closed <-chan struct{}) inbox {
	return inbox{requests: make(chan raft.RPC), sendPermit: make(chan struct{}, 1), closed: closed, takenAt: &atomic.Int64{}, createdAt: time.Now()}
}

// put sends a request to the library's main loop, and returns when the loop has received it.
func (in inbox) put(ctx context.Context, request raft.RPC) error {
	if err := send(ctx, in.closed, in.sendPermit, struct{}{}); err != nil {
		return err
	}
	defer func() { <-in.sendPermit }()
	return in.handOver(ctx, request)
}

// call sends a command to the main loop, and returns its answer. ok is false if the inbox is closed first.
func (in inbox) call(command any) (answer raft.RPCResponse, ok bool) {
	answers := make(chan raft.RPCResponse, 1)
	if in.put(context.Background(), raft.RPC{Command: command, RespChan: answers}) != nil {
		return answer, false
	}
	select {
	case answer = <-answers:
		return answer, true
	case <-in.closed:
		return answer, false
	}
}

// tryPut is like put, but only if the main loop is waiting and no other request is.
func (in inbox) tryPut(request raft.RPC) bool {
	select {
	case in.sendPermit <- struct{}{}:
		defer func() { <-in.sendPermit }()
	default:
		return false
	}
	select {
	case in.requests <- request:
		in.recordTaken()
		return true
	default:
		return false
	}
}

// handOver sends a request to the main loop. The caller holds the permit.
func (in inbox) handOver(ctx context.Context, request raft.RPC) error {
	err := send(ctx, in.closed, in.requests, request)
	if err == nil {
		in.recordTaken()
	}
	return err
}

func (in inbox) recordTaken() { in.takenAt.Store(int64(time.Since(in.createdAt))) }

// sinceLastTaken returns how long ago the main loop last received a request.
func (in inbox) sinceLastTaken() time.Duration {
	return time.Since(in.createdAt) - time.Duration(in.takenAt.Load())
}

// putIf is like put, for a request that may have become stale. It calls stillValid when the main loop
// has finished all earlier requests, and lets no later request overtake. A TimeoutNow needs this,
// because the library obeys one in any term. If one waited while the main loop wrote a vote for another
// candidate, it would afterwards depose that newly elected leader.
func (in inbox) putIf(ctx context.Context, request raft.RPC, stillValid func() bool) error {
	if err := send(ctx, in.closed, in.sendPermit, struct{}{}); err != nil {
		return err
	}
	defer func() { <-in.sendPermit }()
	// Send a no-op first, to wait for the main loop: the library ignores an AppendEntries of term 0,
	// and receives it only after it has finished the earlier requests.
	ignored := &raft.AppendEntriesRequest{ProtocolVersion: raft.ProtocolVersionMax}
	if err := in.handOver(ctx, fireAndForgetRPC(ignored)); err != nil {
		return err
	}
	if !stillValid() {
		return errStaleTimeoutNow
	}
	return in.handOver(ctx, request)
}

// fireAndForgetRPC wraps a command in a request whose response nobody waits for.
func fireAndForgetRPC(command any) raft.RPC {
	return raft.RPC{Command: command, RespChan: make(chan raft.RPCResponse, 1)}
}

func send[T any](ctx context.Context, closed <-chan struct{}, to chan<- T, value T) error {
	select {
	case to <- value:
		return nil
	case <-closed:
		return errs.ErrShutdown
	case <-ctx.Done():
		return ctx.Err()
	}
}

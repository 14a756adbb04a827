package raftnet

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// errStale: the reason to stand for election has passed while the request waited.
var errStale = errors.New("the request to stand for election is stale")

// inbox hands requests to the library's main loop, one at a time.
type inbox struct {
	requests chan raft.RPC
	turn     chan struct{} // Whoever has put the token in may send.
	closed   <-chan struct{}
}

func newInbox(closed <-chan struct{}) inbox {
	return inbox{requests: make(chan raft.RPC), turn: make(chan struct{}, 1), closed: closed}
}

// put returns when the main loop has taken the request.
func (in inbox) put(ctx context.Context, request raft.RPC) error {
	if err := send(ctx, in.closed, in.turn, struct{}{}); err != nil {
		return err
	}
	defer func() { <-in.turn }()
	return send(ctx, in.closed, in.requests, request)
}

// putIf is put for a request that may have become stale. It calls current when the main loop has
// finished all earlier requests, and lets no later one overtake.
//
// A TimeoutNow needs this, because the library obeys one in any term. Suppose that it waits while
// the main loop writes a vote for another candidate: it would then depose that new leader.
func (in inbox) putIf(ctx context.Context, request raft.RPC, current func() bool) error {
	if err := send(ctx, in.closed, in.turn, struct{}{}); err != nil {
		return err
	}
	defer func() { <-in.turn }()
	// The library ignores entries of term 0, and takes them only after it has finished what came before.
	ignored := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if err := send(ctx, in.closed, in.requests, unanswered(ignored)); err != nil {
		return err
	}
	if !current() {
		return errStale
	}
	return send(ctx, in.closed, in.requests, request)
}

// unanswered returns a request whose answer nobody waits for.
func unanswered(command any) raft.RPC {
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

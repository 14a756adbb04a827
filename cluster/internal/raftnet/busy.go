package raftnet

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/callers"
)

// This file keeps a leader and a follower together while the follower's main loop waits for its disk.
// Heartbeats pass through that loop, so one write that takes longer than the leader's lease would end
// the leadership, and one that takes longer than Timeout would never be acknowledged.
//
// So the transport answers a heartbeat itself if the loop does not take it soon, and says that the
// follower is busy. The leader then keeps its lease, and goes on waiting for its other call.
//
// That answer is safe, since it changes nothing here, and nothing but the lease rests on it:
//
//   - It is given only to the leader that this replica follows, in this replica's term, and only after
//     the Gate has checked the heartbeat. So a fenced replica gives none, and a heartbeat still fences.
//   - It has no entries, so it commits nothing. It has the log's true end, so a leader still notices
//     lost entries.
//   - Reads rest on neither the lease nor heartbeats. The leader asks the voters for their terms.
//   - The library's own fast path sets the term, the state and the leader beside the main loop, which
//     is what can put two leaders into one term.
//
// The worst that a wrong answer can do is to let a deposed leader find out later.

const (
	// busyAfter is how long a heartbeat waits for the main loop. It is well below any useful lease, and
	// above the write of a healthy disk.
	busyAfter = 50 * time.Millisecond
	// maxBusy is how long the main loop may work on one request before heartbeats get errLongBusy.
	// A follower whose disk hangs then stops counting for the leader's lease.
	maxBusy = 10 * time.Second
	// maxPatience is how long a call waits for a busy follower. Installing a snapshot takes about ten
	// syncs, and a leader that gave up would send it again and again.
	maxPatience = 10 * maxBusy
)

// errLongBusy refuses a heartbeat, so that it extends no lease, but tells the leader to go on waiting for
// its other call. The leader recognises it by its text.
var errLongBusy = errors.New("the replica has been waiting for its disk for a long time")

// deliverHeartbeat passes a heartbeat to the main loop, or answers it if the loop is busy. It returns
// false if the transport is closed.
func (t *memberTransport) deliverHeartbeat(caller string, request raft.RPC, term uint64) bool {
	if t.inbox.tryPut(request) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), busyAfter)
	defer cancel()
	if err := t.inbox.put(ctx, request); !errors.Is(err, context.DeadlineExceeded) {
		return err == nil
	}
	if !t.gate.followsInTerm(caller, term) || t.gate.CheckTakesPart() != nil {
		return t.inbox.put(context.Background(), request) == nil
	}
	if t.inbox.sinceLastTaken() > maxBusy {
		request.Respond(nil, errLongBusy)
		return true
	}
	request.Respond(&raft.AppendEntriesResponse{
		RPCHeader: t.gate.ownHeader(), Term: term, LastLog: t.gate.raft.LastIndex(), Success: true,
		NoRetryBackoff: true, // means "busy"; the library neither sets nor reads it for a heartbeat
	}, nil)
	return true
}

// saysBusy reports whether the outcome of a heartbeat is one of the answers of deliverHeartbeat.
func saysBusy(response *raft.AppendEntriesResponse, err error) bool {
	if err != nil {
		return err.Error() == errLongBusy.Error()
	}
	return response.Success && response.NoRetryBackoff
}

// recentReplicas remembers when something was last seen of each replica.
type recentReplicas struct {
	mu     sync.Mutex
	seenAt map[string]time.Time
}

func (r *recentReplicas) record(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seenAt == nil || len(r.seenAt) >= callers.MaxIDs {
		r.seenAt = map[string]time.Time{}
	}
	r.seenAt[id] = time.Now()
}

// within reports whether a replica was recorded less than a time ago.
func (r *recentReplicas) within(id string, limit time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.seenAt[id]) < limit
}

// patientConn is a dialled connection that waits beyond its deadline for the answer of a busy follower,
// for maxPatience at most.
type patientConn struct {
	net.Conn
	isBusy func() bool
}

// Read implements net.Conn.
func (c patientConn) Read(p []byte) (int, error) {
	for extra := time.Duration(0); ; extra += Timeout {
		n, err := c.Conn.Read(p)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || extra >= maxPatience || !c.isBusy() {
			return n, err
		}
		if err := c.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
			return 0, err
		}
	}
}

package raftnet

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

// Candidacy is the part of the transport with which a follower notices that its leader's connections
// have ended, and begins an election before Raft's timeouts expire.
type Candidacy interface {
	// Connected reports whether a replica has a Raft connection to this one.
	Connected(id string) bool
	// Disconnected returns a channel that is signalled whenever Connected may have become false for
	// some replica.
	Disconnected() <-chan struct{}
	// Stand begins an election, and reports whether it did. It does not if the given leader of that
	// term has reconnected or been replaced.
	Stand(ctx context.Context, leader string, term uint64) bool
}

// Connected implements Candidacy. A connection whose request waits for a busy main loop does not count,
// since nobody reads from it, and so would see its end. A living leader has another for its heartbeats.
func (t *memberTransport) Connected(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	conns := t.connsByCaller[id]
	return conns != nil && (conns.openCount > 1 || conns.unansweredBytes.Load() == 0 || t.inbox.sinceLastTaken() < busyAfter)
}

// Disconnected implements Candidacy.
func (t *memberTransport) Disconnected() <-chan struct{} { return t.callerDisconnected }

// Stand implements Candidacy. It gives the library a TimeoutNow, as in a leadership transfer, so that
// the other voters do not refuse their votes because they still have a leader.
func (t *memberTransport) Stand(ctx context.Context, leader string, term uint64) bool {
	// Close the pooled connections, since one may lead to a process that has restarted. A vote request
	// on it would fail, and the library would not repeat the request before its election timeout.
	t.CloseStreams()
	request := fireAndForgetRPC(&raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax})
	return t.inbox.putIf(ctx, request, func() bool { return t.gate.followsInTerm(leader, term) && !t.Connected(leader) }) == nil
}

// deliverTimeoutNow passes a leader's TimeoutNow to the library, if this replica still follows that
// leader in the given term. It returns false if the transport is closed.
func (t *memberTransport) deliverTimeoutNow(leader string, term uint64, request raft.RPC) bool {
	// Give up after Timeout: by then the leader has stopped waiting for the response, and continues to lead.
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	t.extendElection(t.writeTime()) // No voter has answered yet, so assume disks like this one.
	err := t.inbox.putIf(ctx, request, func() bool { return t.gate.followsInTerm(leader, term) })
	if errors.Is(err, errStaleTimeoutNow) || errors.Is(err, context.DeadlineExceeded) {
		request.Respond(nil, errStaleTimeoutNow)
		return true
	}
	return err == nil
}

// followsInTerm reports whether this replica is in the given term and has the given leader.
func (g *Gate) followsInTerm(leader string, term uint64) bool {
	_, id := g.raft.LeaderWithID()
	return string(id) == leader && g.raft.CurrentTerm() == term
}

// LastEntry returns the index and the term of the last entry, whether it is in the log or in a
// snapshot. The library must be running.
func (g *Gate) LastEntry() (index, term uint64) {
	stats := g.raft.Stats()
	index, term = parseStat(stats, "last_log_index"), parseStat(stats, "last_log_term")
	if snapshot := parseStat(stats, "last_snapshot_index"); snapshot > index {
		return snapshot, parseStat(stats, "last_snapshot_term")
	}
	return index, term
}

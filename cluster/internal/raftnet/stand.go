package raftnet

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

// Candidacy is what an early election needs of the transport.
type Candidacy interface {
	// Connected reports whether a replica has a Raft connection to this one.
	Connected(id string) bool
	// Disconnected gets a token when the last Raft connection of any replica has ended.
	Disconnected() <-chan struct{}
	// Stand begins an election, unless the leader of that term has returned or been replaced.
	Stand(ctx context.Context, leader string, term uint64) bool
}

// Connected implements Candidacy.
func (t *memberTransport) Connected(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.callers[id] != nil
}

// Disconnected implements Candidacy.
func (t *memberTransport) Disconnected() <-chan struct{} { return t.disconnected }

// Stand implements Candidacy. It tells the library what a leader tells its successor, so the
// other voters do not refuse their votes for the sake of the old leader.
func (t *memberTransport) Stand(ctx context.Context, leader string, term uint64) bool {
	// A pooled connection may lead to a process that has restarted since. The library would
	// lose that vote, and not ask again before its timeout.
	t.CloseStreams()
	request := unanswered(&raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}})
	return t.inbox.putIf(ctx, request, func() bool { return t.gate.follows(leader, term) && !t.Connected(leader) }) == nil
}

// passHandOver passes on a leader's TimeoutNow, which arrived in a term. It returns false if the
// transport is closed.
func (t *memberTransport) passHandOver(leader string, term uint64, request raft.RPC) bool {
	// The leader waits no longer for the answer, and then goes on leading.
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	err := t.inbox.putIf(ctx, request, func() bool { return t.gate.follows(leader, term) })
	if errors.Is(err, errStale) || errors.Is(err, context.DeadlineExceeded) {
		request.Respond(nil, errStale)
		return true
	}
	return err == nil
}

// follows reports whether this replica is in a term, and takes a replica for its leader.
func (g *Gate) follows(leader string, term uint64) bool {
	_, id := g.raft.LeaderWithID()
	return string(id) == leader && g.raft.CurrentTerm() == term
}

// LastEntry returns the index and the term of the last entry, be it in the log or in a snapshot.
// The library must run.
func (g *Gate) LastEntry() (index, term uint64) {
	stats := g.raft.Stats()
	index, term = number(stats, "last_log_index"), number(stats, "last_log_term")
	if snapshot := number(stats, "last_snapshot_index"); snapshot > index {
		return snapshot, number(stats, "last_snapshot_term")
	}
	return index, term
}

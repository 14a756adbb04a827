package raftnet

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
)

// checkNotFenced returns an error if this replica is fenced, and so must not send Raft requests.
func (g *Gate) checkNotFenced() error {
	if g.Dir.FenceReason() != "" {
		return errFenced
	}
	return nil
}

// fenceOnConflict fences this replica if a leader's entries conflict with entries that are committed
// here. A legitimate leader has all entries that were committed in earlier terms. But a leader may lack
// some if it was elected by a replica that lost part of its log, because its disk was restored from an
// older image.
func (g *Gate) fenceOnConflict(caller string, command any) error {
	// Read the last committed entry before this replica's term, so that the entry was committed in that
	// term or an earlier one. A request from a term below this replica's is not checked, since its
	// leader need not have the entry.
	known := g.Dir.LastCommitted()
	own := g.raft.CurrentTerm()
	var term uint64
	var claimed datadir.Position
	switch request := command.(type) {
	case *raft.AppendEntriesRequest:
		term, claimed = request.Term, lastLeaderPosition(request, known.Index)
	case *raft.InstallSnapshotRequest:
		term, claimed = request.Term, datadir.Position{Index: request.LastLogIndex, Term: request.LastLogTerm}
	}
	if term < own || claimed.Index == 0 || claimed.Index > known.Index {
		return nil
	}
	if here, ok := g.committedTermAt(known, claimed.Index); !ok || here == claimed.Term {
		return nil
	}
	reason := fmt.Sprintf("%s leads in term %d and has another entry at index %d, of term %d; the entries here are committed up to index %d: "+
		"changes that were acknowledged are lost on the other replicas, and are in this one's log",
		caller, term, claimed.Index, claimed.Term, known.Index)
	g.Dir.Fence(reason)
	return fmt.Errorf("%w: index %d", datadir.ErrDropsCommitted, claimed.Index)
}

// lastLeaderPosition returns the index and term of the last entry in a request whose index is at most
// until. If there is none, it returns those of the entry that precedes the request's entries. Two logs
// with the same term at one index are identical up to it, so one position is enough to compare.
func lastLeaderPosition(request *raft.AppendEntriesRequest, until uint64) datadir.Position {
	for i := len(request.Entries) - 1; i >= 0; i-- {
		if entry := request.Entries[i]; entry.Index <= until {
			return datadir.Position{Index: entry.Index, Term: entry.Term}
		}
	}
	return datadir.Position{Index: request.PrevLogEntry, Term: request.PrevLogTerm}
}

// committedTermAt returns the term of a committed entry of this replica; false if it is not in
// the log any more.
func (g *Gate) committedTermAt(known datadir.Position, index uint64) (term uint64, ok bool) {
	if index == known.Index && known.Term != 0 {
		return known.Term, true
	}
	var entry raft.Log
	if err := g.Dir.Log.Logs.GetLog(index, &entry); err == nil {
		return entry.Term, true
	}
	if stats := g.raft.Stats(); parseStat(stats, "last_snapshot_index") == index {
		return parseStat(stats, "last_snapshot_term"), true
	}
	return 0, false
}

package raftnet

import (
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// firstCommandWait is how long a new leader's first request to a slow voter waits for the first
	// command of the term.
	firstCommandWait = 20 * time.Millisecond
	// slowVoterWrite is the duration of a voter's write from which that wait pays.
	slowVoterWrite = 5 * firstCommandWait
	// maxFirstEntriesBytes is the size from which no more entries are added to that request.
	maxFirstEntriesBytes = 1 << 20
)

// voterNote is what a voter adds to its answer to a candidate. It takes the place of the voter's
// address, which no candidate reads.
type voterNote struct {
	// committed lets the candidate compare the histories. The voter cannot do that itself, since it
	// votes only for a log that is at least as long as its own.
	committed fingerprint
	// writeTime is how long the voter's latest write took, and so its vote will.
	writeTime time.Duration
}

func (n voterNote) encode() []byte {
	return binary.BigEndian.AppendUint64(n.committed.encode(), uint64(n.writeTime))
}

// decodeVoterNote returns the note in an answer, or zero if it has none.
func decodeVoterNote(answer raft.RPCHeader) voterNote {
	if len(answer.Addr) < fingerprintBytes+8 || answer.Addr[0] != 0 {
		return voterNote{}
	}
	return voterNote{
		committed: decodeFingerprint(answer.Addr[:fingerprintBytes]),
		writeTime: max(0, time.Duration(binary.BigEndian.Uint64(answer.Addr[fingerprintBytes:]))),
	}
}

// deliverVoteRequest passes a request for a vote or a pre-vote to the library, and adds a note to the
// answer. It returns false if the transport is closed.
func (t *memberTransport) deliverVoteRequest(request raft.RPC) bool {
	termAtArrival := t.gate.raft.CurrentTerm()
	answer, ok := t.inbox.call(request.Command)
	if !ok {
		return false
	}
	committed, _ := t.gate.fingerprintAt(t.gate.Dir.LastCommitted(), maxFingerprintEntries)
	note := voterNote{committed: committed, writeTime: t.writeTime()}.encode()
	switch response := answer.Response.(type) {
	case *raft.RequestVoteResponse:
		response.Addr = note
	case *raft.RequestPreVoteResponse:
		response.Addr = note
		// The request has waited while this replica stored the same term, for its own election or for a
		// vote. The library would grant it, and so invite a split vote.
		if termAtArrival < response.Term && response.Term == t.gate.raft.CurrentTerm() {
			response.Granted = false
		}
	}
	request.Respond(answer.Response, answer.Error)
	return true
}

// RequestPreVote implements raft.WithPreVote.
func (t *memberTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	if err := t.gate.checkCanStoreTerm(); err != nil {
		return err
	}
	if err := t.callThroughGate(id, response, &response.Term, func() error { return t.NetworkTransport.RequestPreVote(id, target, request, response) }); err != nil {
		return err
	}
	note := decodeVoterNote(response.RPCHeader)
	if response.Granted = response.Granted && t.gate.voteCounts(id, note.committed); response.Granted {
		t.extendElection(note.writeTime)
	}
	return nil
}

// RequestVote implements raft.Transport. A voter may need longer than Timeout to store the term, so a
// request that times out is repeated while its election lasts. A repeated request costs no write.
func (t *memberTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	for began := time.Now(); ; {
		sentAt := time.Now()
		err := t.callThroughGate(id, response, &response.Term, func() error { return t.NetworkTransport.RequestVote(id, target, request, response) })
		if err == nil {
			note := decodeVoterNote(response.RPCHeader)
			if note.writeTime > slowVoterWrite {
				t.slowVoters.record(string(id))
			}
			response.Granted = response.Granted && t.gate.voteCounts(id, note.committed)
			return nil
		}
		timedOut := time.Since(sentAt) >= Timeout // The library's decoder does not wrap the error.
		stillStands := t.gate.raft.State() == raft.Candidate && t.gate.raft.CurrentTerm() == request.Term
		if !timedOut || !stillStands || time.Since(began) > maxBusy {
			return err
		}
	}
}

// withFirstCommand returns the entries of a leader's request. The library sends the entries that a voter
// lacks, the empty entry with which a term begins, and the leader's first command in up to three
// requests, although they are there within milliseconds. A voter with a slow disk gets them in one, so
// that a failover takes fewer writes.
func (t *memberTransport) withFirstCommand(follower string, request *raft.AppendEntriesRequest) []*raft.Log {
	entries := request.Entries
	if len(entries) == 0 || !t.slowVoters.within(follower, Timeout) {
		return entries
	}
	deadline, bytes := time.Now().Add(firstCommandWait), 0
	for len(entries) < MaxAppendEntries && bytes < maxFirstEntriesBytes {
		last, next := entries[len(entries)-1], &raft.Log{}
		if last.Term == request.Term && last.Type == raft.LogCommand {
			break
		}
		for t.gate.raft.LastIndex() <= last.Index && time.Now().Before(deadline) {
			<-time.After(firstCommandWait / 10)
		}
		// Check the term after the read: only a later leader replaces entries.
		if t.gate.raft.LastIndex() <= last.Index || t.gate.Dir.Log.Logs.GetLog(last.Index+1, next) != nil || t.gate.raft.CurrentTerm() != request.Term {
			break
		}
		entries, bytes = append(entries, next), bytes+len(next.Data)
	}
	return entries
}

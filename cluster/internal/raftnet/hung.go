package raftnet

import (
	"cmp"
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// This file replaces a leader whose disk hangs. The library sends heartbeats beside its main loop, so such
// a leader would stay in office and commit nothing (hashicorp/raft#503, hashicorp/raft#683).
//
// While its write hangs, the leader sends neither heartbeats nor entries, and tells one follower to stand
// for election at once. If that fails, the followers' timeouts begin an election. If the write ends
// before anybody is elected, the leader goes on.

// errOwnWriteHangs refuses a request of a leader whose write to one of Raft's files hangs.
var errOwnWriteHangs = errors.New("this leader's write hangs")

// yieldIfHung returns errOwnWriteHangs if this leader's write hangs, and the other voters can elect a
// leader without it.
func (t *memberTransport) yieldIfHung(term uint64) error {
	file, _ := t.gate.Dir.Calls().Hung()
	if file == "" {
		return nil
	}
	successor, ok := t.chooseSuccessor(term)
	if !ok {
		return nil
	}
	if t.yieldedTerm.Swap(term) != term {
		t.gate.Logger.Warn("this leader's write hangs: leaving the leadership to another", "file", file, "to", successor.ID)
		t.serving.Go(func() {
			request := &raft.TimeoutNowRequest{RPCHeader: t.gate.ownHeader()}
			_ = t.TimeoutNow(successor.ID, successor.Address, request, &raft.TimeoutNowResponse{}) // The timeouts remain.
		})
	}
	return errOwnWriteHangs
}

// chooseSuccessor returns the other voter with the longest log among those that answer heartbeats. ok is
// false unless they are a majority.
func (t *memberTransport) chooseSuccessor(term uint64) (successor raft.Server, ok bool) {
	voters := slices.DeleteFunc(slices.Clone(t.gate.Servers()), func(server raft.Server) bool { return server.Suffrage != raft.Voter })
	needed := len(voters)/2 + 1
	present := slices.DeleteFunc(voters, func(server raft.Server) bool {
		return string(server.ID) == t.gate.Dir.ReplicaID() || t.followers.down.isDown(server.ID)
	})
	if len(present) < needed {
		return raft.Server{}, false
	}
	return slices.MaxFunc(present, func(a, b raft.Server) int {
		return cmp.Compare(t.gate.confirmed.get(string(a.ID), term), t.gate.confirmed.get(string(b.ID), term))
	}), true
}

package raftnet

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
)

// A request of an earlier term says nothing about committed entries: its sender may have
// been the leader then, and be none now.
func TestRequestsOfEarlierTermsFenceNobody(t *testing.T) {
	const term = 5
	for name, c := range map[string]struct {
		term uint64
		want error
	}{
		"an earlier term": {term - 1, nil},
		"the same term":   {term, datadir.ErrDropsCommitted},
		"a later term":    {term + 1, datadir.ErrDropsCommitted},
	} {
		g := gateWith(t, 1)
		g.raft = inTerm(t, term)
		g.Dir.RecordApplied(3, 2)
		if err := g.fenceOnConflict("b", &raft.AppendEntriesRequest{Term: c.term, PrevLogEntry: 3, PrevLogTerm: 3}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
		if fenced := g.Dir.FenceReason() != ""; fenced != (c.want != nil) {
			t.Errorf("%s: fenced is %t", name, fenced)
		}
	}
}

// inTerm returns a replica of the library that has no members, and so stays in its term.
func inTerm(t *testing.T, term uint64) *raft.Raft {
	t.Helper()
	config, store := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.Logger = "a", hclog.NewNullLogger()
	if err := store.SetUint64([]byte("CurrentTerm"), term); err != nil {
		t.Fatal(err)
	}
	library, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), NewLoneTransport("a"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = library.Shutdown().Error() })
	return library
}

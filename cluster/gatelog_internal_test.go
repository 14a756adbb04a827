package cluster

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// A request of an earlier term says nothing about committed entries: its sender may have
// been the leader then, and be none now.
func TestRequestsOfEarlierTermsFenceNobody(t *testing.T) {
	replica, err := Open(t.Context(), Options{Name: "a", DataDir: t.TempDir()}, fsm.New(), hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = replica.Shutdown(context.Background()) }()
	if err := replica.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	g := newGate(replica)
	known, term := replica.dir.Committed(), replica.raft.CurrentTerm()
	other := &raft.AppendEntriesRequest{PrevLogEntry: known.Index, PrevLogTerm: known.Term + 1}
	for _, c := range []struct {
		name string
		term uint64
		want error
	}{
		{"an earlier term", term - 1, nil},
		{"the same term", term, datadir.ErrDropsCommitted},
		{"a later term", term + 1, datadir.ErrDropsCommitted},
	} {
		request := *other
		request.Term = c.term
		if err := g.keepsCommitted("b", &request); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
		if fenced := replica.Fenced() != ""; fenced != (c.want != nil) {
			t.Errorf("%s: fenced is %t", c.name, fenced)
		}
	}
}

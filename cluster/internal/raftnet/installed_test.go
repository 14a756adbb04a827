package raftnet

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
)

// The log lacks the snapshot's entry, and a later entry is committed.
func TestALeadersEntryIsComparedWithTheInstalledSnapshot(t *testing.T) {
	dir, err := datadir.Open(datadir.Options{Path: t.TempDir(), Logger: hclog.NewNullLogger(), RaftLogger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.Close() })
	_, transport := raft.NewInmemTransport("a")
	sink, err := dir.Snapshots.Create(raft.SnapshotVersionMax, 5, 2, raft.Configuration{Servers: []raft.Server{{ID: "a"}}}, 1, transport)
	if err == nil {
		err = errors.Join(sink.Close(), dir.RecordInstalled(dir.Log.Logs))
	}
	if err != nil {
		t.Fatal(err)
	}
	gate := NewGate(GateOptions{Dir: dir})
	for term, want := range map[uint64]bool{1: true, 2: false, 3: true} {
		if got := gate.conflictsWithCommitted(datadir.Position{Index: 9, Term: 3}, datadir.Position{Index: 5, Term: term}); got != want {
			t.Errorf("an entry of term %d conflicts: %t", term, got)
		}
	}
}

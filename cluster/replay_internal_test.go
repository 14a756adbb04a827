package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
)

// A membership key in a later entry may never be committed.
func TestAReplayEndsAtItsIndex(t *testing.T) {
	dir, err := datadir.Open(datadir.Options{Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	err = dir.Log.Logs.StoreLogs([]*raft.Log{{Index: 1, Type: raft.LogNoop}, {Index: 2, Type: raft.LogNoop}})
	found, replayErr := replayDataDir(dir, 1)
	if err := errors.Join(err, replayErr); err != nil || found.lastIndex != 1 {
		t.Errorf("it ends at index %d: %v", found.lastIndex, err)
	}
}

func TestNoSnapshotIsTakenWhileARestoreMayBeDropped(t *testing.T) {
	for _, pending := range []bool{false, true} {
		machine := &stateMachine{store: fsm.New(), restorePending: func() bool { return pending }}
		if _, err := machine.Snapshot(); (err != nil) != pending {
			t.Errorf("pending: %t; the snapshot ends with %v", pending, err)
		}
	}
}

package raftnet

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestOutdatedReplicasCountOnlyUntilThisOneIsCurrent(t *testing.T) {
	config, store := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.Logger = "a", hclog.NewNullLogger()
	library, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), NewLoneTransport("a"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = library.Shutdown().Error() })
	voters := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	if err := library.BootstrapCluster(voters).Error(); err != nil {
		t.Fatal(err)
	}

	const confirmed = 3
	g := gateWith(t, confirmed)
	g.raft = library
	g.outdatedReplicas.add("b")
	g.Dir.StartIndex = g.Store.View().Index()
	if got := g.RequiredLastIndex("b"); got != 0 {
		t.Errorf("by the state on its own disk, the log of b must reach index %d", got)
	}
	g.Dir.StartIndex--
	if got := g.RequiredLastIndex("b"); got != confirmed {
		t.Errorf("after a new entry, the log of b must reach index %d, want %d", got, confirmed)
	}
}

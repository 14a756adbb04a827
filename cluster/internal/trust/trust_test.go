package trust

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// starting returns the Trust of a replica of cluster c whose Raft does not run yet.
func starting(t *testing.T) *Trust {
	t.Helper()
	dir, err := datadir.Open(datadir.Options{Name: "a"})
	if err == nil {
		err = dir.AdoptClusterID("c")
	}
	if err != nil {
		t.Fatal(err)
	}
	return &Trust{
		BootID: "boot", Advertise: "a:1", Join: []string{"a:1", "join:1"},
		Dir: dir, Store: fsm.New(), Gate: raftnet.NewGate(raftnet.GateOptions{Dir: dir})}
}

func TestWhoMayConnect(t *testing.T) {
	const raft, rpc = slimcppb.ConnectionKind_CONNECTION_KIND_RAFT, slimcppb.ConnectionKind_CONNECTION_KIND_RPC
	trust := starting(t)
	for _, c := range []struct {
		name  string
		hello *slimcppb.Hello
		want  error
	}{
		{"a stranger, to ask", &slimcppb.Hello{Kind: rpc, ReplicaId: "b"}, nil},
		{"a stranger, for Raft", &slimcppb.Hello{Kind: raft, ReplicaId: "b"}, peer.ErrWrongCluster},
		{"another cluster", &slimcppb.Hello{Kind: rpc, ReplicaId: "b", ClusterId: "other"}, peer.ErrWrongCluster},
		{"a copy of this replica", &slimcppb.Hello{Kind: raft, ReplicaId: trust.Dir.ReplicaID(), ClusterId: "c", BootId: "other"}, peer.ErrDuplicate},
		{"a start", &slimcppb.Hello{Kind: raft, ReplicaId: "b", ClusterId: "c", Boots: 2, BootId: "2"}, nil},
		{"that start again", &slimcppb.Hello{Kind: raft, ReplicaId: "b", ClusterId: "c", Boots: 2, BootId: "2"}, nil},
		{"a copy of that start", &slimcppb.Hello{Kind: raft, ReplicaId: "b", ClusterId: "c", Boots: 2, BootId: "copy"}, peer.ErrDuplicate},
		{"an earlier start", &slimcppb.Hello{Kind: raft, ReplicaId: "b", ClusterId: "c", Boots: 1, BootId: "1"}, peer.ErrDuplicate},
		{"a later start", &slimcppb.Hello{Kind: raft, ReplicaId: "b", ClusterId: "c", Boots: 3, BootId: "3"}, nil},
	} {
		if err := trust.admit(t.Context(), c.hello); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// Before it knows the members, a replica takes those for members that it asked itself.
func TestWhoIsAMemberForAJoiner(t *testing.T) {
	trust := starting(t)
	trust.AddJoinContact("b")
	for hello, want := range map[*slimcppb.Hello]bool{
		{ReplicaId: "b", ClusterId: "c"}:     true,
		{ReplicaId: "b", ClusterId: "other"}: false,
		{ReplicaId: "d", ClusterId: "c"}:     false,
	} {
		if trust.IsMember(hello) != want {
			t.Errorf("%v: not %t", hello, want)
		}
	}
}

// An address belongs to whoever of this cluster answered there last.
func TestWhereAReplicaIsLookedFor(t *testing.T) {
	trust := starting(t)
	for _, step := range []struct {
		answers, cluster string
		want             []string // for b
	}{
		{"b", "other", []string{"join:1"}},
		{"b", "c", []string{"x:1", "join:1"}},
		{"d", "c", []string{"join:1"}},
	} {
		if err := trust.recordAnsweredAddress(&slimcppb.HelloAnswer{ReplicaId: step.answers, ClusterId: step.cluster}, "x:1"); err != nil {
			t.Fatal(err)
		}
		if got := trust.addressesOf("b", trust.Join); !slices.Equal(got, step.want) {
			t.Errorf("after %s of cluster %s answered: %v", step.answers, step.cluster, got)
		}
	}
}

// Only a replica of its own cluster can stop a replica: an address may lead to any other.
func TestWhoseRefusalStopsAReplica(t *testing.T) {
	for _, c := range []struct {
		cluster       string
		refusal, want error
	}{
		{"c", peer.ErrRemoved, errs.ErrRemoved},
		{"c", peer.ErrDuplicate, errs.ErrDuplicate},
		{"c", peer.ErrUnproven, nil},
		{"other", peer.ErrRemoved, nil},
		{"other", peer.ErrDuplicate, nil},
		{"", peer.ErrDuplicate, nil},
	} {
		var stopped error
		trust := starting(t)
		trust.LeaderKnown = func() (bool, time.Time) { return false, time.Time{} }
		trust.StopReplica = func(err error) { stopped = err }
		trust.onDialRefused(&slimcppb.HelloAnswer{ReplicaId: "b", ClusterId: c.cluster}, c.refusal)
		if !errors.Is(stopped, c.want) {
			t.Errorf("%v from cluster %q: stopped with %v", c.refusal, c.cluster, stopped)
		}
	}
}

func TestAnInterruptedJoinTakesOnlyItsOwnClustersInvitation(t *testing.T) {
	for cluster, want := range map[string]string{"c": "b:1", "other": ""} {
		dir := must.Value(datadir.Open(datadir.Options{Name: "a"}))
		must.Succeed(t, dir.SetJoiningClusterID("c"))
		trust := &Trust{Dir: dir}
		trust.recordInvitation(&slimcppb.Hello{ClusterId: cluster, Advertise: "b:1", AwaitsSuccessor: true, WantedReplicaId: dir.ReplicaID()})
		if got := trust.TakeInvitation(); got != want {
			t.Errorf("cluster %s invites it to %q", cluster, got)
		}
	}
}

func TestOfTwoProcessesWithOneIDOnlyThatAtAnotherAddressStops(t *testing.T) {
	for configured, want := range map[raft.ServerAddress]error{"a:1": nil, "original:1": errs.ErrDuplicate} {
		trust, config, logs := starting(t), raft.DefaultConfig(), raft.NewInmemStore()
		config.LocalID, config.Logger = raft.ServerID(trust.Dir.ReplicaID()), hclog.NewNullLogger()
		_, transport := raft.NewInmemTransport(configured)
		library := must.Value(raft.NewRaft(config, nil, logs, logs, raft.NewInmemSnapshotStore(), transport))
		members := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: configured}, {ID: "b", Address: "b:1"}}}
		must.Succeed(t, library.BootstrapCluster(members).Error())
		trust.Gate.Start(library)
		var stopped error
		trust.LeaderKnown = func() (bool, time.Time) { return false, time.Time{} }
		trust.StopReplica = func(err error) { stopped = err }
		trust.onDialRefused(&slimcppb.HelloAnswer{ReplicaId: trust.Dir.ReplicaID(), ClusterId: "c"}, peer.ErrDuplicate)
		if must.Succeed(t, library.Shutdown().Error()); !errors.Is(stopped, want) {
			t.Errorf("a member at %s stops with %v", configured, stopped)
		}
	}
}

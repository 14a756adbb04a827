package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestALoneReplicaRefusesChangesOfMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica, ctx := start(t, cluster.Options{}), t.Context()
		_, transfer := replica.TransferLeadership(ctx, "")
		for what, err := range map[string]error{
			"join": replica.Join(ctx, "b:1"), "leave": replica.Leave(ctx, nil), "remove": replica.Remove(ctx, "cp"),
			"promote": replica.Promote(ctx, "cp"), "demote": replica.Demote(ctx, "cp"), "transfer": transfer,
		} {
			if !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "no cluster section") {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
}

// A name that two members have removes neither.
func TestANameOfTwoMembersIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.start("a")
		for _, address := range []string{"b", "c"} {
			e.start(address, func(o *cluster.Options) { o.Name = "twin" })
		}
		e.unite("a", "b", "c")
		e.waitVotersOf([]string{"a", "b", "c"}, "a", "twin", "twin")
		a := e.replicas["a"]
		if err := a.Remove(t.Context(), "twin"); !errors.Is(err, cluster.ErrMembership) || len(a.Members()) != 3 {
			t.Errorf("remove: %v, members %v", err, a.Members())
		}
	})
}

// A leader may die between the two steps of a removal. The next one bars the id.
func TestTheNextLeaderFinishesARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.waitRecorded("c")
		id := e.replicas["c"].ReplicaID()
		e.kill("c")
		if err := e.replicas["a"].Raft().RemoveServer(raft.ServerID(id), 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		e.transfer("b")
		eventually(t, "the id is barred", func() bool { return e.replicas["b"].View().ReplicaRemoved(id) })
	})
}

// A replica may hear of its removal before the answer to its request. It has left then,
// and its data directory says so.
func TestLeaveWhoseAnswerIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, frozen := newEnsemble(t), make(chan func(), 1)
		e.formWatched(func(command *slimcppb.Command) {
			if command.GetRemoveReplica() != nil {
				frozen <- e.network.freezeLink("c", "a")
			}
		})
		if err := e.replicas["c"].Leave(t.Context(), &slimcppb.Caller{Identity: "alice", Action: "leave cluster"}); err != nil {
			t.Errorf("leave: %v", err)
		}
		(<-frozen)()
		eventually(t, "the audit list has the departure once", func() bool {
			changes := e.replicas["b"].View().History()
			return len(changes) == 1 && changes[0].Identity == "alice"
		})
		e.kill("c")
		stopped, err := datadir.LockStopped(e.dirs["c"])
		if err != nil {
			t.Fatal(err)
		}
		if removed, err := stopped.WasRemoved(), stopped.Release(); !removed || err != nil {
			t.Errorf("the removal is noted: %t, %v", removed, err)
		}
	})
}

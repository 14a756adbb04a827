package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// Each of the leader's checks is the only one that refuses some case here.
func TestALeaderRefusesARepair(t *testing.T) {
	asC := func(o *cluster.Options) { o.Name, o.Peers.Join = "c", []string{"a:1"} }
	for name, refused := range map[string]func(*testing.T, *ensemble){
		"after a removal": func(t *testing.T, e *ensemble) {
			e.kill("c")
			must.Succeed(t, e.replicas["a"].Remove(t.Context(), "c"))
			e.wantNotRepaired(e.startInVain("c"), "no member named c is at c:1")
		},
		"of a demoted replica": func(t *testing.T, e *ensemble) {
			must.Succeed(t, e.replicas["a"].Demote(t.Context(), "c"))
			e.wantNotRepaired(e.withoutIdentity("c"), "has demoted")
		},
		"of a copy at another address": func(_ *testing.T, e *ensemble) {
			e.dirs["d"] = e.liveImage("c")
			e.wantNotRepaired(e.withoutIdentity("d"), "no member named c is at d:1", asC)
		},
		"of a copy that claims the address of a member that is down": func(_ *testing.T, e *ensemble) {
			e.kill("c")
			e.dirs["d"] = e.image("c")
			e.wantNotRepaired(e.withoutIdentity("d"), "cannot reach", asC, func(o *cluster.Options) { o.Peers.Advertise = "c:1" })
		},
		"of an original whose copy has taken over": func(t *testing.T, e *ensemble) {
			c := e.replicas["c"]
			_, err := slimcppb.NewReplicaServiceClient(e.connAs("a", "", c.ReplicaID())).ConfirmRepair(t.Context(), &slimcppb.ConfirmRepairRequest{
				Caller: &slimcppb.JoinRequest{ReplicaId: c.ReplicaID(), BootId: "earlier", Advertise: "c:1", Schema: fsm.SchemaVersion},
			})
			if !strings.Contains(fmt.Sprint(err), "runs in another process") {
				t.Errorf("the leader answers %v", err)
			}
		},
		"of the files of another replica": func(t *testing.T, e *ensemble) {
			e.kill("c")
			e.dirs["c"] = e.liveImage("b")
			without("raft.db")(t, e.dirs["c"])
			e.wantNotRepaired(e.startInVain("c"), "no member named b is at c:1", asC)
		},
		"of the files of another cluster": func(t *testing.T, e *ensemble) {
			e.kill("c")
			rewriteIdentity(t, e.dirs["c"], func(identity map[string]any) { identity["cluster_id"] = "other" })
			without("raft.db")(t, e.dirs["c"])
			e.wantNotRepaired(e.startInVain("c"), "its files are of cluster other")
		},
		"while another voter is unhealthy": func(_ *testing.T, e *ensemble) {
			e.replicas["b"].SetDraining()
			e.wantNotRepaired(e.withoutIdentity("c"), "only 1 of 3 voters are healthy")
		},
		"without a quorum": func(_ *testing.T, e *ensemble) {
			e.kill("b")
			e.wantNotRepaired(e.withoutIdentity("c"), "no leader confirms")
		},
		"of a distrusted replica": func(_ *testing.T, e *ensemble) {
			e.replicas["c"].Distrust("it differs")
			e.wantNotRepaired(e.withoutIdentity("c"), "only copy")
		},
		"for the fourth time": func(_ *testing.T, e *ensemble) {
			for range 3 {
				e.wantRepaired(e.withoutIdentity("c"))
			}
			e.wantNotRepaired(e.withoutIdentity("c"), "it has done so 3 times")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { refused(t, newRepairable(t)) })
		})
	}
}

func TestNoRepairWithoutDeadServerCleanup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowCluster(t, func(o *cluster.Options) { o.Peers.Autopilot.DeadServerCleanup = false })
		e.wantNotRepaired(e.withoutIdentity("c"), "dead_server_cleanup is off")
	})
}

// b answers and looks healthy, but gets no entries.
func TestALeaderThatCommitsNothingConfirmsNoRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var cut atomic.Bool
		e.start("a", losing(func(_ string, request any) bool {
			appending, ok := request.(*raft.AppendEntriesRequest)
			return cut.Load() && ok && len(appending.Entries) > 0
		}, losesNothing))
		e.start("b")
		e.start("c")
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		damaged := e.withoutIdentity("c")
		cut.Store(true)
		defer synctest.Sleep(20 * time.Second)
		defer cut.Store(false)
		e.wantNotRepaired(damaged, "no leader confirms")
	})
}

// The leader records nothing for a caller with the member's own id, so only the barrier needs a commit.
func TestARepairUnderTheOldIDNeedsACommitToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var cut atomic.Bool
		e.start("a", losing(func(_ string, request any) bool {
			appending, ok := request.(*raft.AppendEntriesRequest)
			return cut.Load() && ok && len(appending.Entries) > 0
		}, losesNothing))
		e.start("b")
		id := e.start("c").ReplicaID()
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.kill("c")
		leader := slimcppb.NewReplicaServiceClient(e.connAs("a", "", id))
		ask := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := leader.ConfirmRepair(ctx, &slimcppb.ConfirmRepairRequest{
				Caller: &slimcppb.JoinRequest{ReplicaId: id, Advertise: "c:1", Schema: fsm.SchemaVersion},
			})
			return err
		}
		eventually(t, "the leader confirms", func() bool { return ask() == nil })
		cut.Store(true)
		defer synctest.Sleep(20 * time.Second)
		defer cut.Store(false)
		if ask() == nil {
			t.Error("the leader confirms without a commit")
		}
	})
}

func TestTheOnlyCopyOfAChangeIsNotSetAside(t *testing.T) {
	for name, c := range map[string]struct {
		laterChanges int
		hasLog       bool
		reason       string
	}{
		"the leader has other entries":                      {60, true, "another entry at index"},
		"the leader's log is shorter, and this one is gone": {0, false, "the leader's log ends at index"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := twoHistories(t, false, func(*cluster.Options) {})
				for i := range c.laterChanges {
					propose(t, e.replicas["a"], register(200+i))
				}
				if !c.hasLog {
					without("raft.db")(t, e.dirs["c"])
				}
				e.wantNotRepaired(e.withoutIdentity("c"), c.reason)
				e.killAll() // The fence answers from now on, also when a leader could not tell any more.
				e.wantNotRepaired(e.withoutIdentity("c"), "only copy")
			})
		})
	}
}

func TestAReplicaThatIsFencedForItsHistoryKeepsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := twoHistories(t, true, func(*cluster.Options) {})
		c := e.start("c", patient)
		e.wantOnlyFenced("are lost on the other replicas")
		must.Succeed(t, os.RemoveAll(e.dirs["c"]))
		if synctest.Sleep(time.Minute); c.Err() != nil {
			t.Errorf("it stops with %v", c.Err())
		}
	})
}

func TestALogThatIsOutOfReachCausesNoRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		c, log := e.replicas["c"], filepath.Join(e.dirs["c"], "raft.db")
		must.Succeed(t, errors.Join(os.Rename(log, log+".moved"), os.Symlink(log, log))) // Each use of the path fails with ELOOP.
		if synctest.Sleep(time.Minute); c.Err() != nil || !strings.Contains(c.DiskProblem(), "raft.db cannot be reached") {
			t.Errorf("it stops with %v, and says %q", c.Err(), c.DiskProblem())
		}
		e.kill("c")
		if _, err := e.open("c"); err == nil || cluster.RepairCause(err) != nil {
			t.Errorf("the start ends with %v", err)
		}
	})
}

func TestASnapshotThatIsOutOfReachIsNotDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		restoreOwnState(t, e.replicas["a"])
		state := filepath.Join(newestSnapshot(t, e.dirs["a"]), "state.bin")
		must.Succeed(t, errors.Join(os.Remove(state), os.Symlink(state, state)))
		if synctest.Sleep(repairTime); newestSnapshot(t, e.dirs["a"]) != filepath.Dir(state) {
			t.Error("it has replaced the snapshot")
		}
		e.kill("a")
		if _, err := e.open("a"); err == nil || cluster.RepairCause(err) != nil || strings.Contains(err.Error(), "damaged") {
			t.Errorf("the start ends with %v", err)
		}
	})
}

func TestTheStatusShowsAReplicaThatWaitsForARepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRotting(t)
		e.killAll()
		damaged := stopped{name: "c", err: fmt.Errorf("%w: a test has damaged it", cluster.ErrDuplicate)}
		survivor := e.start("a")
		ended := make(chan error)
		go func() {
			_, err := e.repair(damaged)
			ended <- err
		}()
		eventually(t, "the status has the cause", func() bool {
			return strings.Contains(fmt.Sprint(survivor.Status(t.Context())), "a test has damaged it")
		})
		if err := <-ended; err == nil {
			t.Error("it is repaired without a leader")
		}
	})
}

// c runs and is healthy, so only the last of the leader's checks refuses its own request.
func TestALeaderChecksEachPartOfARequestForARepair(t *testing.T) {
	type request = slimcppb.ConfirmRepairRequest
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		c := e.replicas["c"]
		for _, each := range []struct {
			to, from string
			change   func(*request)
			code     codes.Code
			reason   string
		}{
			{"a", "c", func(*request) {}, codes.Aborted, "is healthy"},
			{"a", "b", func(*request) {}, codes.FailedPrecondition, "asks for " + c.ReplicaID()},
			{"a", "c", func(r *request) { r.ClusterId = "two\nlines" }, codes.FailedPrecondition, "cannot be shown"},
			{"a", "c", func(r *request) { r.Caller.Advertise = "d:1" }, codes.FailedPrecondition, "no member named c is at d:1"},
			{"a", "c", func(r *request) { r.Caller.Schema = 1 }, codes.FailedPrecondition, "it knows schema 1"},
			{"b", "c", func(r *request) { r.ClusterId = "other" }, codes.Unavailable, "does not lead"},
		} {
			asked := &request{Caller: &slimcppb.JoinRequest{ReplicaId: c.ReplicaID(), BootId: c.BootID(), Advertise: "c:1", Schema: fsm.SchemaVersion}}
			each.change(asked)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err := slimcppb.NewReplicaServiceClient(e.connAs(each.to, "", e.replicas[each.from].ReplicaID())).ConfirmRepair(ctx, asked)
			if cancel(); status.Code(err) != each.code || !strings.Contains(fmt.Sprint(err), each.reason) {
				t.Errorf("%s answers %v, want %v with %q", each.to, err, each.code, each.reason)
			}
		}
	})
}

package cluster_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestRepairSurvivesABadPageAtASecondReplica(t *testing.T) {
	for name, c := range map[string]struct {
		second     string
		isSetAside bool // when that page goes bad
	}{
		"before the leader has confirmed": {"b", false},
		"before the successor joins":      {"b", true},
		"at the leader":                   {"a", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newRotting(t)
				damaged := e.withoutIdentity("c")
				if c.isSetAside {
					must.Value(e.repair(damaged))
				}
				e.rotPages(t, c.second)
				if synctest.Sleep(time.Minute); e.replicas[c.second].Err() != nil {
					t.Fatalf("the second stops with %v", e.replicas[c.second].Err())
				}
				if !c.isSetAside {
					must.Value(e.repair(damaged))
				}
				e.start("c")
				synctest.Sleep(time.Minute)
				e.wantRepaired(e.awaitStop(c.second))
			})
		})
	}
}

// bound ties names to replicas as generated files do, and lets the leader poll every 2 s.
func bound(o *cluster.Options) {
	o.Peers.Identity.Mode = cluster.IdentityRequire
	o.Peers.Autopilot.StabilizationTime = 10 * time.Second
}

// newBoundCluster forms a, b and c. a leads.
func newBoundCluster(t *testing.T) *ensemble {
	t.Helper()
	e := newEnsemble(t)
	for _, name := range []string{"a", "b", "c"} {
		e.start(name, bound)
	}
	e.unite("a", "b", "c")
	e.waitVoters("a", "b", "c")
	return e
}

func TestOperatorsRemovalBlocksTheNameOfAHalfReplacedMember(t *testing.T) {
	for name, removesSuccessor := range map[string]bool{"the old member": false, "its successor": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newBoundCluster(t)
				a, removed := e.replicas["a"], e.returnEmpty("c", bound)
				if removesSuccessor {
					removed = e.replicas["c"].ReplicaID()
				}
				eventually(t, "the successor is added", func() bool { return len(a.Members()) == 4 })
				e.kill("c")
				must.Succeed(t, a.Remove(t.Context(), removed))
				delete(e.dirs, "c")
				third := e.start("c", bound, func(o *cluster.Options) { o.Peers.Join = []string{"a:1"} })
				if synctest.Sleep(30 * time.Second); !a.View().NameDenied("c") || len(third.Members()) > 0 {
					t.Errorf("the members are %v", a.Members())
				}
			})
		})
	}
}

func TestSuccessorThatFailsAtTheRemovalHasASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newBoundCluster(t)
		a, old := e.replicas["a"], e.returnEmpty("c", bound)
		eventually(t, "the old id is barred", func() bool { return a.View().ReplicaRemoved(old) })
		damaged := e.withoutIdentity("c", bound)
		if _, err := e.repair(damaged, bound); err != nil || !a.View().NameDenied("c") {
			t.Fatalf("the repair ends with %v; the name is still blocked: %t", err, a.View().NameDenied("c"))
		}
		eventually(t, "the name is allowed while no successor runs", func() bool { return !a.View().NameDenied("c") })
		e.start("c", bound)
		e.waitVoters("a", "b", "c")
	})
}

func TestSuccessorThatIsDownForLongStaysWhileVotersAreMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		soonDead := func(o *cluster.Options) { o.Peers.Autopilot.DeadAfter = 10 * time.Second }
		for _, name := range []string{"a", "b"} {
			e.start(name, soonDead)
		}
		e.unite("a", "b")
		e.waitVoters("a", "b")
		e.start("c")
		e.join("c", "a")
		e.kill("c")
		if synctest.Sleep(time.Minute); len(e.replicas["a"].Members()) != 3 || e.replicas["a"].Members()[2].Voter {
			t.Errorf("the members are %v", e.replicas["a"].Members())
		}
	})
}

func TestLeaderRefusesARepairWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		for i := range 300 {
			propose(t, e.replicas["a"], register(10+i))
		}
		id, logBytes := e.replicas["c"].ReplicaID(), e.replicas["a"].LogBytes()
		e.kill("c")
		leader := slimcppb.NewReplicaServiceClient(e.connAs("a", "", id))
		for free, lacksRoom := range map[uint64]bool{1<<20 + logBytes/2: true, 1<<20 + 3*logBytes: false} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err := leader.ConfirmRepair(ctx, &slimcppb.ConfirmRepairRequest{
				Caller: &slimcppb.JoinRequest{ReplicaId: id, Advertise: "c:1", Schema: fsm.SchemaVersion}, FreeBytes: &free,
			})
			if cancel(); (err != nil) != lacksRoom || lacksRoom && !strings.Contains(fmt.Sprint(err), "no room for a second copy") {
				t.Errorf("with %d bytes free the leader answers %v", free, err)
			}
		}
	})
}

func TestStatusSaysWhyARunningReplicaDoesNotRepairItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		c, log := e.replicas["c"], filepath.Join(e.dirs["c"], "raft.db")
		for i := range 3 {
			must.Succeed(t, os.Mkdir(filepath.Join(e.dirs["c"], fmt.Sprint("set-aside-", i)), 0o700))
		}
		isNamed := func() bool {
			return strings.Contains(strings.Join(c.Notes(), ""), "it does not repair itself: it has done so 3 times")
		}
		must.Succeed(t, os.Rename(log, log+".moved"))
		eventually(t, "the status names the obstacle", isNamed)
		must.Succeed(t, os.Rename(log+".moved", log))
		eventually(t, "the obstacle ends with the fault", func() bool { return !isNamed() })
	})
}

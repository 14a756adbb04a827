package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// The other two voters run and have a leader, so a recovery would fork the cluster.
func TestOutdatedReplicaKnowsThatFromItsFirstPoll(t *testing.T) {
	for name, outdate := range map[string]func(*ensemble){
		"a removal": func(e *ensemble) { e.wantRepaired(e.withoutIdentity("b")) },
		"later starts": func(e *ensemble) {
			for range 2 {
				e.kill("c")
				waitReady(e.tb, e.start("c"))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newRepairable(t)
				image := e.liveImage("c")
				outdate(e)
				synctest.Sleep(recordingTime)
				e.kill("c")
				e.dirs["c"] = image
				c := e.start("c")
				for i := range 10 {
					status := c.Status(t.Context())
					if status.QuorumLost || status.Advice == nil || status.Advice.Reason != slimcppb.Reason_REASON_REPLICA_OUTDATED {
						t.Fatalf("poll %d: the quorum is lost: %t, the advice is %v", i, status.QuorumLost, status.Advice)
					}
					synctest.Sleep(150 * time.Millisecond)
				}
				e.wantRepaired(e.awaitStop("c"))
			})
		})
	}
}

func TestAdviceToRecoverEndsWhenAMemberRefusesTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		image := e.liveImage("c")
		e.wantRepaired(e.withoutIdentity("b"))
		synctest.Sleep(recordingTime)
		e.killAll()
		e.dirs["c"] = image
		c := e.start("c")
		advisesRecovery := func() bool {
			ctx, cancel := c.WhileQuorum(t.Context())
			defer cancel()
			lost, ok := errors.AsType[*cluster.NoLeaderError](context.Cause(ctx))
			return !ok || lost.QuorumLost
		}
		if synctest.Sleep(5 * time.Second); !advisesRecovery() {
			t.Error("alone, it does not take the quorum for lost")
		}
		e.start("a")
		if synctest.Sleep(10 * time.Second); advisesRecovery() {
			t.Error("its calls still end with a lost quorum")
		}
	})
}

func TestAdviceNamesTheVolumesIfOtherReplicasHaveTheMembersAddresses(t *testing.T) {
	for want, formsCluster := range map[string]bool{"mount the volumes of b-": false, "another cluster run in place of b-": true} {
		synctest.Test(t, func(t *testing.T) {
			e := newRepairable(t)
			e.killAll()
			delete(e.dirs, "b")
			if b := e.start("b"); formsCluster {
				must.Succeed(t, b.Init(t.Context()))
			}
			c := e.start("c")
			synctest.Sleep(5 * time.Second)
			if advice := c.Status(t.Context()).Advice.Text(); !strings.Contains(advice, want) || strings.Contains(advice, "recover") == formsCluster {
				t.Errorf("the advice is %q, want %q", advice, want)
			}
		})
	}
}

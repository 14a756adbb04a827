package southbound_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// wantServedProvisionally checks that a/n is served while there is no leader.
func (r *rig) wantServedProvisionally() {
	r.t.Helper()
	r.replica.setLeader(false)
	_, success := r.ask(proven("a", "n", token(r.t, secretOfA, "a", "n", 0)))
	if synctest.Wait(); !success || r.service.Stats().Quarantined > 0 {
		r.t.Errorf("success %v, with %d nodes in quarantine", success, r.service.Stats().Quarantined)
	}
}

func TestARejectedNodeThatWasLetInNeedsNoLeaderAgain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.turnAway("a", "n")
		r.require(map[string]string{"a": secretOfA})
		if _, success := r.ask(proven("a", "n", token(t, secretOfA, "a", "n", 0))); !success {
			t.Fatal("refused with a valid token")
		}
		r.wantServedProvisionally()
	})
}

// A node that has been refused in its answer stops, so the next one with its id is another process.
func TestARejectionEndsOnceTheNodeHasHeardIt(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.turnAway("a", "n")
		r.require(map[string]string{"a": secretOfA})
		if _, success := r.ask(proven("a", "n", token(t, secretOfB, "a", "n", 0))); success {
			t.Fatal("registered with the token of another secret")
		}
		r.wantServedProvisionally()
	})
}

func TestARejectedNodeThatMeetsALimitLateIsNotRefused(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.turnAway("a", "n")
		r.setLimits(nil) // This also turns authentication off.
		r.join("a", "1")
		resume := r.replica.stall()
		n, answered := r.asks("a", "n")
		answered()
		if synctest.Wait(); r.service.Stats().Quarantined != 1 {
			t.Fatal("the node does not wait for the leader's decision")
		}
		r.setLimits(&slimcppb.Limits{SessionsPerGroup: 1})
		resume()
		if code := n.end(); code != codes.Unavailable {
			t.Errorf("its stream ends with %v", code)
		}
		if _, known := r.replica.store.View().Node("a/n"); known {
			t.Error("the node is registered beyond the limit")
		}
	})
}

func TestOnlyAThousandNodesOfAGroupWaitForALimitAtOnce(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setLimits(&slimcppb.Limits{SessionsPerGroup: 1})
		r.join("a", "in")
		first, answered := r.asks("a", "first")
		answered()
		for i := range 999 {
			_, answered := r.asks("a", strconv.Itoa(i))
			answered()
		}
		surplus, answered := r.asks("a", "surplus")
		answered()
		if bubble.Pass(10 * time.Second); len(first.ended) > 0 || len(surplus.ended) == 0 {
			t.Fatalf("the first node waits: %t, and the surplus one: %t", len(first.ended) == 0, len(surplus.ended) == 0)
		}
		first.hangUp()
		synctest.Wait()
		next, answered := r.asks("a", "next")
		answered()
		if bubble.Pass(10 * time.Second); len(next.ended) > 0 {
			t.Error("a node that has left still takes a place")
		}
	})
}

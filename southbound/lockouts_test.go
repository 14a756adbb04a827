package southbound_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

func (r *rig) lockouts() fsm.Lockouts { return r.replica.store.View().Lockouts(time.Now()) }

func TestOldSecretIsValidUntilItsEnd(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		r.replica.as(t, &slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{
			Secret: &slimcppb.GroupSecret{Group: "a", Secret: []byte(secretOfB)}, AnyTopology: true, KeepOldNanos: int64(time.Hour),
		}}})
		admits := func(id, secret string) bool {
			_, success := r.ask(proven("a", id, token(t, secret, "a", id, 0)))
			return success
		}
		bubble.Pass(59 * time.Minute)
		if !admits("old", secretOfA) || !admits("new", secretOfB) || admits("wrong", secretOfA+secretOfB) {
			t.Error("not just the two secrets are valid")
		}
		bubble.Pass(time.Minute)
		if admits("late", secretOfA) || !admits("newer", secretOfB) {
			t.Error("not just the new secret is valid")
		}
		bubble.Pass(time.Second)
		if reason := r.lockouts().Of("a/late", "").GetReason(); !strings.Contains(reason, "the old one, which has ended") {
			t.Errorf("the reason is %q", reason)
		}
	})
}

func TestNodeThatWaitsForALimitIsALockoutUntilItRegisters(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.setLimits(&slimcppb.Limits{Groups: 1})
		r.join("a", "1")
		waiting, answered := r.asks("b", "1")
		answered()
		bubble.Pass(time.Second)
		if lockout := r.lockouts().Of("b/1", ""); !lockout.GetHeldBack() || lockout.GetReason() != "limits.groups is reached" {
			t.Errorf("the lockout is %v", lockout)
		}
		r.setLimits(nil)
		waiting.end()
		r.join("b", "1")
		if left := r.lockouts(); len(left) > 0 {
			t.Errorf("left are %v", left)
		}
	})
}

func TestRefusalsCostFewWrites(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		written := func() (count int) {
			for _, note := range accepted(r.replica, (*slimcppb.Command).GetNoteLockouts) {
				count += len(note.GetLockouts())
			}
			return count
		}
		for range 100 { // as a sidecar does
			r.ask(proven("a", "n", "wrong"))
			bubble.Pass(3 * time.Second)
		}
		if written() != 2 { // The second record says that the node retries.
			t.Errorf("one node's refusals were written %d times", written())
		}
		for i := range 500 {
			r.ask(proven("a", fmt.Sprint(i), "wrong"))
		}
		bubble.Pass(time.Minute)
		if n := written(); n < 200 || n > 250 {
			t.Errorf("%d of 500 refusals at once were written", n)
		}
	})
}

func TestNodeThatFailsItsLoginIsALockoutWithoutAnID(t *testing.T) {
	for heldBack, reason := range map[bool]error{false: errors.New("login refused: wrong password"), true: southbound.ErrAuthUnavailable} {
		run(t, func(t *testing.T, r *rig) {
			server, conns := grpc.NewServer(), bufconn.Listen(1<<16)
			r.service.Register(server, func(context.Context) error { return reason })
			go func() { _ = server.Serve(conns) }()
			defer server.Stop()
			(&rig{t: t, conns: conns}).open(true)
			bubble.Pass(time.Minute)
			if all := r.lockouts(); len(all) != 1 || all[0].GetAddress() == "" || all[0].GetHeldBack() != heldBack || !strings.Contains(all[0].GetReason(), reason.Error()) {
				t.Errorf("the lockouts are %v", all)
			} else if strings.Count(all[0].GetReason(), "login refused") > 1 {
				t.Errorf("the reason repeats itself: %s", all[0].GetReason())
			}
		})
	}
}

func TestNodeThatIsRefusedForDaysStaysALockout(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		for range 2 {
			r.ask(proven("a", "n", "wrong"))
			bubble.Pass(13 * time.Hour)
		}
		if r.lockouts().Of("a/n", "") == nil {
			t.Error("the lockout has ended a day after the first refusal")
		}
	})
}

func TestLockoutOutlastsAnElection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.require(map[string]string{"a": secretOfA})
		r.ask(proven("a", "first", "wrong"))
		bubble.Pass(time.Millisecond)
		r.ask(proven("a", "second", "wrong")) // It waits for the pause after the first.
		r.replica.setLeader(false)
		bubble.Pass(2 * time.Second)
		r.replica.setLeader(true)
		bubble.Pass(2 * time.Second)
		if all := r.lockouts(); len(all) != 2 {
			t.Errorf("the lockouts are %v", all)
		}
	})
}

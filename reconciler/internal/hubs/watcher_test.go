package hubs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func TestHubIsUnreachableOnlyIfASiteConfirmsItsFailure(t *testing.T) {
	tooOld := &slimcppb.LinkProbeResult{}
	for name, c := range map[string]struct {
		answers answers
		within  time.Duration
		want    slimcppb.AsideState
	}{
		"its node hangs":                {answers{hub: no, "x/n": no, "y/n": no}, time.Second, fsm.Unreachable},
		"it has lost power":             {answers{hub: silence, "x/n": no, "y/n": no}, 2 * time.Second, fsm.Unreachable},
		"a site has lost power with it": {answers{hub: silence, "x/n": no, "y/n": silence}, 4 * time.Second, fsm.Unreachable},
		"it has lost only the replicas": {answers{hub: silence}, time.Minute, 0},
		"one site still reaches it":     {answers{hub: silence, "x/n": no}, time.Minute, 0},
		"no site can tell":              {answers{hub: no, "x/n": tooOld, "y/n": silence}, time.Minute, 0},
		"it says that it is healthy":    {answers{"x/n": no, "y/n": no}, time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(_ *testing.T, r *rig) {
				r.answer(c.answers)
				r.expectAfter(c.within, c.want)
			})
		})
	}
}

func TestUnreachableHubStaysAsideForTenSeconds(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.failBriefly()
		r.confirmRoutes()
		r.expectAfter(6*time.Second, fsm.Returning)
		r.expectAfter(2*time.Second, 0)
	})
}

func TestReturningHubWaitsAMinuteForItsRoutes(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.MustApply(&slimcppb.Announce{Session: statetest.Session("x/n"), Sequence: 1, Changes: []*slimcppb.NameChange{{Name: statetest.Name.Proto()}}})
		r.failBriefly()
		r.expectAfter(58*time.Second, fsm.Returning)
		r.expectAfter(3*time.Second, 0)
	})
}

func TestHoldDownGrowsWithEachFailureOfASeries(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		for range 2 {
			r.failBriefly()
			r.confirmRoutes()
			r.expectAfter(10*time.Second, 0)
			for _, hold := range []time.Duration{30 * time.Second, 2 * time.Minute, 8 * time.Minute, 32 * time.Minute, 32 * time.Minute} {
				r.failBriefly()
				r.confirmRoutes()
				r.expectAfter(hold-2*time.Second, fsm.Returning)
				r.expectAfter(3*time.Second, 0)
			}
			synctest.Sleep(30 * time.Minute) // An hour after its last failure, the series has ended.
		}
	})
}

func TestHubThatStepsAsideAndDoesNotStopReturns(t *testing.T) {
	run(t, func(_ *testing.T, r *rig) {
		r.MustApply(&slimcppb.StepAside{Session: statetest.Session(hub)})
		r.expectAfter(119*time.Second, fsm.Stopping)
		synctest.Sleep(2 * time.Second)
		r.confirmRoutes()
		r.expectAfter(time.Second, 0)
	})
}

func TestSecondSessionIsADuplicateOnlyIfTheFirstAnswers(t *testing.T) {
	for firstAnswers, want := range map[bool]slimcppb.AsideState{true: fsm.Returning, false: 0} {
		run(t, func(t *testing.T, r *rig) {
			if !firstAnswers {
				r.mu.Lock()
				r.halfOpen = r.hub().Sessions[0].Name
				r.mu.Unlock()
			}
			r.register("a", statetest.Session("second process"), &slimcppb.ConnectionDetail{ExternalEndpoint: new("a:1")})
			r.expectAfter(5*time.Minute, want)
			if node := r.hub(); node.SharesID() != firstAnswers || node.Sessions[0].HalfOpen == firstAnswers {
				t.Errorf("the first session answers: %t, and the sessions are %+v", firstAnswers, node.Sessions)
			}
		})
	}
}

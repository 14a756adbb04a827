package liveness

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func TestGraceStartsAfterTheHoldOfANewLeader(t *testing.T) {
	for lostAfter, want := range map[time.Duration]time.Duration{4 * time.Second: 9 * time.Second, time.Minute: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			log, _ := statetest.Linked(t, &slimcppb.Graces{DepartureMs: 3000})
			departed := make(chan time.Time, 8)
			var tracker *Tracker
			tracker = New(Options{
				View: log.View, Logger: hclog.NewNullLogger(), DepartureHold: 10 * time.Second,
				CheckAfter: func(id string, delay time.Duration) { time.AfterFunc(delay, func() { tracker.Check(id) }) },
				Propose: func(_ string, command *slimcppb.Command) {
					if command.GetDepartNode().GetNodeId() == "a/x" {
						departed <- time.Now()
					}
				},
			})
			lost := <-time.After(lostAfter)
			log.Do(&slimcppb.SessionLost{Session: statetest.Session("a/x"), Reason: slimcppb.LossReason_LOSS_REASON_ENDED})
			tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
			if got := (<-departed).Sub(lost); got != want {
				t.Errorf("lost %v after the election, it departs %v later, want %v", lostAfter, got, want)
			}
		})
	}
}

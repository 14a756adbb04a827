package liveness

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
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

func TestCheckByAnOlderViewEndsNoAbsence(t *testing.T) {
	log, _ := statetest.Linked(t, nil)
	older := log.View()
	tracker := New(Options{View: func() *fsm.View { return older }, CheckAfter: func(string, time.Duration) {}})
	log.Do(&slimcppb.SessionLost{Session: statetest.Session("a/x")})
	tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
	if tracker.Check("a/x"); tracker.Absences() != 1 {
		t.Error("the node would never depart")
	}
	if tracker.Follow(fsm.Changes{All: true}, fsm.New().View()); tracker.Absences() != 0 {
		t.Error("a node that is gone is still tracked")
	}
}

func TestRouteWhoseConfirmationWaitedIsNotLacking(t *testing.T) {
	log, link := statetest.Linked(t, nil)
	log.Do(&slimcppb.NodeReconciled{NodeId: link.SourceNode, Session: statetest.Session(link.SourceNode), Index: log.View().Index() - 1})
	node, _ := log.View().Node(link.SourceNode)
	set := map[mirror.Key]struct{}{{LinkID: link.ID, Name: statetest.Name.Key()}: {}}
	if !lacksRoutes(log.View(), node, nil) || lacksRoutes(log.View(), node, set) {
		t.Error("the last mirror does not decide")
	}
}

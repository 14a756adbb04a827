package northbound

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// waiter asks as "status --wait" does, in a fleet whose names keep coming.
type waiter struct {
	*fleet
	waitIndex uint64
}

func newWaiter(t *testing.T) *waiter {
	f := serviceFleet(t, "abc", "a", star("a"))
	f.pass(time.Minute)
	return &waiter{fleet: f}
}

// expect announces another name, and checks whether the wait ends although that one is pending.
func (w *waiter) expect(passes bool, when string) {
	w.tb.Helper()
	w.announce("a/1", fmt.Sprint("client-", w.index))
	answer, err := NewService(w.options()).Convergence(handlerContext(), &slimcppb.ConvergenceRequest{WaitIndex: w.waitIndex})
	if err != nil || answer.GetConverged() != passes || w.convergence().GetConverged() {
		w.tb.Errorf("%s: %v, %v", when, answer, err)
	}
	w.waitIndex = answer.GetWaitIndex()
}

func TestWaitEndsWhenEveryNodeHasTheEarlierChanges(t *testing.T) {
	w := newWaiter(t)
	w.expect(false, "at first")
	w.reconciled("b/1", nil)
	w.expect(false, "with one of two nodes")
	w.reconciled("c/1", nil)
	w.expect(true, "with both")
}

func TestWaitBeginsAgainAfterAnyOtherChange(t *testing.T) {
	for name, change := range map[string]func(*waiter){
		"a session":    func(w *waiter) { w.register("b/3"); w.pass(5 * time.Second) },
		"a departure":  func(w *waiter) { w.lose("b/2"); w.depart("b/2") },
		"a link":       func(w *waiter) { w.cutLink("a", "b"); w.claim("a/1", w.link("a", "b")) },
		"the topology": func(w *waiter) { w.setTopology(spokes("of-$group", "a", "$group")) },
		"a rule":       func(w *waiter) { w.addRule(&slimcppb.NameRule{Match: "org/ns/svc", Export: groupList("b")}) },
		"a fault": func(w *waiter) {
			w.setSiblingFaults("b/2", fsm.SiblingFaults{Missing: w.faulty("b/1", 0, "svc")})
			w.confirmAll()
			w.expect(false, "during the fault")
			w.setSiblingFaults("b/2", fsm.SiblingFaults{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaiter(t)
			w.register("b/2")
			w.pass(time.Minute)
			w.expect(false, "at first")
			change(w)
			w.confirmAll()
			w.expect(false, "after the change")
			w.confirmAll()
			w.expect(true, "a round later")
		})
	}
}

func TestWaitDoesNotBeginWhileNodesRegister(t *testing.T) {
	w := newWaiter(t)
	w.register("b/2")
	if w.expect(false, "at first"); w.waitIndex != 0 {
		t.Error("the names of a node that has just registered count as churn")
	}
}

// No name lives long enough for its route to be overdue.
func TestStuckNodeIsFoundUnderChurn(t *testing.T) {
	for _, stuck := range []bool{false, true} {
		f := newWaiter(t).fleet
		for i := range 20 {
			f.reconciled("b/1", nil)
			if !stuck {
				f.reconciled("c/1", nil)
			}
			f.announce("a/1", fmt.Sprint("client-", i))
			f.withdraw("a/1", fmt.Sprint("client-", i))
		}
		status, overdue := f.convergence(), f.metrics(t).Series["slimcp_state_overdue_nodes"]
		risks := findings.Of(status).WithImpact()
		if status.GetBusy() == stuck || risks.About("c/1").Any() != stuck || len(risks) != int(overdue) || risks.About("b/1").Any() {
			t.Errorf("stuck: %t; %v nodes are overdue, and status has %v", stuck, overdue, findings.Of(status))
		}
	}
}

func TestOldNamesAreNotOverdueOnANewPath(t *testing.T) {
	for name, change := range map[string]func(*fleet){
		"a new site":     func(f *fleet) { f.register("d/1"); f.claim("a/1", f.link("a", "d")) },
		"a new dial":     func(f *fleet) { f.cutLink("a", "b"); f.claim("a/1", f.link("a", "b")) },
		"a new topology": func(f *fleet) { f.setTopology(spokes("of-$group", "a", "$group")) },
		"a new session": func(f *fleet) {
			f.cutOff("b/1")
			f.do(&slimcppb.RegisterNode{
				Session: &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: 99}, Group: "b", Node: "1", Held: true, Continued: true,
			})
		},
	} {
		f := newWaiter(t).fleet
		change(f)
		f.pass(time.Second)
		if status := f.convergence(); !status.GetBusy() {
			t.Errorf("just after %s: %v", name, findings.Of(status))
		}
		before := f.metrics(t)
		if f.pass(time.Minute); !f.convergence().GetSummary().GetMessagesAtRisk() {
			t.Errorf("a minute after %s, no route is overdue", name)
		}
		scrape.WantRise(t, `slimcp_state_overdue_nodes`, before, f.metrics(t))
	}
}

func TestWrongClocksNeitherHideNorInventOverdueWork(t *testing.T) {
	f := newWaiter(t).fleet
	f.clock = f.clock.Add(9 * time.Hour)
	f.apply(&slimcppb.Command{
		Caller: &slimcppb.Caller{Action: "apply"}, Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: f.view().Fleet()}},
	})
	f.clock = f.clock.Add(-9 * time.Hour)
	f.do(&slimcppb.SetClockBack{})
	f.announce("a/1", "new")
	if report := diagnose.Fleet(diagnose.Input{View: f.view(), Now: f.clock.Add(time.Minute)}); !report.OnlyRoutineWorkPending() {
		t.Errorf("a replica whose clock is ahead finds %q", report.Findings.Texts())
	}
	if f.pass(time.Minute); f.convergence().GetBusy() {
		t.Error("a change that is dated ahead keeps later ones from being overdue")
	}
}

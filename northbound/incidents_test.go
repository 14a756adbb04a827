package northbound

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestSiteThatIsDownIsOneFinding(t *testing.T) {
	f := newFleet(t, mesh()).withService("abcd", "")
	f.announce("d/1", "one", "two")
	f.register("a/2", inner())
	f.confirmAll()
	f.lose("a/2")
	if f.depart("a/2"); f.convergence().Summary != nil {
		t.Errorf("a departed node whose group serves gives %v", f.convergence().GetSummary())
	}
	for _, step := range []func(string){f.lose, f.depart} {
		step("d/1")
		f.confirmAll()
		answer := f.convergence()
		causes := answer.GetSummary().GetCauses()
		if !answer.GetSummary().GetMessagesAtRisk() || len(causes) != 2 || causes[0].GetCount() != 1 ||
			!strings.HasPrefix(causes[0].GetMessages()[0], "group d is down: 1 node, 3 links, 2 names; no node has been connected since") ||
			causes[1].GetCount() != 1 || !strings.Contains(causes[1].GetMessages()[0], "a/2") {
			t.Errorf("the summary is %v", answer.GetSummary())
		}
		if !slices.ContainsFunc(answer.GetCauses(), func(c *slimcppb.Cause) bool { return c.GetCount() >= 3 }) {
			t.Errorf("the causes have lost the consequences: %v", answer.GetCauses())
		}
	}
	f.announce("b/1", "ones")
	answer, _ := NewService(f.options()).ExplainRoute(handlerContext(), &slimcppb.ExplainRouteRequest{Name: "org/ns/one", Group: "b"})
	if said := strings.Join(answer.GetLines(), "\n"); strings.Count(said, "d/1") != 1 || !strings.Contains(said, "node d/1 announced it last") || strings.Contains(said, "did you mean") {
		t.Error(said)
	}
	f.register("d/1", gateway("d-ext:1"))
	if f.announce("d/1", "one", "two"); f.convergence().Summary != nil {
		t.Errorf("after its return: %v", f.convergence().GetSummary())
	}
}

func TestExplainChecksThePathBackToACaller(t *testing.T) {
	f := serviceFleet(t, "abh", "b", star("h"))
	f.announce("a/1", "client", "private")
	f.announce("b/1", "elsewhere")
	f.setRules(false, &slimcppb.NameRule{Match: "org/ns/private", Export: groupList("h")})
	f.confirmAll()
	for caller, want := range map[string]slimcppb.Reason{
		"client": slimcppb.Reason_REASON_UNSPECIFIED, "private": slimcppb.Reason_REASON_NAME_NOT_EXPORTED, "elsewhere": slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED,
	} {
		answer, err := NewService(f.options()).ExplainRoute(handlerContext(), &slimcppb.ExplainRouteRequest{Name: "org/ns/svc", Group: "a", Caller: "org/ns/" + caller})
		if err != nil || answer.GetReason() != want || answer.GetWorks() != (caller == "client") || !slices.Equal(answer.GetWay().GetGroups(), []string{"a", "h", "b"}) {
			t.Errorf("%s: %v %v", caller, answer, err)
		}
	}
}

func TestRoutesThatWaitForASiteThatIsDownAreItsConsequences(t *testing.T) {
	f := serviceFleet(t, "abh", "", star("h"))
	f.announce("a/1", "one")
	f.lose("a/1")
	f.reconciled("b/1", nil)
	if summary := f.convergence().GetSummary(); len(summary.GetCauses()) != 1 {
		t.Errorf("with a route of h/1 that leads to group a: %v", summary)
	}
	f.announce("b/1", "two")
	f.pass(time.Minute)
	if summary := f.convergence().GetSummary(); !strings.Contains(summary.String(), "node h/1: routes not applied: 2") {
		t.Errorf("with one more that leads to group b: %v", summary)
	}
}

// The record of a node stays until its stream has ended, which takes seconds if the site is cut off.
func TestEvictedSiteIsNoIncident(t *testing.T) {
	f := newFleet(t, mesh()).withService("abc", "a")
	f.confirmAll()
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "c"}}})
	if _, stays := f.view().Node("c/1"); !stays || f.convergence().Summary != nil {
		t.Errorf("the node stays: %v; the summary is %v", stays, f.convergence().GetSummary())
	}
}

func TestEvictionOfOneOfTwoNodesCutsNobodyOff(t *testing.T) {
	f := newFleet(t, star("h")).withService("abh", "b")
	f.register("h/2", gateway("h-ext:2"))
	answer, err := slimcppb.NewSiteServiceClient(f.as(t, caller.Admin)).Evict(t.Context(), &slimcppb.EvictRequest{NodeId: "h/2"})
	if said := strings.Join(answer.GetNotes(), "\n"); err != nil || strings.Contains(said, "passed through") {
		t.Errorf("%q, %v", said, err)
	}
}

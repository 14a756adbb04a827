package northbound

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (f *fleet) diagnosis() *diagnose.Report {
	return diagnose.Fleet(diagnose.Input{View: f.view(), Now: f.clock})
}

// wantImpact checks the worst of the findings with a reason.
func wantImpact(t *testing.T, all diagnose.Findings, reason slimcppb.Reason, want diagnose.Impact) {
	t.Helper()
	if own := all.Where(func(f *diagnose.Finding) bool { return f.Reason == reason }); len(own) == 0 || own.Impact() != want {
		t.Errorf("%v has %v, want %v, among %q", reason, own.Impact(), want, all.Texts())
	}
}

func TestRecentWithdrawalIsNotOverdue(t *testing.T) {
	f := working(t)
	f.pass(time.Minute)
	f.withdraw("a/1", "app")
	f.pass(time.Second)
	wantImpact(t, f.diagnosis().Findings, slimcppb.Reason_REASON_REMOVAL_PENDING, diagnose.None)
}

func TestCutOffSiteWhoseLinkIsDownIsALoss(t *testing.T) {
	f := working(t)
	f.cutOff("a/1")
	f.cutLink("a", "b")
	wantImpact(t, f.diagnosis().Findings, slimcppb.Reason_REASON_GROUP_DISCONNECTED, diagnose.Loss)
}

func TestFullGroupIsAtRiskOnlyIfItsOwnNodeWaits(t *testing.T) {
	f := working(t)
	f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{SessionsPerGroup: 1}})
	f.lockOut("a/2", string(fsm.LimitSessionsPerGroup), true)
	for group, want := range map[string]diagnose.Impact{"a": diagnose.Unknown, "b": diagnose.None} {
		own := f.diagnosis().Findings.Where(func(f *diagnose.Finding) bool { return f.Subject.Name == group })
		wantImpact(t, own, slimcppb.Reason_REASON_LIMIT_REACHED, want)
	}
}

func TestOutageDoesNotHideAnotherCauseInItsGroup(t *testing.T) {
	f := working(t)
	f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{NamesPerNode: 1}})
	f.cutOff("a/1")
	wantImpact(t, f.diagnosis().Summary(), slimcppb.Reason_REASON_LIMIT_REACHED, diagnose.Unknown)
}

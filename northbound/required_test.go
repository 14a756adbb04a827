package northbound

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

func (f *fleet) require(service string, count uint32) {
	f.configure(&slimcppb.FleetConfig{RequiredServices: []*slimcppb.RequiredService{{Service: service, MinInstances: count}}})
}

func TestOnlyReachableInstancesCount(t *testing.T) {
	second := func(f *fleet) { f.register("a/2"); f.announce("a/2", "app") }
	for name, c := range map[string]struct {
		change  func(*fleet)
		missing int
		impact  diagnose.Impact
		cause   string
	}{
		"two":                             {change: second},
		"one":                             {func(*fleet) {}, 1, diagnose.Unknown, "has 1 reachable instance, and its rule asks for 2"},
		"none":                            {func(f *fleet) { f.withdraw("a/1", "app") }, 2, diagnose.Loss, "has 0 reachable instances"},
		"a node is silent":                {func(f *fleet) { second(f); f.silence("a/2") }, 1, diagnose.Unknown, "a/2 has one, but does not answer"},
		"a sidecar changes replicas":      {change: func(f *fleet) { second(f); f.cutOff("a/2") }},
		"a node is cut off":               {func(f *fleet) { second(f); f.cutOff("a/2"); f.clock = f.clock.Add(time.Minute) }, 1, diagnose.Unknown, "a/2 has one, but does not answer"},
		"a node has crashed, and is back": {func(f *fleet) { second(f); f.lose("a/2"); f.register("a/2") }, 1, diagnose.Unknown, "has 1"},
		"a withdrawal is not verified":    {func(f *fleet) { second(f); f.withdraw("a/2", "app") }, 1, diagnose.Unknown, "has 1"},
		"a group has no link":             {func(f *fleet) { f.register("c/1"); f.announce("c/1", "app") }, 1, diagnose.Unknown, "has no working link"},
		"a rule refuses one": {func(f *fleet) {
			f.announce("b/1", "app")
			f.addRule(&slimcppb.NameRule{Match: "org/*/*", Announce: groupList("a")})
		}, 1, diagnose.Unknown, "a rule refuses the one at node b/1"},
	} {
		f := working(t)
		f.require("org/ns/app", 2)
		c.change(f)
		report := diagnose.Faults(NewService(f.options()).diagnosisInput(f.view()))
		found := report.Findings.Where(func(f *diagnose.Finding) bool { return f.Reason == slimcppb.Reason_REASON_TOO_FEW_INSTANCES })
		if report.MissingInstances()["org/ns/app"] != c.missing || found.Impact() != c.impact || !strings.Contains(fmt.Sprint(found.Texts()), c.cause) {
			t.Errorf("%s: %v are missing, with the impact %v: %q", name, report.MissingInstances(), found.Impact(), found.Texts())
		}
	}
}

func TestGaugeCountsMissingInstances(t *testing.T) {
	f := working(t)
	f.require("org/ns/app", 2)
	withOne := f.metrics(t)
	f.withdraw("a/1", "app")
	scrape.WantRise(t, `slimcp_state_missing_instances{service="org/ns/app"}`, withOne, f.metrics(t))
}

func TestInstanceOfTheOnlyGroupIsReachable(t *testing.T) {
	f := serviceFleet(t, "a", "a", mesh())
	f.require("org/ns/svc", 1)
	if summary := f.convergence().GetSummary(); summary != nil {
		t.Error(summary)
	}
}

// A replica of the release before would store the setting without knowing it.
func TestMinInstancesNeedsTheUpgradeToBeFinalized(t *testing.T) {
	store := fsm.New()
	store.Apply(1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{{
		Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.OldestServedSchema}},
	}}})
	options := newFleet(t).options()
	options.Reader = &reader{store: store}
	config := ruled(false)
	config.RequiredServices = []*slimcppb.RequiredService{{Service: "org/ns/app", MinInstances: 1}}
	_, preview := NewService(options).PreviewFleetConfig(handlerContext(), &slimcppb.PreviewFleetConfigRequest{Config: config})
	_, change := NewService(options).ApplyFleetConfig(handlerContext(), &slimcppb.ApplyFleetConfigRequest{Config: config})
	for _, err := range []error{preview, change} {
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "finalize-upgrade") {
			t.Errorf("got %v", err)
		}
	}
}

func TestEndedInstanceOfACutOffNodeIsNotSaidToWork(t *testing.T) {
	f := working(t)
	f.register("a/2")
	f.announce("a/2", "only")
	f.confirmAll()
	f.cutOff("a/2")
	for record := range f.view().Instances(fsm.Name{C0: "org", C1: "ns", C2: "only"}) {
		query := diagnose.RouteQuery{Name: diagnose.NamePattern{Name: record.Name}, From: "b"}
		if trace := diagnose.TraceRoute(NewService(f.options()).diagnosisInput(f.view()), query); trace.Findings.Impact() == diagnose.Unknown {
			return
		}
	}
	t.Error("the route to the instance is not in doubt")
}

func TestOutageOfARefusedGroupAdvisesItsCredentials(t *testing.T) {
	f := working(t)
	f.lose("a/1")
	f.lockOut("a/1", "no_secret", false)
	if first := f.convergence().GetSummary().GetCauses()[0].GetFindings()[0]; !strings.Contains(first.GetRemedy(), "set its secret") {
		t.Error(first)
	}
}

func TestBareNameBesideAnInstanceIsNoSecondInstance(t *testing.T) {
	f := working(t)
	f.announce("a/1", "svc")
	f.announceID("a/1", 1)
	f.require("org/ns/svc", 2)
	if missing := f.diagnosis().MissingInstances(); missing["org/ns/svc"] != 1 {
		t.Errorf("%v are missing", missing)
	}
}

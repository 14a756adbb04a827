package northbound

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const unguarded = slimcppb.Reason_REASON_LINK_UNGUARDED

func guardedBy(mode string, trusted ...string) func(*fleet) {
	return func(f *fleet) {
		f.configure(&slimcppb.FleetConfig{Guard: &slimcppb.Guard{Trusted: trusted, Report: mode == "report"}})
	}
}

// withMTLS has the link from b to the sidecar of a.
func withMTLS(t *testing.T) *fleet {
	f := emptyMesh(t)
	f.registerWithLinkKey("a", "a.example.org:1")
	f.registerWithLinkKey("b", "")
	f.linkUp()
	return f
}

var refusedExport = &slimcppb.GuardRefusals{Tenant: "b", Reason: slimcppb.GuardReason_GUARD_REASON_EXPORT, Enforced: true, Count: 3, Example: `to "x/y/z"`}

var guardSituations = []Situation{{
	Name: "a hub terminates TLS itself", Reason: unguarded, Subject: "a~b", Impact: diagnose.Unknown, Colours: "a~b?", Node: "a/1",
	change: guardedBy("enforce", "a"),
}, {
	Name: "a hub has an old sidecar", Reason: unguarded, Subject: "a~b", Impact: diagnose.Unknown, Colours: "a~b?", Node: "a/1",
	build: withMTLS, change: guardedBy("enforce", "a"), report: &slimcppb.SidecarReport{Version: "0.5.0"},
}, {
	Name: "a hub has dialled a tenant under report", Reason: unguarded, Subject: "a~b", Quiet: true, Colours: "a~b?", Node: "b/1",
	build: withMTLS, change: guardedBy("report", "b"),
}, {
	Reason: slimcppb.Reason_REASON_TENANT_REFUSED, Subject: "b", Quiet: true, Node: "b/1",
	build: withMTLS, change: guardedBy("enforce", "a"), refusals: []*slimcppb.GuardRefusals{refusedExport},
}}

func TestRefusalsOfAllHubsAreOneFinding(t *testing.T) {
	f := twoHubs(t)
	guardedBy("enforce", "h", "i", "h")(f)
	options := f.options()
	options.Traffic = func(fsm.SessionName) *slimcppb.TrafficReport { // The tenants' sidecars say so too.
		past := &slimcppb.GuardRefusals{Tenant: "b", Reason: slimcppb.GuardReason_GUARD_REASON_EXPORT, Count: 9}
		return &slimcppb.TrafficReport{Refusals: []*slimcppb.GuardRefusals{refusedExport, past}}
	}
	service := NewService(options)
	got := diagnose.Fleet(service.diagnosisInput(f.view())).Findings.Where(func(f *diagnose.Finding) bool { return f.Reason != unguarded }).Texts()
	if len(got) != 1 || got[0] != `the guard has refused 6 messages of tenant b, since the destination is not exported to it (for example to "x/y/z")` {
		t.Errorf("the findings are %q", got)
	}
	series := scrape.Collect(t, service.Collectors()...).Series
	for labels, want := range map[string]float64{`"enforce",node_id="h/1"`: 3, `"report",node_id="i/1"`: 9, `"enforce",node_id="a/1"`: 0} {
		if got := series[`slimcp_guard_refusals_total{mode=`+labels+`,reason="export",tenant="b"}`]; got != want {
			t.Errorf("%s: %v, want %v", labels, got, want)
		}
	}
}

func TestExplainNamesTheGuard(t *testing.T) {
	f := oneHub(t)
	guardedBy("enforce", "x")(f)
	f.wantSaid(t, "a", "b", "it would pass tenant h")
	guardedBy("enforce", "a")(f)
	if _, text := diagnose.NewLinkObstacles(f.view()).Obstacle("h", "a"); !strings.Contains(text, "group a has no connected node with an external endpoint, and the guard") {
		t.Errorf("the obstacle is %q", text)
	}
}

func TestAHubThatIsNotTrustedGetsAWarning(t *testing.T) {
	for trusted, warned := range map[string]bool{"a": false, "misspelt": true} {
		f := withMTLS(t)
		f.registerWithLinkKey("c", "")
		f.linkUp()
		guardedBy("enforce", trusted)(f)
		got := diagnose.Fleet(NewService(f.options()).diagnosisInput(f.view())).Findings.Texts()
		if strings.Contains(strings.Join(got, "\n"), "several tenants dial group a") != warned {
			t.Errorf("with %s trusted, the findings are %q", trusted, got)
		}
	}
}

func (f *fleet) findingsWith(words string) diagnose.Findings {
	all := diagnose.Fleet(NewService(f.options()).diagnosisInput(f.view())).Findings
	return all.Where(func(f *diagnose.Finding) bool { return strings.Contains(f.Cause, words) })
}

func TestGuardThatTrustsNobodyNamesTheNearestGroup(t *testing.T) {
	const words = "no group in guard.trusted has a node"
	for mode, impact := range map[string]diagnose.Impact{"enforce": diagnose.Unknown, "report": diagnose.None} {
		for written, end := range map[string]string{
			"i h": "nearest group is i", "I": "nearest group is i", "the-platform": `names "the-platform"`,
		} {
			f := twoHubs(t)
			guardedBy(mode, written)(f)
			if got := f.findingsWith(words); len(got) != 1 || got.Impact() != impact || !strings.HasSuffix(got[0].Cause, end) {
				t.Errorf("with %q under %s the findings are %q, with the impact %v", written, mode, got.Texts(), got.Impact())
			}
		}
	}
	for name, f := range map[string]*fleet{"no group has joined": emptyMesh(t), "one hub has joined": oneHub(t)} {
		guardedBy("enforce", "h", "i")(f)
		if got := f.findingsWith(words); len(got) > 0 {
			t.Errorf("%s: %q", name, got.Texts())
		}
	}
}

func TestGroupInNoSegmentGetsAWarning(t *testing.T) {
	for neighbour, want := range map[string]int{"other": 1, "new": 0, "*": 0, "$group": 0} {
		f := newFleet(t, &slimcppb.Segment{Name: "of-" + strings.Trim(neighbour, "*"), Links: []*slimcppb.Adjacency{{Group: "hub", Neighbors: []string{neighbour}}}})
		f.registerWithLinkKey("new", "")
		if got := f.findingsWith("group new is in no segment"); len(got) != want || got.Impact() != diagnose.None {
			t.Errorf("beside a hub for %q the findings are %q", neighbour, got.Texts())
		}
	}
}

func TestOneMisspeltHubGetsAWarningEvenWithOneTenant(t *testing.T) {
	for written, want := range map[string]int{"A": 1, "not-there-yet": 0} {
		f := withMTLS(t)
		f.registerWithLinkKey("other-hub", "")
		guardedBy("report", "other-hub", written)(f)
		if got := f.findingsWith("is not trusted"); len(got) != want {
			t.Errorf("with %q trusted, the findings are %q", written, got.Texts())
		}
	}
}

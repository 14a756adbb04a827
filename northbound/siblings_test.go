package northbound

import (
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// chainWithSiblings is the chain b - a - c. a/1 is the gateway to b, a/2 that to c, and a/3 is none.
// Each node has an application with its own name.
func chainWithSiblings(t *testing.T) *fleet {
	f := newFleet(t, star("a"))
	f.register("a/1", gateway("a-ext:1"))
	f.register("a/2", gateway("a-ext:1"))
	f.register("a/3", inner())
	f.register("b/1", inner())
	f.register("c/1", inner())
	f.claim("a/1", f.link("a", "b"))
	f.claim("a/2", f.link("a", "c"))
	for _, id := range []string{"a/1", "a/2", "a/3", "b/1", "c/1"} {
		f.announce(id, strings.ReplaceAll(id, "/", ""))
	}
	f.confirmAll()
	return f
}

// faulty lists the announced names of some applications, and counts some more.
func (f *fleet) faulty(sibling string, more int, apps ...string) fsm.FaultyRoutes {
	routes := fsm.FaultyRoutes{Count: uint64(len(apps) + more), Siblings: []string{sibling}}
	for record := range f.view().Names() {
		if slices.Contains(apps, record.Name.C2) {
			routes.Names = append(routes.Names, record.Name)
		}
	}
	return routes
}

func (f *fleet) setSiblingFaults(id string, faults fsm.SiblingFaults) {
	faults.Index = f.view().Index()
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_SetSiblingFaults{SetSiblingFaults: &slimcppb.SetSiblingFaults{NodeId: id, Faults: faults.Proto()}}})
}

func TestExplainFailsWhereASiblingRouteOnThePathIsFaulty(t *testing.T) {
	type faults = fsm.SiblingFaults
	const intoA3 = " a>a3 a/1>a3 b>a3" // After a cut, a/1 would keep its routes to a/3, and look well.
	for name, c := range map[string]struct {
		node   string
		faults func(f *fleet) faults
		fail   string // the application a2-later on a/2 starts after the look
	}{
		"in the caller's group": {"a/3", func(f *fleet) faults { return faults{Missing: f.faulty("a/1", 0, "b1")} },
			"a>b1 a/3>b1" + intoA3},
		"in a transit group": {"a/1", func(f *fleet) faults { return faults{Missing: f.faulty("a/2", 0, "c1")} },
			"a>a2-later a>c1 a/1>a2-later a/1>c1 b>a2-later b>c1"},
		"in the name's group": {"a/2", func(f *fleet) faults { return faults{Missing: f.faulty("a/3", 0, "a3")} }, "a>a3 a/2>a3 c>a3"},
		"beyond the listed names": {"a/3", func(f *fleet) faults { return faults{Missing: f.faulty("a/1", 1, "a1")} },
			"a>a1 a>b1 a/3>a1 a/3>b1" + intoA3},
		"a stale route": {"a/1", func(f *fleet) faults { return faults{Stale: f.faulty("a/9", 0, "c1")} }, "a>c1 a/1>c1 b>c1"},
		"a pinned text": {"a/1", func(f *fleet) faults { return faults{Stale: f.faulty("a/1", 0, "b1", "a1")} },
			"a>a1 a/2>a1 a/3>a1 c>a1 a>b1 a/2>b1 a/3>b1 c>b1"},
		"pinned texts beyond the listed ones": {"a/2", func(f *fleet) faults { return faults{Stale: f.faulty("a/2", 1, "a2")} },
			"a>a2 a/1>a2 a/3>a2 b>a2 a>a2-later a/1>a2-later a/3>a2-later b>a2-later a>c1 a/1>c1 a/3>c1 b>c1"},
		"stale routes beyond the listed ones": {"a/2", func(f *fleet) faults { return faults{Stale: f.faulty("a/9", 1, "b1")} },
			"a>a1 a>a2 a>a2-later a>a3 a>b1 a/2>a1 a/2>a2 a/2>a2-later a/2>a3 a/2>b1 c>a1 c>a2 c>a2-later c>a3 c>b1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := chainWithSiblings(t)
			f.setSiblingFaults(c.node, c.faults(f))
			f.announce("a/2", "a2-later")
			f.confirmAll()
			for _, from := range []string{"a", "a/1", "a/2", "a/3", "b", "c"} {
				for _, app := range []string{"a1", "a2", "a2-later", "a3", "b1", "c1"} {
					want := slimcppb.Reason_REASON_UNSPECIFIED
					if slices.Contains(strings.Fields(c.fail), from+">"+app) {
						want = slimcppb.Reason_REASON_SIBLING_ROUTES
					}
					f.wantVerdict(t, app, from, want)
				}
			}
		})
	}
}

func TestExplainChecksThePathBackInsideAGroup(t *testing.T) {
	f := chainWithSiblings(t)
	f.setSiblingFaults("a/1", fsm.SiblingFaults{Missing: f.faulty("a/2", 0, "a2")})
	f.wantVerdict(t, "a1", "a/2", slimcppb.Reason_REASON_UNSPECIFIED)
	for caller, want := range map[string]slimcppb.Reason{"2": slimcppb.Reason_REASON_SIBLING_ROUTES, "3": slimcppb.Reason_REASON_UNSPECIFIED} {
		request := &slimcppb.ExplainRouteRequest{Name: "org/ns/a1", Group: "a/" + caller, Caller: "org/ns/a" + caller}
		answer, err := NewService(f.options()).ExplainRoute(handlerContext(), request)
		if err != nil || answer.GetReason() != want || !slices.Contains(answer.GetLines(), "the way back, from node a/1:") {
			t.Errorf("for a caller on a/%s: %v, %v", caller, answer, err)
		}
	}
}

func TestExplainChecksThePathBackToTheCallerOnTheNamedNode(t *testing.T) {
	f := chainWithSiblings(t)
	request := &slimcppb.ExplainRouteRequest{Name: "org/ns/a1", Group: "a/3", Caller: "org/ns/a2"}
	answer, err := NewService(f.options()).ExplainRoute(handlerContext(), request)
	if err != nil || answer.GetWorks() || !slices.Contains(answer.GetLines(), "the caller org/ns/a2 is not announced at a/3, so no reply can reach it") {
		t.Errorf("an instance on a sibling stands for the caller: %v, %v", answer, err)
	}
}

// No look finds a cut between two siblings while one of them does not answer.
func TestExplainWarnsOfAStepFromOrToASilentSibling(t *testing.T) {
	f := chainWithSiblings(t)
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Observed{Observed: &slimcppb.Observed{NodeId: "a/1", Session: f.sessions["a/1"].name, Silent: new(true)}}})
	f.wantVerdict(t, "a3", "b", slimcppb.Reason_REASON_NODE_SILENT)
	f.wantVerdict(t, "b1", "a/3", slimcppb.Reason_REASON_NODE_SILENT)
	f.wantVerdict(t, "a1", "b", slimcppb.Reason_REASON_NODE_SILENT) // It would not report the end of that instance.
	f.wantVerdict(t, "c1", "a/2", slimcppb.Reason_REASON_UNSPECIFIED)
	f.wantVerdict(t, "c1", "a/3", slimcppb.Reason_REASON_NODE_SILENT) // It may keep a stale route to a/1.
}

func TestPinnedTextConcernsAllInstancesOfItsService(t *testing.T) {
	f := chainWithSiblings(t)
	listed := f.faulty("a/1", 0, "b1")
	listed.Names[0].ID = fsm.InstanceID{1}
	f.setSiblingFaults("a/1", fsm.SiblingFaults{Stale: listed})
	f.wantVerdict(t, "b1", "a/3", slimcppb.Reason_REASON_SIBLING_ROUTES)
}

func TestStatusNamesANodeThatListsAPinnedText(t *testing.T) {
	f := chainWithSiblings(t)
	f.setSiblingFaults("a/1", fsm.SiblingFaults{Stale: f.faulty("a/1", 0, "b1")})
	status := f.convergence()
	if status.GetConverged() || len(status.GetCauses()) != 1 || status.GetCauses()[0].GetImpact() != slimcppb.Impact_IMPACT_UNKNOWN {
		t.Fatalf("the status is %v", status)
	}
	for _, words := range []string{"node a/1 knows org/ns/b1/", "only by the text of a pinned route", "delete the pod of a/1"} {
		if !strings.Contains(status.GetLines()[0], words) {
			t.Errorf("%q lacks %q", status.GetLines()[0], words)
		}
	}
}

func TestStatusAndMetricNameFaultySiblingRoutes(t *testing.T) {
	f := chainWithSiblings(t)
	if status := f.convergence(); !status.GetConverged() {
		t.Fatalf("without faults: %v", status)
	}
	f.setSiblingFaults("a/3", fsm.SiblingFaults{Missing: f.faulty("a/1", 0, "a1")})
	fewer := f.metrics(t)
	f.setSiblingFaults("a/3", fsm.SiblingFaults{Missing: f.faulty("a/1", 40, "a1"), Stale: f.faulty("a/9", 0, "c1")})
	status := f.convergence()
	if status.GetConverged() || len(status.GetCauses()) == 0 || status.GetCauses()[0].GetReason() != slimcppb.Reason_REASON_SIBLING_ROUTES {
		t.Fatalf("with faults: %v", status)
	}
	for _, words := range []string{"node a/3 has no route to a/1 for org/ns/a1/", "and 40 more", "stale route to a/9 for org/ns/c1/",
		"as far as can be told while a/9 is not connected", "restart the nodes of group a, lowest id first, and drain each for its restart",
		"max_connection_age: 100y", "at a site of pods, delete the pod of a/3; elsewhere"} {
		if !strings.Contains(status.GetLines()[0], words) {
			t.Errorf("%q lacks %q", status.GetLines()[0], words)
		}
	}
	if got := f.metrics(t).Series[`slimcp_state_faulty_sibling_routes{node_id="a/3"}`]; got != 42 {
		t.Errorf("the metric is %v, want 42", got)
	}
	scrape.WantRise(t, `slimcp_state_faulty_sibling_routes{node_id="a/3"}`, fewer, f.metrics(t))
	f.setSiblingFaults("a/3", fsm.SiblingFaults{Stale: f.faulty("a/1", 0, "c1")})
	if line := f.convergence().GetLines()[0]; strings.Contains(line, "no stream") {
		t.Errorf("a sibling whose list was read is in doubt: %q", line)
	}
	if line := f.convergence().GetLines()[0]; !strings.Contains(line, "a broadcast without a topic") || !strings.Contains(line, "a new topic") {
		t.Errorf("a stale route to a running sibling does not hint at broadcasts: %q", line)
	}
	f.lose("a/3")
	if lines := f.convergence().GetLines(); slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, "lowest id") }) {
		t.Errorf("a node without a stream is judged: %q", lines)
	}
}

func TestAFullListOfSiblingsMayLackTheOneOnThePath(t *testing.T) {
	for count, want := range map[int]slimcppb.Reason{
		fsm.MaxFaultyRoutes - 1: slimcppb.Reason_REASON_UNSPECIFIED, fsm.MaxFaultyRoutes: slimcppb.Reason_REASON_SIBLING_ROUTES,
	} {
		f := chainWithSiblings(t)
		missing := f.faulty("a/9", 0, "b1")
		missing.Siblings = slices.Repeat(missing.Siblings, count)
		f.setSiblingFaults("a/3", fsm.SiblingFaults{Missing: missing})
		f.wantVerdict(t, "b1", "a/3", want)
	}
}

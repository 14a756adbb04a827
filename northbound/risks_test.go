package northbound

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// wantRisk checks that status and the metric show a risk, as a warning with some words in it.
func (f *fleet) wantRisk(t *testing.T, reason slimcppb.Reason, words string) {
	t.Helper()
	causes := f.convergence().GetCauses()
	if !slices.ContainsFunc(causes, func(c *slimcppb.Cause) bool {
		return c.GetReason() == reason && c.GetWarning() && strings.Contains(c.GetMessages()[0], words)
	}) {
		t.Errorf("no warning %v with %q in %v", reason, words, causes)
	}
	if count := NewService(f.options()).countDiagnosis().riskFindingsByReason[reason]; count != 1 {
		t.Errorf("the metric counts %d of %v", count, reason)
	}
}

// wantVerdict checks why messages from a group do not arrive; REASON_UNSPECIFIED if they do.
func (f *fleet) wantVerdict(t *testing.T, name, group string, reason slimcppb.Reason) {
	t.Helper()
	answer, err := NewService(f.options()).ExplainRoute(handlerContext(), &slimcppb.ExplainRouteRequest{Name: "org/ns/" + name, Group: group})
	if err != nil || answer.GetReason() != reason || answer.GetWorks() != (reason == slimcppb.Reason_REASON_UNSPECIFIED) {
		t.Errorf("%s from group %s: %v, %v; want %v", name, group, answer, err, reason)
	}
}

// working is a fleet in which b/1 reaches the application of a/1.
func working(t *testing.T) *fleet {
	t.Helper()
	f, link := twoGroups(t)
	f.announce("a/1", "app")
	f.claim("a/1", link)
	f.reconciled("b/1", nil)
	f.wantVerdict(t, "app", "b", slimcppb.Reason_REASON_UNSPECIFIED)
	return f
}

func TestRiskOfASiteThatIsDown(t *testing.T) {
	f := working(t)
	healthy := f.metrics(t)
	f.lose("a/1")
	f.wantRisk(t, slimcppb.Reason_REASON_GROUP_DISCONNECTED, "group a has no connected node")
	f.wantRisk(t, slimcppb.Reason_REASON_LINK_END_GONE, "node a/1 at its end")
	f.wantVerdict(t, "app", "b", slimcppb.Reason_REASON_LINK_END_GONE)
	if answer, err := f.operator(t).ExplainLink(t.Context(), &slimcppb.ExplainLinkRequest{GroupA: "a", GroupB: "b"}); err != nil || answer.GetWorks() {
		t.Errorf("the link of a group without a connected node: %v, %v", answer, err)
	}
	f.depart("a/1")
	f.wantRisk(t, slimcppb.Reason_REASON_GROUP_DISCONNECTED, "group a has no connected node")
	scrape.WantRise(t, `slimcp_state_delivery_risks{reason="group_disconnected"}`, healthy, f.metrics(t))
}

func TestLinkWorksWhileItsAcceptingEndHasOnlyLostItsReplica(t *testing.T) {
	f := working(t)
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
		Session: f.sessions["a/1"].name, Reason: slimcppb.LossReason_LOSS_REASON_UNREACHABLE,
	}}})
	f.wantVerdict(t, "app", "b", slimcppb.Reason_REASON_UNSPECIFIED)
}

func TestRiskOfStaleRoutes(t *testing.T) {
	f := working(t)
	for link, words := range map[string]string{"former": "keepalive on its server", f.link("a", "b").ID: "arrive twice"} {
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_NodeReconciled{NodeReconciled: &slimcppb.NodeReconciled{
			NodeId: "b/1", Session: f.sessions["b/1"].name, StaleLinks: []string{link},
		}}})
		f.wantRisk(t, slimcppb.Reason_REASON_ROUTE_STALE, words)
		f.wantVerdict(t, "app", "b", slimcppb.Reason_REASON_ROUTE_STALE)
		if !f.convergence().GetConverged() {
			t.Error("a warning has changed the verdict of status")
		}
	}
}

func TestRiskOfAHungNode(t *testing.T) {
	f, link := twoGroups(t)
	f.register("b/2", inner())
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Observed{Observed: &slimcppb.Observed{
		NodeId: "b/1", Session: f.sessions["b/1"].name, Silent: new(true), HungLinks: []string{link.ID},
	}}})
	f.wantRisk(t, slimcppb.Reason_REASON_NODE_HUNG, "node b/1 hangs in a dial to http://a-ext:1")
	f.wantRisk(t, slimcppb.Reason_REASON_NODE_HUNG, "tls_version")
	f.lose("b/1")
	f.depart("b/1")
	f.wantRisk(t, slimcppb.Reason_REASON_NODE_HUNG, "node b/2 does not dial")
}

func TestRiskOfAPathOfMoreThanSixNodes(t *testing.T) {
	chain := &slimcppb.Segment{Name: "chain"}
	for i := 1; i < 7; i++ {
		chain.Links = append(chain.Links, &slimcppb.Adjacency{Group: fmt.Sprint("g", i), Neighbors: []string{fmt.Sprint("g", i+1)}})
	}
	f := newFleet(t, chain)
	for i := 1; i <= 7; i++ {
		f.register(fmt.Sprintf("g%d/1", i), gateway(fmt.Sprintf("g%d:1", i)))
	}
	for link := range f.view().Links() {
		f.claim(link.EndpointNode, link)
	}
	announce := func(id, name string) {
		f.announce(id, name)
		for node := range f.view().Nodes() {
			f.reconciled(node.ID, nil)
		}
	}
	announce("g6/1", "sixth")
	f.wantVerdict(t, "sixth", "g1", slimcppb.Reason_REASON_UNSPECIFIED)
	if warnings := f.convergence().GetWarnings(); len(warnings) > 0 {
		t.Errorf("warnings for six nodes: %q", warnings)
	}
	announce("g7/1", "seventh")
	f.wantVerdict(t, "seventh", "g1", slimcppb.Reason_REASON_PATH_TOO_LONG)
	f.wantRisk(t, slimcppb.Reason_REASON_PATH_TOO_LONG, "from group g1 to org/ns/seventh/NULL_COMPONENT would pass 7 nodes")

	// An application that is not on its group's gateway is one node further away.
	f.register("g6/2", inner())
	announce("g6/2", "behind")
	f.wantVerdict(t, "behind", "g1", slimcppb.Reason_REASON_PATH_TOO_LONG)
	f.wantVerdict(t, "behind", "g2", slimcppb.Reason_REASON_UNSPECIFIED)
	f.register("g2/2", inner())
	f.wantVerdict(t, "behind", "g2", slimcppb.Reason_REASON_PATH_TOO_LONG)
}

func TestAStaleRouteOfAnyNodeOnThePathIsARisk(t *testing.T) {
	f := chainWithSiblings(t)
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_NodeReconciled{NodeReconciled: &slimcppb.NodeReconciled{
		NodeId: "a/2", Session: f.sessions["a/2"].name, StaleLinks: []string{f.link("a", "c").ID},
	}}})
	f.wantVerdict(t, "b1", "a", slimcppb.Reason_REASON_ROUTE_STALE) // Its gateway is a/1.
	f.wantVerdict(t, "a3", "a", slimcppb.Reason_REASON_ROUTE_STALE)
	f.wantVerdict(t, "b1", "b", slimcppb.Reason_REASON_UNSPECIFIED)
}

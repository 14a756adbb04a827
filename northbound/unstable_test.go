package northbound

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestStatusNamesTheKeepaliveOfALinkThatIsLostAgainAndAgain(t *testing.T) {
	const setting = "enforce_node_connection.groups.GROUP.keepalive"
	f := working(t)
	named := func() bool {
		return slices.ContainsFunc(f.convergence().GetCauses(), func(c *slimcppb.Cause) bool {
			return c.GetReason() == slimcppb.Reason_REASON_LINK_UNSTABLE && c.GetWarning() && strings.Contains(c.GetMessages()[0], setting)
		})
	}
	for i := range 3 {
		if named() {
			t.Fatalf("status warns after %d losses", i)
		}
		for _, seen := range []*slimcppb.LinkObservation{
			{Seen: &slimcppb.LinkObservation_Down{Down: "reset"}}, {Seen: &slimcppb.LinkObservation_Up{Up: "1"}},
		} {
			seen.LinkId, seen.Revision = f.link("a", "b").ID, f.link("a", "b").SourceRevision
			f.apply(&slimcppb.Command{Payload: &slimcppb.Command_Observed{Observed: &slimcppb.Observed{
				NodeId: "b/1", Session: f.sessions["b/1"].name, Links: []*slimcppb.LinkObservation{seen},
			}}})
		}
	}
	answer, err := f.operator(t).ExplainLink(t.Context(), &slimcppb.ExplainLinkRequest{GroupA: "a", GroupB: "b"})
	if !named() || err != nil || !strings.Contains(strings.Join(answer.GetLines(), "\n"), setting) {
		t.Fatalf("status says %v, and explain %v, %v", f.convergence(), answer, err)
	}
	if f.lose("a/1"); named() {
		t.Error("the line is blamed while a node is away")
	}
	if f.register("a/1", gateway("a-ext:1")); !named() {
		t.Error("a reconnect has ended the warning")
	}
	if f.clock = f.clock.Add(10 * time.Minute); named() {
		t.Error("the warning does not end")
	}
}

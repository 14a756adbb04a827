package northbound

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// chainOf links each group, a letter, with the next.
func chainOf(groups string) *slimcppb.Segment {
	chain := &slimcppb.Segment{Name: "chain"}
	for i := 1; i < len(groups); i++ {
		chain.Links = append(chain.Links, &slimcppb.Adjacency{Group: groups[i-1 : i], Neighbors: []string{groups[i : i+1]}})
	}
	return chain
}

// a is next to the instance in b, but b passes the first message on to the one at the far end.
func TestStatusNamesAFirstMessageThatPassesTooManyNodes(t *testing.T) {
	for groups, want := range map[string]bool{"abcdef": false, "abcdefg": true} {
		f := serviceFleet(t, groups, "b"+groups[len(groups)-1:], chainOf(groups))
		warnings := strings.Join(f.convergence().GetWarnings(), "\n")
		if strings.Contains(warnings, "first messages of sessions from group a to org/ns/svc") != want {
			t.Errorf("the warnings for the chain %s are %q", groups, warnings)
		}
	}
}

func TestExplainFollowsAFirstMessageFromInstanceToInstance(t *testing.T) {
	f := serviceFleet(t, "abcde", "cd", chainOf("abcdea"))
	var instances fsm.FaultyRoutes
	for record := range f.view().Names() {
		instances.Count, instances.Names = instances.Count+1, append(instances.Names, record.Name)
	}
	instances.Siblings = []string{"d/9"}
	f.wantVerdict(t, "svc", "a", slimcppb.Reason_REASON_UNSPECIFIED)
	f.setSiblingFaults("d/1", fsm.SiblingFaults{Stale: instances})
	wanted := diagnose.RouteQuery{Name: diagnose.NamePattern{Name: instances.Names[0], AnyInstance: true}, From: "a"}
	if got := diagnose.TraceRoute(diagnose.Input{View: f.view()}, wanted).Findings; len(got) != 1 || got[0].Subject.Name != "d/1" {
		t.Errorf("the first message is misled by %v", got.Texts())
	}
	f.wantVerdict(t, "svc", "a", slimcppb.Reason_REASON_SIBLING_ROUTES)
}

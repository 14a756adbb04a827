package northbound

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// TestNamesAreNotReworded: a group, node or segment may be called as our word for groups.
func TestNamesAreNotReworded(t *testing.T) {
	for text, want := range map[string]string{
		"group group has no connected node":                         "domain group has no connected node",
		"groups group and groups have no connected node":            "domains group and groups have no connected node",
		"neither group group nor group x has a connected node":      "neither domain group nor domain x has a connected node",
		"group a has (group group has: the names differ by case)":   "domain a has (domain group has: the names differ by case)",
		"no segment links groups a and group, group b is alone":     "no segment links domains a and group, domain b is alone",
		"the topology links groups a, group, b":                     "the topology links domains a, group, b",
		"in segment group: group x has no node":                     "in segment group: domain x has no node",
		"in segments a, group and b":                                "in segments a, group and b",
		"node group is gone; its group: x":                          "node group is gone; its domain: x",
		"the topology no longer links the groups":                   "the topology no longer links the domains",
		"group must not be empty":                                   "domain must not be empty",
		`malformed id: group "*" is reserved`:                       `malformed id: domain "*" is reserved`,
		"groups between them have no node, or nothing links them":   "domains between them have no node, or nothing links them",
		"there is no way from group group to group groups within s": "there is no way from domain group to domain groups within s",
		"the last node of group group left":                         "the last node of domain group left",
		"link l of groups group and x is pending: group x waits":    "link l of domains group and x is pending: domain x waits",
	} {
		if got := replaceGroupWithDomain(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

// TestAnswersAreInTheWordsOfTheTool: slimctl calls groups domains, in errors, reasons
// and explanations; the names of groups stay what they are.
func TestAnswersAreInTheWordsOfTheTool(t *testing.T) {
	f := newFleet(t)
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_AddEdge{AddEdge: &slimcppb.AddEdge{Segment: "default", GroupA: "group-1", GroupB: "x"}}})
	f.register("group-1/1")
	for agent, word := range map[string]string{"tonic/0.14.6": "domain", "slimctl/1": "domain", "slim-cp": "group", "": "group"} {
		var options []grpc.DialOption
		if agent != "" {
			options = append(options, grpc.WithUserAgent(agent))
		}
		connection := connect(t, NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{})), options...)
		plane, cluster := controlplanepb.NewControlPlaneServiceClient(connection), slimcppb.NewClusterServiceClient(connection)
		_, err := plane.AddTopologyLink(t.Context(), &controlplanepb.AddTopologyLinkRequest{DomainA: "a", DomainB: "*"})
		wantStatus(t, err, codes.InvalidArgument, `malformed id: `+word+` "*" is reserved`)
		operator := &client{ControlPlaneServiceClient: plane}
		links := operator.links(t, "", "")
		if want := word + " x has no connected node"; len(links) != 1 || links[0].GetStatusMsg() != want || links[0].GetSourceNodeId() != "group-1" {
			t.Errorf("%q: links %v, want %q", agent, links, want)
		}
		answer, err := cluster.ExplainLink(t.Context(), &slimcppb.ExplainLinkRequest{GroupA: "group-1", GroupB: "x"})
		if text := strings.Join(answer.GetLines(), "; "); err != nil || !strings.Contains(text, word+"s group-1 and x") {
			t.Errorf("%q: %s, %v", agent, text, err)
		}
	}
}

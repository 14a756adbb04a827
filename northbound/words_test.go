package northbound

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// Upstream's fixed texts have the caller's word for a group, and names stay as they were typed.
func TestUpstreamsTextsHaveTheWordsOfTheTool(t *testing.T) {
	f := newFleet(t)
	for agent, want := range map[string][2]string{
		"tonic/0.14.6": {"domain_a and domain_b are both 'my group': a domain cannot be linked with itself", "domain 'domain_name' has no registered nodes"},
		"slimctl":      {"domain_a and domain_b are both 'my group': a domain cannot be linked with itself", "domain 'domain_name' has no registered nodes"},
		"slim-cp":      {"the groups are both 'my group': a group cannot be linked with itself", "group 'domain_name' has no registered nodes"},
	} {
		server := NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{}))
		plane := controlplanepb.NewControlPlaneServiceClient(connect(t, server, grpc.WithUserAgent(agent)))
		_, err := plane.AddTopologyLink(t.Context(), &controlplanepb.AddTopologyLinkRequest{DomainA: "my group", DomainB: "my group"})
		wantStatus(t, err, codes.InvalidArgument, want[0])
		_, err = plane.RemoveSegment(t.Context(), &controlplanepb.RemoveSegmentRequest{Name: "a group of domain_name"})
		wantStatus(t, err, codes.NotFound, "segment 'a group of domain_name' not found")
		added, err := plane.AddTopologyLink(t.Context(), &controlplanepb.AddTopologyLinkRequest{DomainA: "domain_name", DomainB: "x"})
		if warnings := added.GetWarnings(); err != nil || len(warnings) != 2 || warnings[0][:len(want[1])] != want[1] {
			t.Errorf("%s: the warnings are %q, with the error %v", agent, warnings, err)
		}
	}
}

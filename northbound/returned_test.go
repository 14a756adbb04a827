package northbound

import (
	"testing"

	"google.golang.org/grpc/metadata"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Without a quorum, an operator wants to know which sites keep their links.
func TestANodeThatReturnsWithoutAQuorumKeepsItsSidecar(t *testing.T) {
	f, _ := twoGroups(t)
	f.hold("a/1")
	f.lose("a/1")
	options := f.options()
	options.Provisional = func() []string { return []string{"a/1", "new/1"} }
	lists := slimcppb.NewRowServiceClient(dial(t, options).connection)
	nodes, err := collect(metadata.AppendToOutgoingContext(t.Context(), ConsistencyKey, Stale), lists.ListNodeRows, &controlplanepb.NodeListRequest{})
	if err != nil || len(nodes) != 3 {
		t.Fatalf("%v, %v", nodes, err)
	}
	if known := nodes[0]; known.GetState() != "CONNECTED" || known.GetSidecarVersion() != "unknown" || len(known.GetMarks()) > 0 {
		t.Errorf("the known node: %v", known)
	}
	if added := nodes[2]; added.GetState() != "CONNECTED" || added.GetSidecarVersion() != "" {
		t.Errorf("the new node: %v", added)
	}
}

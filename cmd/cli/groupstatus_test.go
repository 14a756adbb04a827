package cli

import (
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// alphaStub lists the two nodes of the group alpha. The first connected of them are connected.
type alphaStub struct {
	stub
	connected int
	// sidecars has a bit for each node with a sidecar, and down for each of those that has gone down.
	sidecars, down byte
}

func (s *alphaStub) ListNodes(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[controlplanepb.NodeEntry]) error {
	stream.SetTrailer(metadata.Pairs("slimcp-held-bin", string([]byte{s.sidecars}), "slimcp-down-bin", string([]byte{s.down})))
	for i, id := range []string{"alpha/gateway-1", "alpha/gateway-2"} {
		node := &controlplanepb.NodeEntry{Id: id, Domain: "alpha", Status: controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED}
		if i < s.connected {
			node.Status = controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
		}
		if err := stream.Send(node); err != nil {
			return err
		}
	}
	return nil
}

func TestGroupListShowsEachGroupsStatus(t *testing.T) {
	isolate(t)
	for want, server := range map[string]*alphaStub{
		"CONNECTED": {connected: 2}, "CONNECTED (1 of 2)": {connected: 1, sidecars: 0b11}, "CUT OFF": {sidecars: 0b10}, "DOWN": {},
	} {
		got := runLine(t, serve(t, server), "group list", ExitDone).stdout
		if !regexp.MustCompile(`(?m)^  alpha .* 2 +` + regexp.QuoteMeta(want) + `\n  delta .* 0 +-$`).MatchString(got) {
			t.Errorf("want %s:\n%s", want, got)
		}
	}
}

func TestListsCallAHubWithoutPowerDown(t *testing.T) {
	isolate(t)
	server := serve(t, &alphaStub{sidecars: 0b11, down: 0b11})
	for line, want := range map[string]string{"group list": " DOWN\n", "node list": "DISCONNECTED (down)"} {
		if got := runLine(t, server, line, ExitDone).stdout; !strings.Contains(got, want) || strings.Contains(strings.ToLower(got), "cut off") {
			t.Errorf("%s lacks %q, or says cut off:\n%s", line, want, got)
		}
	}
}

func TestAGroupIsCutOffIfAnyOfItsNodesIs(t *testing.T) {
	isolate(t)
	for _, down := range []byte{0b01, 0b10} {
		wantParts(t, runLine(t, serve(t, &alphaStub{sidecars: 0b11, down: down}), "group list", ExitDone).stdout, " CUT OFF\n")
	}
}

// The group delta has no node, so its status "-" sorts before that of alpha.
func TestGroupListSortsByStatusInJSON(t *testing.T) {
	isolate(t)
	got := runLine(t, serve(t, &alphaStub{}), "group list --sort status -o json", ExitDone).stdout
	if delta := strings.Index(got, `"delta"`); delta < 0 || delta > strings.Index(got, `"alpha"`) {
		t.Errorf("delta is not first:\n%s", got)
	}
}

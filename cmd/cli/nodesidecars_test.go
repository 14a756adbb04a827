package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// heldStub is a replica whose first three nodes of four have a sidecar.
type heldStub struct{ stub }

func (s *heldStub) ListNodes(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[controlplanepb.NodeEntry]) error {
	stream.SetTrailer(metadata.Pairs("slimcp-held-bin", "\x07"))
	for _, id := range []string{"a/current", "a/older", "a/unheard", "a/without"} {
		if err := stream.Send(&controlplanepb.NodeEntry{Id: id, Status: controlplanepb.NodeStatus_NODE_STATUS_CONNECTED}); err != nil {
			return err
		}
	}
	return nil
}

// reportingStub has also heard of two of the sidecars.
type reportingStub struct{ heldStub }

func (*reportingStub) ListSidecars(_ *slimcppb.ListSidecarsRequest, stream grpc.ServerStreamingServer[slimcppb.SidecarEntry]) error {
	for id, version := range map[string]string{"a/current": "0.5.0", "a/older": ""} {
		if err := stream.Send(&slimcppb.SidecarEntry{NodeId: id, Sidecar: &slimcppb.SidecarReport{Version: version}}); err != nil {
			return err
		}
	}
	return nil
}

func TestWideListOfNodesHasTheVersionsOfSidecars(t *testing.T) {
	isolate(t)
	for want, replica := range map[string]services{"0.5.0 <=0.4.0 unknown -": &reportingStub{}} {
		got := run(t, Options{}, "node", "list", "-o", "wide", "--server", serve(t, replica))
		var versions []string
		for line := range strings.Lines(got.stdout) {
			if cells := strings.Fields(line); strings.Contains(line, "a/") {
				versions = append(versions, cells[len(cells)-1])
			}
		}
		if got.code != ExitDone || strings.Join(versions, " ") != want {
			t.Errorf("want the versions %s, got %+v", want, got)
		}
	}
}

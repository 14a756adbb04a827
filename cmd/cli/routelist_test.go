package cli

import (
	"io"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// breakingStub sends many routes, and then fails as a replica that dies.
type breakingStub struct{ stub }

func (*breakingStub) ListRoutes(_ *controlplanepb.RouteListRequest, stream controlplanepb.ControlPlaneService_ListRoutesServer) error {
	for range 5000 {
		if err := stream.Send(&controlplanepb.RouteEntry{SourceNodeId: "lost/node", Status: controlplanepb.RouteStatus_ROUTE_STATUS_APPLIED}); err != nil {
			return err
		}
	}
	return status.Error(codes.Unavailable, io.ErrUnexpectedEOF.Error())
}

func TestAListThatBreaksOffPrintsNothingOfIt(t *testing.T) {
	isolate(t)
	broken, whole := serve(t, &breakingStub{}), serve(t, &stub{})
	for _, f := range output.Formats() {
		if got := runLine(t, broken, "route list -o "+f, exit.Failed).Stdout; got != "" {
			t.Errorf("-o %s prints %.80q", f, got)
		}
		if got, want := runLine(t, broken+","+whole, "route list -o "+f, exit.Done).Stdout, runLine(t, whole, "route list -o "+f, exit.Done).Stdout; got != want {
			t.Errorf("-o %s prints %.200q after a failover, want %.200q", f, got, want)
		}
	}
}

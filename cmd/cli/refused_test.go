package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// refusing is a control plane with one announcement that a rule refuses, and a route that failed.
type refusing struct {
	stub
	slimcppb.UnimplementedFleetServiceServer
}

func (*refusing) ListRoutes(_ *controlplanepb.RouteListRequest, stream controlplanepb.ControlPlaneService_ListRoutesServer) error {
	for source, app := range map[string]string{"*": "stolen", "a/1": "broken"} {
		err := stream.Send(&controlplanepb.RouteEntry{
			SourceNodeId: source, DestNodeId: "c/0", Name: name("org", "ns", app, nil), Status: controlplanepb.RouteStatus_ROUTE_STATUS_FAILED,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (*refusing) ListNames(context.Context, *slimcppb.ListNamesRequest) (*slimcppb.ListNamesResponse, error) {
	return &slimcppb.ListNamesResponse{Names: []*slimcppb.NameInfo{{Name: "org/ns/stolen", Rule: "org/ns/*", Refusal: "group c\x1b may not"}}}, nil
}

func TestListsShowRefusedAnnouncements(t *testing.T) {
	isolate(t)
	server := serve(t, &refusing{})
	routes := runLine(t, server, "route list", exit.Done).Stdout
	clitest.WantParts(t, routes, "Routes: 0 applied, and 1 refused announcement(s); --all also shows 1 failed\n", "org/ns/stolen", "FAILED")
	if strings.Contains(routes, "broken") {
		t.Errorf("a failed route is shown without --all:\n%s", routes)
	}
	clitest.WantParts(t, runLine(t, server, "name list", exit.Done).Stdout, "RULE", "org/ns/*", `org/ns/stolen: group c\x1b may not`)
}

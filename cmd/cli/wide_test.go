package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// detailed answers with ids of replicas, with names that only look like them, and with rows that
// differ only late in an id.
type detailed struct{ fleetStub }

func (*detailed) ListEvents(context.Context, *slimcppb.ListEventsRequest) (*slimcppb.ListEventsResponse, error) {
	return &slimcppb.ListEventsResponse{Events: []*slimcppb.Event{
		{Kind: slimcppb.EventKind_EVENT_KIND_CLUSTER, Id: "cp-1-0a1b2c3d", State: "MEMBER"},
		{Kind: slimcppb.EventKind_EVENT_KIND_NODE, Id: "a/pod-12345678", State: "CONNECTED"},
	}}, nil
}

func (*detailed) ListChanges(context.Context, *slimcppb.ListChangesRequest) (*slimcppb.ListChangesResponse, error) {
	return &slimcppb.ListChangesResponse{Changes: []*slimcppb.ChangeRecord{
		{Caller: &slimcppb.Caller{Identity: "cp-1-0a1b2c3d", Proof: "replica", Action: "join cluster", Subject: "replica=cp-1-0a1b2c3d"}},
		{Caller: &slimcppb.Caller{Identity: "job-12345678", Proof: "basic", Action: "add segment"}},
	}}, nil
}

func (*detailed) ClusterStatus(context.Context, *slimcppb.ClusterStatusRequest) (*slimcppb.ClusterStatusResponse, error) {
	return threeReplicas(func(answer *slimcppb.ClusterStatusResponse) { answer.ClusterId = "858d1e69" }), nil
}

func (*detailed) ListRoutes(_ *controlplanepb.RouteListRequest, stream controlplanepb.ControlPlaneService_ListRoutesServer) error {
	for i := range uint64(6) {
		row := &controlplanepb.RouteEntry{
			SourceNodeId: "a/1", Name: name("b", "slim-cp", "ping", &dataplanepb.NameId{Id_0: 1, Id_1: i}), Status: controlplanepb.RouteStatus_ROUTE_STATUS_DELETED,
		}
		if i == 3 {
			row.SourceNodeId = "c/1"
		} else if i > 3 {
			row.Status = controlplanepb.RouteStatus_ROUTE_STATUS_APPLIED
		}
		if err := stream.Send(row); err != nil {
			return err
		}
	}
	return nil
}

func TestIDsAndRepeatedRowsAreForWide(t *testing.T) {
	isolate(t)
	address := serve(t, &detailed{})
	for _, c := range []struct {
		line, text  string
		table, wide int
	}{
		{"events", "cp-1", 1, 1},
		{"events", "0a1b2c3d", 0, 1},
		{"events", "a/pod-12345678", 1, 1},
		{"audit list", "cp-1", 2, 2},
		{"audit list", "0a1b2c3d", 0, 2},
		{"audit list", "job-12345678", 1, 1},
		{"cluster status", "858d1e69", 0, 1},
		{"route list --all", "DELETED", 2, 4},
		{"route list --all", "APPLIED", 2, 2},
	} {
		for format, want := range map[string]int{"table": c.table, "wide": c.wide} {
			if got := runLine(t, address, c.line+" -o "+format, exit.Done).Stdout; strings.Count(got, c.text) != want {
				t.Errorf("%s -o %s does not have %q %d times:\n%s", c.line, format, c.text, want, got)
			}
		}
	}
}

package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// linkedStub is a replica of 0.5.0 with three links.
type linkedStub struct{ stub }

func (*linkedStub) ListLinks(_ *controlplanepb.LinkListRequest, stream grpc.ServerStreamingServer[controlplanepb.LinkEntry]) error {
	for _, id := range []string{"busy", "idle", "plain"} {
		link := &controlplanepb.LinkEntry{LinkId: id, SourceNodeId: id + "/n", DestNodeId: "hub/n", Status: controlplanepb.LinkStatus_LINK_STATUS_APPLIED}
		if err := stream.Send(link); err != nil {
			return err
		}
	}
	return nil
}

// countingStub also knows the traffic of two of them.
type countingStub struct {
	linkedStub
}

func (*countingStub) ListTraffic(_ *slimcppb.ListTrafficRequest, stream grpc.ServerStreamingServer[slimcppb.LinkTraffic]) error {
	if err := stream.Send(&slimcppb.LinkTraffic{LinkId: "idle"}); err != nil {
		return err
	}
	return stream.Send(&slimcppb.LinkTraffic{
		LinkId: "busy", ToDest: &slimcppb.Flow{MessagesPerSecond: 25, BytesPerSecond: 200_000}, ToSource: &slimcppb.Flow{MessagesPerSecond: 0.1, BytesPerSecond: 30},
	})
}

func TestWideListOfLinksHasTheirTraffic(t *testing.T) {
	isolate(t)
	const unknown = "unknown unknown unknown unknown"
	for want, replica := range map[[3]string]services{
		{"25.0 0.1 200000 30", "0.0 0.0 0 0", unknown}: &countingStub{},
	} {
		got := run(t, Options{}, "link", "list", "-o", "wide", "--server", serve(t, replica))
		var traffic []string
		for line := range strings.Lines(got.stdout) {
			if cells := strings.Fields(line); strings.Contains(line, "hub/n") {
				traffic = append(traffic, strings.Join(cells[len(cells)-5:len(cells)-1], " "))
			}
		}
		if got.code != ExitDone || len(traffic) != len(want) || [3]string(traffic) != want {
			t.Errorf("want the traffic %q, got %+v", want, got)
		}
	}
}

func TestLinksAreSortedByTheirTraffic(t *testing.T) {
	isolate(t)
	got := run(t, Options{}, "link", "list", "-o", "name", "--sort", "-bytes_out/s", "--server", serve(t, &countingStub{}))
	if got.stdout != "busy\nidle\nplain\n" {
		t.Errorf("got %+v", got)
	}
}

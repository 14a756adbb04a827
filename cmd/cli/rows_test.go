package cli

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// rowStub has rows in many states.
type rowStub struct {
	stub
	slimcppb.UnimplementedRowServiceServer
}

func sendAll[T any](stream grpc.ServerStreamingServer[T], all ...*T) error {
	return errors.Join(xslices.Map(all, stream.Send)...)
}

func (*rowStub) ListNodeRows(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[slimcppb.NodeRow]) error {
	connected := func(id string) *controlplanepb.NodeEntry {
		return &controlplanepb.NodeEntry{Id: id, Status: controlplanepb.NodeStatus_NODE_STATUS_CONNECTED}
	}
	return sendAll(stream,
		&slimcppb.NodeRow{Entry: connected("a/1"), State: "CONNECTED", SidecarVersion: "0.9.0", Marks: []string{"drained"}, Mtls: true, Auth: "MTLS"},
		&slimcppb.NodeRow{Entry: connected("a/2"), State: "SILENT", Duplicate: true},
		&slimcppb.NodeRow{Entry: &controlplanepb.NodeEntry{Id: "a/3"}, State: "DISCONNECTED", SidecarVersion: "unknown", Marks: []string{"down"}},
		&slimcppb.NodeRow{
			Entry: &controlplanepb.NodeEntry{Id: "a/4"}, State: "DISCONNECTED", SidecarVersion: "unknown", Marks: []string{"cut off", "drained"},
			CutOffSinceUnixNanos: int64(24 * time.Hour),
		})
}

func (*rowStub) ListGroupRows(_ *controlplanepb.ListDomainsRequest, stream grpc.ServerStreamingServer[slimcppb.GroupRow]) error {
	named := func(name string) *controlplanepb.DomainEntry { return &controlplanepb.DomainEntry{DomainName: name} }
	return sendAll(stream,
		&slimcppb.GroupRow{Entry: named("a"), State: "CUT_OFF", NodeCount: 2, WantedLinks: 2},
		&slimcppb.GroupRow{Entry: named("b"), State: "CONNECTED", NodeCount: 2, ConnectedNodes: 1, WantedLinks: 2},
		&slimcppb.GroupRow{Entry: named("c"), State: "CONNECTED", NodeCount: 1, ConnectedNodes: 1, WantedLinks: 2, AppliedLinks: 1})
}

func (*rowStub) ListLinkRows(_ *controlplanepb.LinkListRequest, stream grpc.ServerStreamingServer[slimcppb.LinkRow]) error {
	link := func(id, state string, traffic *slimcppb.LinkTraffic) *slimcppb.LinkRow {
		return &slimcppb.LinkRow{Entry: &controlplanepb.LinkEntry{LinkId: id}, State: state, SourceGroup: id, DestGroup: "hub", Traffic: traffic}
	}
	return sendAll(stream, link("plain", "APPLIED", nil), link("idle", "APPLIED", &slimcppb.LinkTraffic{}), link("new", "CONNECTING", nil),
		link("busy", "APPLIED", &slimcppb.LinkTraffic{
			ToDest: &slimcppb.Flow{MessagesPerSecond: 25, BytesPerSecond: 200_000}, ToSource: &slimcppb.Flow{MessagesPerSecond: 0.1, BytesPerSecond: 30},
		}))
}

func TestListsShowTheirRows(t *testing.T) {
	isolate(t)
	server := serve(t, &rowStub{})
	for line, want := range map[string][]string{
		"node list -o wide": {
			"a/1 - CONNECTED (sidecar, drained) - - - MTLS 0.9.0", "a/2 - SILENT -", "a/3 - DISCONNECTED (down) -",
			"DISCONNECTED (cut off since 1970-01-02T00:00:00Z, drained)", "two processes use the id a/2", "2 connected",
		},
		"node list -o json":                     {`"auth": "MTLS"`, `"mtls": true`, `"sidecar_version": "0.9.0"`, `"id": "a/1"`, `"marks": [ "down" ]`},
		"group list":                            {"0 CUT OFF b", "CONNECTED (1 of 2, 0 of 2 links) c", "0 CONNECTED"},
		"group list -o name --sort status":      {"c b a"},
		"link list -o wide":                     {"25.0 0.1 200000 30", "0.0 0.0 0 0", "unknown unknown unknown unknown", "--all also shows 1 connecting"},
		"link list -o json":                     {`"messages_per_second": 0.1`, `"dest_group": "hub"`},
		"link list -o name --sort -bytes_out/s": {"busy idle plain"},
		"link list -o name --all --group new":   {"new"},
		"link list -o name --all --group hub":   {"plain idle new busy"},
	} {
		got := runLine(t, server, line, exit.Done)
		clitest.WantParts(t, strings.Join(strings.Fields(got.Stdout+got.Stderr), " "), want...)
	}
}

// A program decodes these by upstream's schema.
func TestSlimctlAndProtoJSONHaveOnlyUpstreamsFields(t *testing.T) {
	isolate(t)
	server := serve(t, &rowStub{})
	for _, noun := range []string{"node", "group", "link"} {
		for _, got := range []clitest.Outcome{
			runLine(t, server, noun+" list -o protojson", exit.Done), run(t, Options{Dialect: Slimctl, Server: server}, "controller", noun, "list", "--output", "json"),
		} {
			if got.Stdout == "" || strings.Contains(got.Stdout, `"state"`) {
				t.Errorf("%s: %+v", noun, got)
			}
		}
	}
}

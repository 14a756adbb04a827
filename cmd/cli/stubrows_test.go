package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func (s *stub) isEarlier() bool { return s.earlier }

// rowsOfEntries serves upstream's lists of a stub as rows.
type rowsOfEntries struct {
	slimcppb.UnimplementedRowServiceServer
	entries controlplanepb.ControlPlaneServiceServer
}

// asRows sends each entry of a stream as its row.
type asRows[Entry, Row any] struct {
	grpc.ServerStreamingServer[Row]
	rowOf func(*Entry) *Row
}

func (s asRows[Entry, Row]) Send(entry *Entry) error {
	return s.ServerStreamingServer.Send(s.rowOf(entry))
}

func (s rowsOfEntries) ListNodeRows(request *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[slimcppb.NodeRow]) error {
	return s.entries.ListNodes(request, asRows[controlplanepb.NodeEntry, slimcppb.NodeRow]{stream, rows.NodeOfEntry})
}

func (s rowsOfEntries) ListLinkRows(request *controlplanepb.LinkListRequest, stream grpc.ServerStreamingServer[slimcppb.LinkRow]) error {
	return s.entries.ListLinks(request, asRows[controlplanepb.LinkEntry, slimcppb.LinkRow]{stream, rows.LinkOfEntry})
}

func (s rowsOfEntries) ListGroupRows(request *controlplanepb.ListDomainsRequest, stream grpc.ServerStreamingServer[slimcppb.GroupRow]) error {
	answer, err := s.entries.ListGroups(stream.Context(), request)
	if err != nil {
		return err
	}
	return sendAll(stream, xslices.Map(answer.GetDomains(), func(entry *controlplanepb.DomainEntry) *slimcppb.GroupRow {
		count := uint32(len(entry.GetNodes()))
		return &slimcppb.GroupRow{Entry: entry, State: []string{rows.NoNodes, rows.Connected}[min(count, 1)], NodeCount: count, ConnectedNodes: count}
	})...)
}

// A count of 0 that the replica has never sent would read as an outage.
func TestCommandsSayWhatAnEarlierReplicaCannotTell(t *testing.T) {
	isolate(t)
	server := serve(t, &stub{earlier: true})
	for _, noun := range []string{"node", "group", "link"} {
		got := runLine(t, server, noun+" list -o json", exit.Done)
		if !strings.Contains(got.Stdout, "alpha/gateway-1") || strings.Contains(got.Stdout, `"state"`) || !strings.Contains(got.Stderr, "earlier version") {
			t.Errorf("%s: %+v", noun, got)
		}
	}
	clitest.WantParts(t, runLine(t, server, "group remove alhpa", exit.Done).Stderr, "takes any name")
	clitest.WantNoParts(t, runLine(t, server, "route list", exit.Done).Stderr, "earlier version")
}

func TestAChangeQuotesANameAsTyped(t *testing.T) {
	isolate(t)
	clitest.WantParts(t, runLine(t, serve(t, &stub{}), "segment add a/b/c/NULL_COMPONENT", exit.Done).Stdout, "'a/b/c/NULL_COMPONENT'")
}

package cli

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/northbound/rows"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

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

func (s rowsOfEntries) ListRoutePages(request *controlplanepb.RouteListRequest, stream grpc.ServerStreamingServer[slimcppb.RoutePage]) error {
	pageOf := func(entry *controlplanepb.RouteEntry) *slimcppb.RoutePage {
		return &slimcppb.RoutePage{Entries: []*controlplanepb.RouteEntry{entry}}
	}
	return s.entries.ListRoutes(request, asRows[controlplanepb.RouteEntry, slimcppb.RoutePage]{stream, pageOf})
}

func (s rowsOfEntries) ListGroupRows(request *controlplanepb.ListDomainsRequest, stream grpc.ServerStreamingServer[slimcppb.GroupRow]) error {
	answer, err := s.entries.ListGroups(stream.Context(), request)
	if err != nil {
		return err
	}
	return sendAll(stream, xslices.Map(answer.GetDomains(), func(entry *controlplanepb.DomainEntry) *slimcppb.GroupRow {
		count := uint32(len(entry.GetNodes()))
		return &slimcppb.GroupRow{
			Entry: entry, State: []string{rows.NoNodes, rows.Connected}[min(count, 1)], NodeCount: count, ConnectedNodes: count,
			WantedLinks: min(count, 1), AppliedLinks: min(count, 1),
		}
	})...)
}

func TestAChangeQuotesANameAsTyped(t *testing.T) {
	isolate(t)
	clitest.WantParts(t, runLine(t, serve(t, &stub{}), "segment add a/b/c/NULL_COMPONENT", exit.Done).Stdout, "'a/b/c/NULL_COMPONENT'")
}

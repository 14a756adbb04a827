package northbound

import (
	"strings"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// ListRoutes streams the template routes first, then the routes of each node, one row for each node
// that announces the name (protocol N2). It buffers no rows, but waits for a slow reader, which keeps
// an old view of the state in memory.
func (s *Service) ListRoutes(request *controlplanepb.RouteListRequest, stream grpc.ServerStreamingServer[controlplanepb.RouteEntry]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	for route := range view.Routes(fsm.RouteFilter{Source: request.GetSrcNodeId(), Dest: request.GetDestNodeId()}) {
		if err := stream.Send(routeEntry(route)); err != nil {
			return err
		}
	}
	return nil
}

// routePageBytes is about the size of a page of routes. A message for each route would cost both ends
// more than the routes do.
const routePageBytes = 32 << 10

// ListRoutePages streams the routes of ListRoutes in pages. It buffers one page.
func (s *Service) ListRoutePages(request *controlplanepb.RouteListRequest, stream grpc.ServerStreamingServer[slimcppb.RoutePage]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	page, size := &slimcppb.RoutePage{}, 0
	for route := range view.Routes(fsm.RouteFilter{Source: request.GetSrcNodeId(), Dest: request.GetDestNodeId()}) {
		entry := routeEntry(route)
		page.Entries = append(page.Entries, entry)
		if size += proto.Size(entry); size >= routePageBytes {
			if err := stream.Send(page); err != nil {
				return err
			}
			page, size = &slimcppb.RoutePage{}, 0
		}
	}
	return stream.Send(page)
}

func routeEntry(route fsm.Route) *controlplanepb.RouteEntry {
	return &controlplanepb.RouteEntry{
		Id:           routeID(route),
		SourceNodeId: route.NodeID,
		DestNodeId:   route.Announcer.NodeID,
		Name:         route.Name.Wire(),
		Status:       routeStatus[route.Status],
		StatusMsg:    route.Message,
		LastUpdated:  unixSeconds(route.UpdatedAt),
		LinkId:       route.LinkID,
	}
}

// routeID returns a version 5 UUID, in the OID namespace, of the fields that identify a route's row.
// The wire schema fixes the order of the fields.
func routeID(route fsm.Route) string {
	var instance string
	if route.Name.ID != fsm.NoInstance {
		instance = route.Name.ID.String()
	}
	parts := []string{
		route.NodeID, route.Name.C0, route.Name.C1, route.Name.C2, instance, route.Announcer.NodeID, route.LinkID,
	}
	return uuid.NewSHA1(uuid.NameSpaceOID, []byte(strings.Join(parts, "\x00"))).String()
}

var routeStatus = map[fsm.RouteStatus]controlplanepb.RouteStatus{
	fsm.RoutePending: controlplanepb.RouteStatus_ROUTE_STATUS_PENDING,
	fsm.RouteApplied: controlplanepb.RouteStatus_ROUTE_STATUS_APPLIED,
	fsm.RouteFailed:  controlplanepb.RouteStatus_ROUTE_STATUS_FAILED,
	fsm.RouteDeleted: controlplanepb.RouteStatus_ROUTE_STATUS_DELETED,
}

package northbound

import (
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ListSidecars streams the reports of the connected nodes' sidecars about themselves.
func (s *Service) ListSidecars(_ *slimcppb.ListSidecarsRequest, stream grpc.ServerStreamingServer[slimcppb.SidecarEntry]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	for node := range view.Nodes() {
		if report := s.sidecarOf(node); report != nil {
			if err := stream.Send(&slimcppb.SidecarEntry{NodeId: node.ID, Sidecar: report}); err != nil {
				return err
			}
		}
	}
	return nil
}

// sidecarOf returns the report of a connected node's sidecar, or nil if this replica has none.
func (s *Service) sidecarOf(node *fsm.Node) *slimcppb.SidecarReport {
	if session, connected := node.CommandSession(); connected && s.sidecarReportOf != nil {
		return s.sidecarReportOf(session.Name)
	}
	return nil
}

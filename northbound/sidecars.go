package northbound

import (
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ListSidecars streams what the sidecars of the connected nodes say of themselves.
func (s *Service) ListSidecars(_ *slimcppb.ListSidecarsRequest, stream grpc.ServerStreamingServer[slimcppb.SidecarEntry]) error {
	view, err := s.view(stream.Context())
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

// sidecarOf returns nil unless a node is connected through a sidecar of which this replica has heard.
func (s *Service) sidecarOf(node *fsm.Node) *slimcppb.SidecarReport {
	if session, connected := node.CommandSession(); connected && s.sidecars != nil {
		return s.sidecars(session.Name)
	}
	return nil
}

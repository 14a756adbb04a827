package northbound

import (
	"strings"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// ListLinks streams the links by id, also deleted ones while they are
// remembered, and then an entry for each pair of groups that should be linked
// and is not.
func (s *Service) ListLinks(request *controlplanepb.LinkListRequest, stream grpc.ServerStreamingServer[controlplanepb.LinkEntry]) error {
	view, err := s.view(stream.Context())
	if err != nil {
		return err
	}
	asked := func(source, dest string) bool {
		return passes(request.GetSrcNodeId(), source) && passes(request.GetDestNodeId(), dest)
	}
	pairs := newPairs(view)
	for link := range view.Links() {
		pairs.note(link)
		if !asked(link.SourceNode, link.DestNode) {
			continue
		}
		if err := stream.Send(linkEntry(link, view)); err != nil {
			return err
		}
	}
	for a, b := range view.WantedPairs() {
		// Which group will dial is open, so either may be the source.
		if !pairs.unlinked(a, b) || !asked(a, b) && !asked(b, a) {
			continue
		}
		if err := stream.Send(pairs.entry(a, b)); err != nil {
			return err
		}
	}
	return nil
}

func linkEntry(link *fsm.Link, view *fsm.View) *controlplanepb.LinkEntry {
	endpoint := push.EndpointURL(link)
	return &controlplanepb.LinkEntry{
		Id:             strings.Join([]string{link.SourceNode, link.DestNode, endpoint, link.ID}, "|"),
		LinkId:         link.ID,
		SourceNodeId:   link.SourceNode,
		DestNodeId:     link.DestNode,
		DestEndpoint:   endpoint,
		ConnConfigData: push.ServerConfig(link, push.Enforced(view, link)),
		Status:         linkStatus[link.Status],
		StatusMsg:      link.StatusMessage,
		Deleted:        !link.Live(),
		LastUpdated:    unixSeconds(link.UpdatedAt),
	}
}

// linkStatus has no value for deleted links: LinkEntry.deleted says it.
var linkStatus = map[fsm.LinkStatus]controlplanepb.LinkStatus{
	fsm.LinkPending:    controlplanepb.LinkStatus_LINK_STATUS_PENDING,
	fsm.LinkConnecting: controlplanepb.LinkStatus_LINK_STATUS_PENDING,
	fsm.LinkApplied:    controlplanepb.LinkStatus_LINK_STATUS_APPLIED,
	fsm.LinkFailed:     controlplanepb.LinkStatus_LINK_STATUS_FAILED,
}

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
	filter := linkFilter{source: request.GetSrcNodeId(), dest: request.GetDestNodeId()}
	pairs := newPairs(view)
	for link := range view.Links() {
		pairs.note(link)
		if !filter.matches(link.SourceNode, link.DestNode) {
			continue
		}
		if err := stream.Send(linkEntry(link, view)); err != nil {
			return err
		}
	}
	for a, b := range view.WantedPairs() {
		if !pairs.unlinked(a, b) || !filter.matchesPair(a, b) {
			continue
		}
		if err := stream.Send(pairs.entry(a, b)); err != nil {
			return err
		}
	}
	return nil
}

// linkFilter selects by exact ids; an empty field selects all.
type linkFilter struct{ source, dest string }

func (f linkFilter) matches(source, dest string) bool {
	return passes(f.source, source) && passes(f.dest, dest)
}

// matchesPair selects pairs of groups by their names. Which group will dial is
// open, so either may be the source.
func (f linkFilter) matchesPair(a, b string) bool { return f.matches(a, b) || f.matches(b, a) }

func linkEntry(link *fsm.Link, view *fsm.View) *controlplanepb.LinkEntry {
	endpoint := push.EndpointURL(link)
	return &controlplanepb.LinkEntry{
		Id:             strings.Join([]string{link.SourceNode, link.DestNode, endpoint, link.ID}, "|"),
		LinkId:         link.ID,
		SourceNodeId:   link.SourceNode,
		DestNodeId:     link.DestNode,
		DestEndpoint:   endpoint,
		ConnConfigData: push.ServerConfig(link, push.Enforced(view, link)),
		Status:         linkStatus(link.Status),
		StatusMsg:      link.StatusMessage,
		Deleted:        !link.Live(),
		LastUpdated:    unixSeconds(link.UpdatedAt),
	}
}

// linkStatus has no value for deleted links: LinkEntry.deleted says it.
func linkStatus(status fsm.LinkStatus) controlplanepb.LinkStatus {
	switch status {
	case fsm.LinkPending, fsm.LinkConnecting:
		return controlplanepb.LinkStatus_LINK_STATUS_PENDING
	case fsm.LinkApplied:
		return controlplanepb.LinkStatus_LINK_STATUS_APPLIED
	case fsm.LinkFailed:
		return controlplanepb.LinkStatus_LINK_STATUS_FAILED
	}
	return controlplanepb.LinkStatus_LINK_STATUS_UNSPECIFIED
}

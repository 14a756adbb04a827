package northbound

import (
	"strings"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// ListLinks streams the links by id, including deleted ones that are still in the state. It then sends
// an entry for each pair of groups that should be linked and is not.
func (s *Service) ListLinks(request *controlplanepb.LinkListRequest, stream grpc.ServerStreamingServer[controlplanepb.LinkEntry]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	return sendLinks(view, request, func(row *slimcppb.LinkRow) error { return stream.Send(row.GetEntry()) })
}

// ListLinkRows streams what ListLinks does, with each link's state and traffic.
func (s *Service) ListLinkRows(request *controlplanepb.LinkListRequest, stream grpc.ServerStreamingServer[slimcppb.LinkRow]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	traffic := map[string]*slimcppb.LinkTraffic{}
	for link, counted := range s.diagnosisInput(view).LinksWithTraffic() {
		traffic[link.ID] = trafficEntry(link, counted.GetReceived(), counted.GetSent())
	}
	return sendLinks(view, request, func(row *slimcppb.LinkRow) error {
		row.Traffic = traffic[row.GetEntry().GetLinkId()]
		return stream.Send(row)
	})
}

func sendLinks(view *fsm.View, request *controlplanepb.LinkListRequest, send func(*slimcppb.LinkRow) error) error {
	asked := func(source, dest string) bool {
		return passesFilter(request.GetSrcNodeId(), source) && passesFilter(request.GetDestNodeId(), dest)
	}
	pairs := newUnlinkedPairFinder(view)
	for link := range view.Links() {
		pairs.observeLink(link)
		if !asked(link.SourceNode, link.DestNode) {
			continue
		}
		row := &slimcppb.LinkRow{Entry: linkEntry(link, view), State: link.Status.String(), SourceGroup: link.SourceGroup, DestGroup: link.DestGroup}
		if err := send(row); err != nil {
			return err
		}
	}
	for a, b := range view.WantedPairs() {
		// It is not yet decided which group will dial, so either may match the source filter.
		if !pairs.isUnlinked(a, b) || !asked(a, b) && !asked(b, a) {
			continue
		}
		if err := send(&slimcppb.LinkRow{Entry: pairs.pendingEntry(a, b), State: fsm.LinkPending.String(), SourceGroup: a, DestGroup: b}); err != nil {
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

// linkStatus maps a link's status to the API's. Deleted links have no value: LinkEntry.deleted marks them.
var linkStatus = map[fsm.LinkStatus]controlplanepb.LinkStatus{
	fsm.LinkPending:    controlplanepb.LinkStatus_LINK_STATUS_PENDING,
	fsm.LinkConnecting: controlplanepb.LinkStatus_LINK_STATUS_PENDING,
	fsm.LinkApplied:    controlplanepb.LinkStatus_LINK_STATUS_APPLIED,
	fsm.LinkFailed:     controlplanepb.LinkStatus_LINK_STATUS_FAILED,
}

package northbound

import (
	"cmp"
	"context"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/watch"
)

const (
	// maxNodeNames and maxNodeEvents bound what GetNode lists.
	maxNodeNames  = 500
	maxNodeEvents = 10
)

// GetNode returns what is known of one node.
func (s *Service) GetNode(ctx context.Context, request *slimcppb.GetNodeRequest) (*slimcppb.NodeInfo, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	node, known := view.Node(request.GetNodeId())
	if !known {
		return nil, s.statusOf(unknownNode(view, request.GetNodeId()))
	}
	info := &slimcppb.NodeInfo{
		NodeId: node.ID, Group: node.Group, State: watch.NodeState(node), FirstSeenUnixNanos: unixNanos(node.CreatedAt),
		SinceUnixNanos: unixNanos(node.LastSession.At), Replica: fsm.ReplicaName(node.LastSession.Name.ReplicaID),
		Endpoints: node.Endpoints(), Problem: cmp.Or(s.explainer(view).nodeTrouble(node), undialable(node)), Drain: drainOf(view, node),
	}
	if session, ok := node.CommandSession(); ok {
		info.SinceUnixNanos, info.Replica, info.Address = unixNanos(session.RegisteredAt), fsm.ReplicaName(session.Name.ReplicaID), session.PeerAddress
	}
	links := view.GatewayLinks(node)
	info.LinkCount = uint64(len(links))
	for _, link := range atMost(links, maxListed) {
		info.Links = append(info.Links, &slimcppb.NodeLink{
			LinkId: link.ID, PeerGroup: link.PeerGroup(node.Group), PeerNodeId: link.PeerOf(node.ID), Outgoing: link.SourceNode == node.ID,
			Endpoint: link.Endpoint, Status: link.Status.String(), Detail: shown(link.StatusMessage), Stays: whyItStays(view, link, node),
		})
	}
	for name := range view.NamesOf(node.ID) {
		if info.NameCount++; info.NameCount <= maxNodeNames {
			info.Names = append(info.Names, name.String())
		}
		if refusal, refused := view.RefusalOf(name, fsm.Announcer{NodeID: node.ID, Group: node.Group}); refused {
			if info.RefusalCount++; info.RefusalCount <= maxConvergenceLines {
				info.Refusals = append(info.Refusals, name.String()+" "+refusal.Reason())
			}
		}
	}
	if history := s.history(ctx, view); history != nil {
		info.Events = selectEvents(history.Recent(), &slimcppb.ListEventsRequest{
			NodeId: node.ID, Limit: maxNodeEvents, Kinds: []slimcppb.EventKind{slimcppb.EventKind_EVENT_KIND_NODE, slimcppb.EventKind_EVENT_KIND_LINK},
		}).GetEvents()
	}
	return info, nil
}

package northbound

import (
	"context"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxNodeNames and maxNodeEvents bound what GetNode lists.
	maxNodeNames  = 500
	maxNodeEvents = 10
)

// GetNode returns what is known of one node.
func (s *Service) GetNode(ctx context.Context, request *slimcppb.GetNodeRequest) (*slimcppb.NodeInfo, error) {
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	node, known := view.Node(request.GetNodeId())
	if !known {
		return s.refusedNodeInfo(view, request.GetNodeId())
	}
	info := &slimcppb.NodeInfo{
		NodeId: node.ID, Group: node.Group, State: watch.NodeState(node), FirstSeenUnixNanos: unixNanos(node.CreatedAt),
		SinceUnixNanos: unixNanos(node.LastSession.At), Replica: fsm.ReplicaName(node.LastSession.Name.ReplicaID),
		Endpoints: node.Endpoints(), Drain: diagnose.DrainProgress(view, node), Sidecar: s.sidecarOf(node),
	}
	s.addFindings(view, info)
	if session, ok := node.CommandSession(); ok {
		info.SinceUnixNanos, info.Replica, info.Address = unixNanos(session.RegisteredAt), fsm.ReplicaName(session.Name.ReplicaID), session.PeerAddress
	}
	if node.HasSidecar() {
		info.Held = new(true)
	}
	if node.IsAside() {
		info.Aside = new(node.Aside.State)
	}
	links := view.GatewayLinks(node)
	info.LinkCount = uint64(len(links))
	for _, link := range atMost(links, maxEntryItems) {
		info.Links = append(info.Links, &slimcppb.NodeLink{
			LinkId: link.ID, PeerGroup: link.PeerGroup(node.Group), PeerNodeId: link.PeerOf(node.ID), Outgoing: link.SourceNode == node.ID,
			Endpoint: link.Endpoint, Status: link.Status.String(), Detail: shortenValue(link.StatusMessage), Stays: whyLinkStays(view, link, node, info.GetDrain()),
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
	if history := s.awaitEventHistory(ctx, view); history != nil {
		info.Events = selectEvents(history.Recent(), &slimcppb.ListEventsRequest{
			NodeId: node.ID, Limit: maxNodeEvents, Kinds: []slimcppb.EventKind{slimcppb.EventKind_EVENT_KIND_NODE, slimcppb.EventKind_EVENT_KIND_LINK},
		}).GetEvents()
	}
	return info, nil
}

// refusedNodeInfo describes a node that is not in the state because it is evicted, or its registration
// was refused or delayed. It returns NotFound for any other id.
func (s *Service) refusedNodeInfo(view *fsm.View, id string) (*slimcppb.NodeInfo, error) {
	group, local := splitNodeID(id)
	info := &slimcppb.NodeInfo{NodeId: id, Group: group}
	eviction, evicted := view.Eviction(group, local)
	if !evicted {
		eviction, evicted = view.Eviction(group, "")
	}
	switch lockout := s.refusedRegistrationOf(view, id); {
	case evicted && local != "":
		info.State, info.SinceUnixNanos, info.Problem = "EVICTED", unixNanos(eviction.At), evictionText(eviction)
	case lockout != nil:
		info.State, info.SinceUnixNanos = watch.LockoutState(lockout), lockout.GetUnixNanos()
		s.addFindings(view, info)
	default:
		return nil, s.grpcStatusOf(unknownNodeError(view, id))
	}
	return info, nil
}

// addFindings adds a node's diagnosis to info. info.Problem gets the findings about the node itself,
// except a drain, which has its own field.
func (s *Service) addFindings(view *fsm.View, info *slimcppb.NodeInfo) {
	findings := diagnose.NodeFindings(s.diagnosisInput(view), info.GetNodeId())
	problems := findings.Where(func(f *diagnose.Finding) bool {
		return f.Subject.Name == info.GetNodeId() && f.Reason != slimcppb.Reason_REASON_NODE_DRAINED
	})
	info.Findings, info.Problem = findingsToProto(findings), strings.Join(problems.Texts(), "; ")
}

// refusedRegistrationOf returns the recent refusal or delay of a node's registration, or nil.
func (s *Service) refusedRegistrationOf(view *fsm.View, id string) *slimcppb.Lockout {
	if id == "" {
		return nil
	}
	return view.Lockouts(s.now()).Of(id, "")
}

package northbound

import (
	"iter"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/rows"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// DuplicateKey is a key in the gRPC trailer of ListNodes. Its values are the node ids that two
// processes use, up to maxDuplicates. Upstream's NodeEntry has no field for that.
const DuplicateKey = "slimcp-duplicate-bin"

// maxDuplicates bounds the duplicate ids in a trailer. That many of the longest ids fit into the 8 KiB
// that clients accept.
const maxDuplicates = 10

// ListNodes streams all nodes by id.
func (s *Service) ListNodes(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[controlplanepb.NodeEntry]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	for _, f := range atMost(diagnose.DuplicateIDFindings(s.diagnosisInput(view)), maxDuplicates) {
		stream.SetTrailer(metadata.Pairs(DuplicateKey, f.Subject.Name))
	}
	for entry := range nodeEntries(view, s.uncommittedNodeIDs(stream)) {
		if err := stream.Send(entry); err != nil {
			return err
		}
	}
	return nil
}

// ListNodeRows streams all nodes by id, with their states.
func (s *Service) ListNodeRows(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[slimcppb.NodeRow]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	duplicates := map[string]bool{}
	for _, f := range diagnose.DuplicateIDFindings(s.diagnosisInput(view)) {
		duplicates[f.Subject.Name] = true
	}
	for entry, node := range nodeEntries(view, s.uncommittedNodeIDs(stream)) {
		var row *slimcppb.NodeRow
		if node == nil {
			row = rows.ReturnedNode(view, entry)
		} else {
			row = rows.Node(view, node, entry, s.sidecarOf(node))
		}
		row.Duplicate = duplicates[entry.GetId()]
		if err := stream.Send(row); err != nil {
			return err
		}
	}
	return nil
}

// nodeEntries yields the entry and the record of each node, by id. The nodes in provisional, which is
// sorted, are connected although the state does not say so yet. Their record is nil.
func nodeEntries(view *fsm.View, provisional []string) iter.Seq2[*controlplanepb.NodeEntry, *fsm.Node] {
	return func(yield func(*controlplanepb.NodeEntry, *fsm.Node) bool) {
		for node := range view.Nodes() {
			for ; len(provisional) > 0 && provisional[0] < node.ID; provisional = provisional[1:] {
				if !yield(uncommittedNodeEntry(provisional[0]), nil) {
					return
				}
			}
			entry := nodeEntry(node)
			if len(provisional) > 0 && provisional[0] == node.ID {
				entry.Status, node, provisional = controlplanepb.NodeStatus_NODE_STATUS_CONNECTED, nil, provisional[1:]
			}
			if !yield(entry, node) {
				return
			}
		}
		for _, id := range provisional {
			if !yield(uncommittedNodeEntry(id), nil) {
				return
			}
		}
	}
}

// uncommittedNodeIDs returns the sorted ids of the nodes that are connected to this replica, but whose
// registration is not in the replicated state yet (protocol S6). Only a stale read shows them, so it
// returns nil for a linearizable one.
func (s *Service) uncommittedNodeIDs(stream grpc.ServerStream) []string {
	if wanted, err := requestedConsistency(stream.Context()); err != nil || wanted != Stale {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(s.listUncommittedNodes())))
}

// uncommittedNodeEntry returns the list entry for a connected node that is not in the state yet.
func uncommittedNodeEntry(id string) *controlplanepb.NodeEntry {
	group, _ := splitNodeID(id)
	return &controlplanepb.NodeEntry{Id: id, Domain: group, Status: controlplanepb.NodeStatus_NODE_STATUS_CONNECTED}
}

func nodeEntry(node *fsm.Node) *controlplanepb.NodeEntry {
	entry := &controlplanepb.NodeEntry{
		Id:     node.ID,
		Status: controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED,
		Domain: node.Group,
	}
	if node.Connected() {
		entry.Status = controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
	}
	for _, detail := range node.Details {
		entry.Connections = append(entry.Connections, connectionDetails(detail))
	}
	return entry
}

func connectionDetails(detail fsm.ConnectionDetail) *controllerpb.ConnectionDetails {
	shown := &controllerpb.ConnectionDetails{
		Endpoint:    detail.Endpoint,
		TlsRequired: detail.TLSRequired,
		// Both enums use the numbers of the wire format, so the conversion is safe.
		AuthMethod: controllerpb.AuthMethod(detail.AuthMethod),
	}
	if detail.HasExternal {
		shown.ExternalEndpoint = &detail.ExternalEndpoint
	}
	if detail.TrustDomain != "" {
		shown.SpireTrustDomain = &detail.TrustDomain
	}
	return shown
}

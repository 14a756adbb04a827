package northbound

import (
	"math/big"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// DuplicateKey is in the trailer of ListNodes with each id that two processes use, up to
// maxDuplicates. Upstream's entries have no field for it.
const DuplicateKey = "slimcp-duplicate-bin"

// maxDuplicates of the longest ids fit into the 8 KiB that clients accept as a trailer.
const maxDuplicates = 10

// departedKey is in the trailer of ListNodes if nodes have departed. Its value is a big-endian
// number in which bit N stands for the Nth entry, for the first maxMarked of them.
const departedKey, maxMarked = "slimcp-departed-bin", 1 << 14

// These mark the drained nodes, those with a sidecar and the silent ones in the same way.
const drainedKey, heldKey, silentKey = "slimcp-drained-bin", "slimcp-held-bin", "slimcp-silent-bin"

// mtlsKey marks the nodes whose links have mTLS by their sidecars.
const mtlsKey = "slimcp-mtls-bin"

// ListNodes streams all nodes by id.
func (s *Service) ListNodes(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[controlplanepb.NodeEntry]) error {
	view, err := s.view(stream.Context())
	if err != nil {
		return err
	}
	provisional, duplicates := s.provisionalNodes(stream), 0
	for _, f := range atMost(diagnose.Duplicates(s.input(view)), maxDuplicates) {
		duplicates++
		stream.SetTrailer(metadata.Pairs(DuplicateKey, f.Subject.Name))
	}
	var departed, drained, held, silent, mtls big.Int
	sent := 0
	for node := range view.Nodes() {
		for len(provisional) > 0 && provisional[0] < node.ID {
			if err := stream.Send(provisionalEntry(provisional[0])); err != nil {
				return err
			}
			provisional, sent = provisional[1:], sent+1
		}
		if node.State == fsm.NodeDeparted && sent < maxMarked {
			departed.SetBit(&departed, sent, 1)
		}
		if node.Drained() && sent < maxMarked {
			drained.SetBit(&drained, sent, 1)
		}
		if node.HasSidecar() && sent < maxMarked {
			held.SetBit(&held, sent, 1)
		}
		if node.Silent && sent < maxMarked {
			silent.SetBit(&silent, sent, 1)
		}
		if sent < maxMarked && linksWithMTLS(view, node) {
			mtls.SetBit(&mtls, sent, 1)
		}
		sent++
		entry := nodeEntry(node)
		if len(provisional) > 0 && provisional[0] == node.ID {
			entry.Status = controlplanepb.NodeStatus_NODE_STATUS_CONNECTED
			provisional = provisional[1:]
		}
		if err := stream.Send(entry); err != nil {
			return err
		}
	}
	if departed.Sign() > 0 && duplicates <= maxDuplicates/2 { // both must fit into the trailer
		stream.SetTrailer(metadata.Pairs(departedKey, string(departed.Bytes())))
	}
	if drained.Sign() > 0 && duplicates == 0 {
		stream.SetTrailer(metadata.Pairs(drainedKey, string(drained.Bytes())))
	}
	room := 2*maxMarked - departed.BitLen() - drained.BitLen() - duplicates*maxMarked/4
	if silent.Sign() > 0 && silent.BitLen() <= room {
		room -= silent.BitLen()
		stream.SetTrailer(metadata.Pairs(silentKey, string(silent.Bytes())))
	}
	if held.Sign() > 0 && held.BitLen() <= room {
		room -= held.BitLen()
		stream.SetTrailer(metadata.Pairs(heldKey, string(held.Bytes())))
	}
	if mtls.Sign() > 0 && mtls.BitLen() <= room {
		stream.SetTrailer(metadata.Pairs(mtlsKey, string(mtls.Bytes())))
	}
	for _, id := range provisional {
		if err := stream.Send(provisionalEntry(id)); err != nil {
			return err
		}
	}
	return nil
}

// provisionalNodes returns in order the nodes that only a stale list of this
// replica knows as connected (protocol S6).
func (s *Service) provisionalNodes(stream grpc.ServerStream) []string {
	if wanted, err := consistency(stream.Context()); err != nil || wanted != Stale {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(s.provisional())))
}

// provisionalEntry shows a node of which the state knows nothing yet.
func provisionalEntry(id string) *controlplanepb.NodeEntry {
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
		// Both enums have the wire's numbers.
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

package northbound

import (
	"math/big"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// DuplicateKey is a key in the gRPC trailer of ListNodes. Its values are the node ids that two
// processes use, up to maxDuplicates. Upstream's NodeEntry has no field for that.
const DuplicateKey = "slimcp-duplicate-bin"

// maxDuplicates bounds the duplicate ids in a trailer. That many of the longest ids fit into the 8 KiB
// that clients accept.
const maxDuplicates = 10

// departedKey is in the trailer of ListNodes if nodes have departed. Its value is a bitmap, a
// big-endian number in which bit N stands for the Nth entry, for the first maxBitmapNodes entries.
const departedKey, maxBitmapNodes = "slimcp-departed-bin", 1 << 14

// These trailer keys have bitmaps, like that of departedKey, of the drained nodes, the nodes with a
// sidecar and the silent nodes.
const drainedKey, sidecarKey, silentKey = "slimcp-drained-bin", "slimcp-held-bin", "slimcp-silent-bin"

// downKey is the trailer key for the bitmap of the disconnected nodes with a sidecar that are not merely cut
// off, but have stopped or lost power.
const downKey = "slimcp-down-bin"

// mtlsKey is the trailer key for the bitmap of the nodes whose sidecars secure their links with mTLS.
const mtlsKey = "slimcp-mtls-bin"

// ListNodes streams all nodes by id.
func (s *Service) ListNodes(_ *controlplanepb.NodeListRequest, stream grpc.ServerStreamingServer[controlplanepb.NodeEntry]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	provisional, duplicates := s.uncommittedNodeIDs(stream), 0
	for _, f := range atMost(diagnose.DuplicateIDFindings(s.diagnosisInput(view)), maxDuplicates) {
		duplicates++
		stream.SetTrailer(metadata.Pairs(DuplicateKey, f.Subject.Name))
	}
	var departed, drained, withSidecar, down, silent, mtls big.Int
	sent := 0
	for node := range view.Nodes() {
		for len(provisional) > 0 && provisional[0] < node.ID {
			if err := stream.Send(uncommittedNodeEntry(provisional[0])); err != nil {
				return err
			}
			provisional, sent = provisional[1:], sent+1
		}
		if node.State == fsm.NodeDeparted && sent < maxBitmapNodes {
			departed.SetBit(&departed, sent, 1)
		}
		if node.Drained() && sent < maxBitmapNodes {
			drained.SetBit(&drained, sent, 1)
		}
		if node.HasSidecar() && sent < maxBitmapNodes {
			withSidecar.SetBit(&withSidecar, sent, 1)
		}
		if diagnose.IsCutOff(node) && node.GoesDown() && sent < maxBitmapNodes {
			down.SetBit(&down, sent, 1)
		}
		if node.Silent && sent < maxBitmapNodes {
			silent.SetBit(&silent, sent, 1)
		}
		if sent < maxBitmapNodes && usesMTLSForLinks(view, node) {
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
	if departed.Sign() > 0 && duplicates <= maxDuplicates/2 { // the bitmap and the duplicate ids must both fit into the trailer
		stream.SetTrailer(metadata.Pairs(departedKey, string(departed.Bytes())))
	}
	if drained.Sign() > 0 && duplicates == 0 {
		stream.SetTrailer(metadata.Pairs(drainedKey, string(drained.Bytes())))
	}
	remaining := 2*maxBitmapNodes - departed.BitLen() - drained.BitLen() - duplicates*maxBitmapNodes/4
	addIfItFits := func(key string, bitmap *big.Int) {
		if bitmap.Sign() > 0 && bitmap.BitLen() <= remaining {
			remaining -= bitmap.BitLen()
			stream.SetTrailer(metadata.Pairs(key, string(bitmap.Bytes())))
		}
	}
	addIfItFits(silentKey, &silent)
	addIfItFits(sidecarKey, &withSidecar)
	addIfItFits(mtlsKey, &mtls)
	addIfItFits(downKey, &down)
	for _, id := range provisional {
		if err := stream.Send(uncommittedNodeEntry(id)); err != nil {
			return err
		}
	}
	return nil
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

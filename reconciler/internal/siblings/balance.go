package siblings

import (
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// peerChecksums condenses a node's route list into two checksums: of the names that peers can reach
// through it, and of the names that it routes to peers. So a group's memory does not grow with the
// square of its size. Each name's hash is multiplied by a key of the node that offers it. In a healthy
// group of three, a1.routedToPeers is a2.offeredToPeers + a3.offeredToPeers.
type peerChecksums struct{ offeredToPeers, routedToPeers uint64 }

func checksumsOf(seed uint64, group, nodeID string, sums *slimcppb.PeerSums) *peerChecksums {
	b := &peerChecksums{offeredToPeers: (brief.PeerKey(seed, strings.TrimPrefix(nodeID, group+"/")) | 1) * sums.GetOffered()}
	for key, sum := range sums.GetHeard() {
		b.routedToPeers += (key | 1) * sum
	}
	return b
}

// nodesWithMismatch returns the sorted ids of the nodes whose routes to peers differ from the names
// that these peers offer. It returns none while the checksums of any node are unknown.
func nodesWithMismatch(sums map[string]*peerChecksums) (ids []string) {
	var total uint64
	for _, b := range sums {
		if b == nil {
			return nil
		}
		total += b.offeredToPeers
	}
	for id, b := range sums {
		if b.routedToPeers != total-b.offeredToPeers {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

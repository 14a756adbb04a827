package siblings

import (
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// balance is the sums of a node's list in two numbers, so that a group's memory does not grow with
// the square of its size. Each sum is multiplied by the key of the node that offers its names.
// If all is well in a group of three, a1.heard is a2.offered + a3.offered.
type balance struct{ offered, heard uint64 }

func balanceOf(seed uint64, group, nodeID string, sums *slimcppb.PeerSums) *balance {
	b := &balance{offered: (brief.PeerKey(seed, strings.TrimPrefix(nodeID, group+"/")) | 1) * sums.GetOffered()}
	for key, sum := range sums.GetHeard() {
		b.heard += (key | 1) * sum
	}
	return b
}

// unbalanced returns in order the nodes that have not heard exactly what the others offer. It
// returns none while the sums of a node are not known.
func unbalanced(sums map[string]*balance) (ids []string) {
	var total uint64
	for _, b := range sums {
		if b == nil {
			return nil
		}
		total += b.offered
	}
	for id, b := range sums {
		if b.heard != total-b.offered {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

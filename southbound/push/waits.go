package push

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A node takes no command while it waits for an endpoint or a peer. This file keeps such waits from
// adding up in one command.

// manyFailures is the count from which links have the same, longest back-off (protocol C11).
const manyFailures = 7

// firstDialsOrOneRedial returns the links that have not failed. If all have, it returns one, since a
// second redialTimeout would make the node silent. Links that keep failing take turns.
func firstDialsOrOneRedial(links []*fsm.Link) []*fsm.Link {
	first := slices.DeleteFunc(slices.Clone(links), func(link *fsm.Link) bool { return link.Failures > 0 })
	if len(first) > 0 || len(links) == 0 {
		return first
	}
	return []*fsm.Link{slices.MinFunc(links, func(a, b *fsm.Link) int {
		return cmp.Or(cmp.Compare(min(a.Failures, manyFailures), min(b.Failures, manyFailures)), a.UpdatedAt.Compare(b.UpdatedAt), cmp.Compare(a.ID, b.ID))
	})}
}

// Isolated reports whether a node has no link that works, or is about to.
func Isolated(view *fsm.View, nodeID string) bool {
	for link := range view.LinksOf(nodeID) {
		if link.Live() && (link.Status == fsm.LinkApplied || link.Status == fsm.LinkConnecting) {
			return false
		}
	}
	return true
}

// deadPeerLasts is how long Linux keeps a connection on which nothing is acknowledged.
const deadPeerLasts = 15 * time.Minute

// SiblingMayBeDead reports whether a node may still have a peer that does not answer. It then waits
// 5 s for each route of an increment (protocol C5). A sibling that has only lost its replica does not
// count until it departs. Nor does one that was lost by an index at which all peers have answered.
func SiblingMayBeDead(view *fsm.View, nodeID string, answered uint64) bool {
	node, ok := view.Node(nodeID)
	return ok && view.AnyMember(node.Group, func(sibling *fsm.Node) bool {
		last := sibling.LastSession
		gone := !sibling.Connected() && (sibling.State == fsm.NodeDeparted || last.Reason == slimcppb.LossReason_LOSS_REASON_ENDED)
		return sibling.ID != nodeID && (gone && last.Index > answered && view.Clock().Sub(last.At) < deadPeerLasts || sibling.Connected() && sibling.Silent)
	})
}

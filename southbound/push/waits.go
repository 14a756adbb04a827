package push

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A node handles no command while it waits for an endpoint or a peer. This file keeps such waits from
// adding up in one command.

// manyFailures is the number of failed dials from which all links have the same, longest back-off (protocol C11).
const manyFailures = 7

// firstDialsOrOneRedial returns the links that have not failed yet. If all have failed, it returns only
// one, since two slow redials in one command would make the node count as silent. Links that keep
// failing are dialled round robin.
func firstDialsOrOneRedial(links []*fsm.Link) []*fsm.Link {
	first := slices.DeleteFunc(slices.Clone(links), func(link *fsm.Link) bool { return link.Failures > 0 })
	if len(first) > 0 || len(links) == 0 {
		return first
	}
	return []*fsm.Link{slices.MinFunc(links, func(a, b *fsm.Link) int {
		return cmp.Or(cmp.Compare(min(a.Failures, manyFailures), min(b.Failures, manyFailures)), a.UpdatedAt.Compare(b.UpdatedAt), cmp.Compare(a.ID, b.ID))
	})}
}

// Isolated reports whether a node has no link that is up or connecting.
func Isolated(view *fsm.View, nodeID string) bool {
	for link := range view.LinksOf(nodeID) {
		if link.Live() && (link.Status == fsm.LinkApplied || link.Status == fsm.LinkConnecting) {
			return false
		}
	}
	return true
}

// deadConnectionLifetime is how long Linux keeps a connection on which nothing is acknowledged.
const deadConnectionLifetime = 15 * time.Minute

// SiblingMayBeDead reports whether a node may still be connected to a peer that does not answer. The
// node then waits 5 s for each route of a delta command (protocol C5). A peer that has only lost its
// replica is not suspected until it departs. answered is a log index at which all of the node's peers
// were responding; a peer whose session had ended by then is not suspected either.
func SiblingMayBeDead(view *fsm.View, nodeID string, answered uint64) bool {
	node, ok := view.Node(nodeID)
	return ok && view.AnyMember(node.Group, func(sibling *fsm.Node) bool {
		last := sibling.LastSession
		gone := !sibling.Connected() && (sibling.State == fsm.NodeDeparted || last.Reason == slimcppb.LossReason_LOSS_REASON_ENDED)
		return sibling.ID != nodeID && (gone && last.Index > answered && view.Clock().Sub(last.At) < deadConnectionLifetime || sibling.Connected() && sibling.Silent)
	})
}

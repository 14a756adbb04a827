package ledger

import (
	"maps"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// maxRecalledPins bounds the pinned routes that the ledger reports to a new leader. Each takes 8 bytes.
const maxRecalledPins = 1 << 14

// pinnedRoutes has the routes that were last set on the node as pinned, that is, with a suffix on the
// name's text (protocol N14). The node's route list does not show that suffix, and a full state with
// the wrong text interrupts the route. So a new leader requests the pinned routes from the sidecar.
//
// A deleted route may stay here until the next route list. That is harmless, since the leader looks up
// only routes that the node has.
type pinnedRoutes struct{ routes *routeTable }

// recordSetRoutes records, for each route that an acknowledged command has set, whether it is pinned.
func (p pinnedRoutes) recordSetRoutes(sets []*controllerpb.Route) {
	for _, set := range sets {
		isPinned := fsm.IsPinnedName(set.GetName())
		if !isPinned && len(p.routes.hashesByLink[set.GetLinkId()]) == 0 {
			continue
		}
		if name, ok := encodeName(set.GetName()); ok && isPinned {
			p.routes.add([]byte(name), []byte(set.GetLinkId()))
		} else if ok {
			p.routes.remove(route{name, set.GetLinkId()})
		}
	}
}

// retainListed drops the routes that are not in the node's list.
func (p pinnedRoutes) retainListed(listed *routeTable) {
	for linkID, hashes := range p.routes.hashesByLink {
		before := len(hashes)
		maps.DeleteFunc(hashes, func(hash uint64, _ struct{}) bool {
			_, isListed := listed.hashesByLink[linkID][hash]
			return !isListed
		})
		p.routes.count -= before - len(hashes)
		if len(hashes) == 0 {
			p.routes.removeLink(linkID)
		}
	}
}

// summaryForLeader returns the hashes of the pinned routes for a new leader. It returns nil if they are not
// requested, or exceed maxRecalledPins.
func (p pinnedRoutes) summaryForLeader(request *slimcppb.RecallRequest) *slimcppb.RecalledPins {
	if !request.GetPins() || p.routes.count > maxRecalledPins {
		return nil
	}
	answer := &slimcppb.RecalledPins{Seed: p.routes.seed}
	for linkID, hashes := range p.routes.hashesByLink {
		for hash := range hashes {
			answer.Routes = append(answer.Routes, brief.HashRoute(hash, linkID))
		}
	}
	return answer
}

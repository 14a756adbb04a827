package ledger

import (
	"maps"

	"github.com/slim-cp/slim-cp/internal/pin"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// maxToldPins bounds the pins in one recall. Each takes 8 bytes.
const maxToldPins = 1 << 14

// pins are the routes that the node has last been given with the pinned text (protocol N14). No list shows a route's
// text, and a full state with the wrong text interrupts the route. So a new leader asks the sidecar.
//
// The leader looks up only routes that the node has. A deleted route can therefore stay here until the next list.
type pins struct{ routes *routeTable }

// apply records the texts of the routes that an answered command has set.
func (p pins) apply(sets []*controllerpb.Route) {
	for _, set := range sets {
		isPinned := pin.IsMarked(set.GetName())
		if !isPinned && len(p.routes.links[set.GetLinkId()]) == 0 {
			continue
		}
		if name, ok := encode(set.GetName()); ok && isPinned {
			p.routes.add([]byte(name), []byte(set.GetLinkId()))
		} else if ok {
			p.routes.remove(route{name, set.GetLinkId()})
		}
	}
}

// keepListed forgets the routes that the node's list lacks.
func (p pins) keepListed(listed *routeTable) {
	for linkID, hashes := range p.routes.links {
		before := len(hashes)
		maps.DeleteFunc(hashes, func(hash uint64, _ struct{}) bool {
			_, isListed := listed.links[linkID][hash]
			return !isListed
		})
		p.routes.count -= before - len(hashes)
		if len(hashes) == 0 {
			p.routes.removeLink(linkID)
		}
	}
}

// recall returns nil if the pins are not asked for, or are too many.
func (p pins) recall(asked *slimcppb.RecallRequest) *slimcppb.RecalledPins {
	if !asked.GetPins() || p.routes.count > maxToldPins {
		return nil
	}
	answer := &slimcppb.RecalledPins{Seed: p.routes.seed}
	for linkID, hashes := range p.routes.links {
		for hash := range hashes {
			answer.Routes = append(answer.Routes, brief.HashRoute(hash, linkID))
		}
	}
	return answer
}

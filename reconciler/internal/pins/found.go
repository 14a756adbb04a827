package pins

import (
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A route's text is its name as sent to the node: plain, or with a suffix if the route is pinned. A
// full state must repeat each route under its present text, or the node deletes the route and sets it
// again. But no list shows the text of a route that an earlier driver has set (protocol N14). Its
// likely text is the one in the ledger of the node's sidecar. Without a sidecar it is the one that this
// driver would give it, which is wrong if, say, the node's member has left the channel since.
//
//   - Ahead of a dial, a node without peers pins all such routes, which interrupts none of them.
//   - Ahead of a dial, a node with peers is told to delete them by their unlikely text. Its refusal costs nothing, and
//     shows the text. A route that it does delete is set again, as in a move.
//   - The full state of a step has the likely texts. If a text is wrong, that route moves along with
//     the step's names.

// KeptLinks reports whether a full state keeps a link of the node.
type KeptLinks = func(id string, installed *mirror.Link) bool

// ToPinAheadOfDial returns the routes of unknown text that a node without peers pins ahead of a dial's
// full state: as many as fit into one command, and at most maxRoutes.
func (n *Node) ToPinAheadOfDial(kept KeptLinks, maxRoutes int) (routes []mirror.Key) {
	remaining := push.MaxBytes
	for route := range n.routesOfUnknownText(kept) {
		if remaining -= CommandBytes(route); remaining >= 0 && len(routes) < maxRoutes {
			routes = append(routes, route)
		}
	}
	return routes
}

// ToProbeAheadOfDial returns up to maxRoutes routes whose text the driver must find out before it sends a
// dial's full state. It returns none for a node without peers.
func (n *Node) ToProbeAheadOfDial(kept KeptLinks, maxRoutes int) (routes []mirror.Key) {
	if !n.mayHavePeers() {
		return nil
	}
	for route := range n.routesOfUnknownText(kept) {
		if routes = append(routes, route); len(routes) == maxRoutes {
			break
		}
	}
	return routes
}

// LikelyPinned returns the routes of unknown text that a step's full state is to name as pinned. It leaves
// out the routes in deletes.
func (n *Node) LikelyPinned(deletes []mirror.Key) (routes []mirror.Key) {
	for route := range n.routesOfUnknownText(func(string, *mirror.Link) bool { return true }) {
		if n.IsLikelyPinned(route) && !slices.Contains(deletes, route) {
			routes = append(routes, route)
		}
	}
	return routes
}

// IsLikelyPinned guesses whether a route of unknown text is pinned.
func (n *Node) IsLikelyPinned(route mirror.Key) bool {
	if recalled := n.Session.fromSidecar; recalled != nil {
		_, isPinned := slices.BinarySearch(recalled.GetRoutes(), brief.Hash(recalled.GetSeed(), route.Name.Encoded(), route.LinkID))
		return isPinned
	}
	return n.wantsPins(desired.LookUp(n.View, route.Name).Record)
}

// MayRefuseDeletion reports whether the node may refuse to delete a route, because it has forgotten how
// to, or because the driver does not know whether the route is pinned.
func (n *Node) MayRefuseDeletion(key mirror.Key) bool {
	return n.Mirror.MayRefuseDeletion(key) || !n.Session.check.pinningStopped && IsTextUnknown(n.View, key.Name, n.Mirror.Route(key))
}

// routesOfUnknownText yields the routes over the kept links that an earlier driver may have pinned.
func (n *Node) routesOfUnknownText(kept KeptLinks) iter.Seq[mirror.Key] {
	return func(yield func(mirror.Key) bool) {
		if n.Session.check.pinningStopped {
			return
		}
		for id, installed := range n.Mirror.Links() {
			if !kept(id, installed) {
				continue
			}
			for name, route := range n.Mirror.RoutesOver(id) {
				if IsTextUnknown(n.View, name, route) && !yield(mirror.Key{LinkID: id, Name: name}) {
					return
				}
			}
		}
	}
}

// IsTextUnknown reports whether an earlier driver may have pinned a route, so that this driver does
// not know whether the node has it with the pin's suffix.
func IsTextUnknown(view *fsm.View, name fsm.NameKey, route mirror.Route) bool {
	if !route.IsTextUnknown() || route.IsPresumedUndeletable() {
		return false
	}
	return mayHaveHadSeveralAnnouncers(desired.LookUp(view, name).Record)
}

// mayHaveHadSeveralAnnouncers reports whether a name has several announcers, or has changed since its
// oldest announcer came, so that it may have had another.
func mayHaveHadSeveralAnnouncers(record *fsm.NameRecord) bool {
	return record != nil && (len(record.Announcers) > 1 || record.Revision != record.Announcers[0].First.Index)
}

// OnRecall stores which routes are pinned according to the ledger of the node's sidecar, if the sidecar's
// answer includes that.
func (s *Session) OnRecall(recall *slimcppb.Recall) {
	if recalled := recall.GetPins(); recalled != nil {
		slices.Sort(recalled.GetRoutes())
		s.fromSidecar = recalled
	}
}

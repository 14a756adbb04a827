package reconciler

import (
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A full state must repeat each route under its present text, or the node deletes the route and sets it anew. But no
// list shows the text of a route that an earlier driver has set (protocol N14). Its likely text is the one that the
// node's sidecar recalls. Without a sidecar it is the one that this driver would give it, which is wrong if, say, the
// node's member has left the channel since.
//
//   - Ahead of a dial, a node without peers pins all such routes, which interrupts none.
//   - Ahead of a dial, a node with peers is told to delete them by their unlikely text. Its refusal costs nothing, and
//     shows the text. A route that it does delete is set again, as in a move.
//   - The full state of a step has the likely texts. If one is wrong, that route moves along with the step's names.

// hasUnknownText reports whether an earlier driver may have pinned a route, for all that this one knows.
func hasUnknownText(view *fsm.View, name fsm.NameKey, route mirror.Route) bool {
	isTextKnown := !route.Found || route.Pinned || route.Plain
	if isTextKnown || route.IsForgotten() {
		return false
	}
	return hasBeenShared(desired.LookUp(view, name).Record)
}

// hasBeenShared reports whether a name may have had several announcers: it has changed since its oldest one came.
func hasBeenShared(record *fsm.NameRecord) bool {
	return record != nil && (len(record.Announcers) > 1 || record.Revision != record.Announcers[0].First.Index)
}

// unknownTexts yields such routes over the links that a full state keeps.
func (d *routeDriver) unknownTexts(view *fsm.View, kept func(id string, held *mirror.Link) bool) iter.Seq[mirror.Key] {
	return func(yield func(mirror.Key) bool) {
		if !d.takesPins(view) {
			return
		}
		for id, held := range d.mirror.Links() {
			if !kept(id, held) {
				continue
			}
			for name, route := range d.mirror.RoutesOver(id) {
				if hasUnknownText(view, name, route) && !yield(mirror.Key{LinkID: id, Name: name}) {
					return
				}
			}
		}
	}
}

// keepRecalledPins stores the pins of a recall, if it has them.
func (d *target) keepRecalledPins(recall *slimcppb.Recall) {
	if pins := recall.GetPins(); pins != nil {
		slices.Sort(pins.GetRoutes())
		d.recalledPins = pins
	}
}

func (d *routeDriver) isLikelyPinned(view *fsm.View, route mirror.Key) bool {
	if pins := d.recalledPins; pins != nil {
		_, isPinned := slices.BinarySearch(pins.GetRoutes(), brief.Hash(pins.GetSeed(), route.Name.Encoded(), route.LinkID))
		return isPinned
	}
	return d.wantsPins(view, desired.LookUp(view, route.Name).Record)
}

// mayRefuse reports whether the node may refuse to delete a route, because it has forgotten the route or knows it by
// the other text.
func (d *routeDriver) mayRefuse(key mirror.Key) bool {
	view := d.l.view()
	return d.mirror.MayRefuse(key) || d.takesPins(view) && hasUnknownText(view, key.Name, d.mirror.Route(key))
}

// pinFoundCalls returns what goes ahead of a dial at a node without peers, as far as it fits into one command.
func (d *routeDriver) pinFoundCalls(view *fsm.View, kept func(id string, held *mirror.Link) bool) []southbound.Call {
	var routes []mirror.Key
	room := push.MaxBytes
	for route := range d.unknownTexts(view, kept) {
		if room -= pinSize([]mirror.Key{route}); room >= 0 && len(routes) < routesPerCommand(view) {
			routes = append(routes, route)
		}
	}
	if len(routes) == 0 {
		return nil
	}
	return d.pinCalls(routes)
}

// routesToTry returns the next routes for tryTexts. They are no more than one step moves.
func (d *routeDriver) routesToTry(view *fsm.View, kept func(id string, held *mirror.Link) bool) (routes []mirror.Key) {
	if !d.mayHavePeers(view) {
		return nil
	}
	for route := range d.unknownTexts(view, kept) {
		if routes = append(routes, route); len(routes) == maxSwaps {
			break
		}
	}
	return routes
}

// tryTexts deletes routes by their unlikely text. It goes on with proceed if the node has refused them all, and
// otherwise sets the deleted ones again.
func (d *routeDriver) tryTexts(view *fsm.View, routes []mirror.Key, proceed func() slot.Next) slot.Next {
	var command []byte
	pinned := map[mirror.Key]bool{}
	for _, route := range routes {
		pinned[route] = d.isLikelyPinned(view, route)
		command = appendRoute(command, push.RoutesToDelete, route, textOf(!pinned[route]))
	}
	d.unanswered = routes
	calls := []southbound.Call{{Encoded: command, Brief: true}}
	return d.ask(slot.Request{Calls: calls, Handle: func(answers []southbound.Answer) slot.Next {
		d.unanswered = nil
		var again step
		of := acksOf(answers[0])
		for _, route := range routes {
			switch {
			case of(route).GetSuccess():
				d.deleted(route, of(route))
				d.batch.Mark(route.Name)
				if again.sets = append(again.sets, route); pinned[route] {
					again.pinnedSets = append(again.pinnedSets, route)
				}
			case pinned[route]:
				d.mirror.NotePin(route, false)
			default:
				d.mirror.NotePlain(route)
			}
		}
		view := d.l.view()
		if node, known := view.Node(d.id); known && !again.isEmpty() {
			return d.sendStep(view, node, again)
		}
		return proceed()
	}})
}

// pinInFullState gives the pinned text to the routes that the full state of a step is to name by it. The node
// deletes before it sets, which is the order that its peers need.
func (d *routeDriver) pinInFullState(c changes) {
	view := d.l.view()
	for _, route := range c.repins {
		d.mirror.NotePin(route, false)
	}
	for route := range d.unknownTexts(view, keepsAll) {
		if d.isLikelyPinned(view, route) && !slices.Contains(c.deletes, route) {
			d.mirror.NotePin(route, false)
		}
	}
}

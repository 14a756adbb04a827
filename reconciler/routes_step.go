package reconciler

import (
	"math"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxSwaps bounds the working routes that one increment deletes before their successors are set.
// Each of them is missing for as long as the node takes for all deletions.
const maxSwaps = 100

// step is what is sent next about the names up to a place in the batch (protocol C4).
type step struct {
	changes
	replaced []mirror.Key // deleted once the set of their name is acknowledged
	swaps    int          // how many of the deletes still carry messages
	names    int          // how many names of the batch are done once the sets are answered
	// again are names whose new routes are set only after the answer to these deletions.
	again []desired.Name
	routeEffects
}

// comparison is what all names of one step are compared with.
type comparison struct {
	view       *fsm.View
	node       *fsm.Node
	forwarding fsm.ForwardingLinks
	turns      release.Turns
	waits      release.Waits
	hasPeers   bool
	// otherGateways: names may move between this node and others of its group.
	otherGateways bool
	// lastLink was looked up last. The routes of a move nearly all leave the same link.
	lastLink *fsm.Link
	// working saves each name of a move an allocation for its old route.
	working [1]mirror.Key
}

func (c *comparison) link(id string) (_ *fsm.Link, known bool) {
	if c.lastLink == nil || c.lastLink.ID != id {
		c.lastLink, _ = c.view.Link(id)
	}
	return c.lastLink, c.lastLink != nil
}

func (d *routeDriver) compareWith(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) comparison {
	with := comparison{view: view, node: node, forwarding: forwarding, turns: d.l.moves.Turns()}
	with.waits = d.releasing().Waits(view, forwarding, d.l.releases.Plan(d.group), with.turns)
	if group, ok := view.Group(d.group); ok && group.Present > 1 {
		with.hasPeers, with.otherGateways = true, with.turns.Planned && view.HasOtherGateway(node)
	}
	return with
}

// nextStep compares names of the batch until a command is full, or all of them for a bulk step. It changes
// neither the batch nor the mirror, and arms no timer.
func (d *routeDriver) nextStep(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) step {
	with := d.compareWith(view, node, forwarding)
	var all step
	if names := len(d.batch.Rest()); with.hasPeers && names <= maxBulkNames && d.mayTakeBulk(view, 2*names) {
		all = d.fillStep(&with, bounds{routes: math.MaxInt, swaps: math.MaxInt, bytes: math.MaxInt})
		if all.bulk = d.isBulk(view, all.changes); all.bulk || all.isEmpty() {
			return all
		}
	}
	next := d.fillStep(&with, bounds{routes: routesPerCommand(view), swaps: maxSwaps, bytes: push.MaxBytes})
	next.reviews.others = append(next.reviews.others, all.reviews.others...) // The registry of channels names them only once.
	return next
}

// bounds say when a step is full.
type bounds struct{ routes, swaps, bytes int }

func (d *routeDriver) fillStep(with *comparison, most bounds) (next step) {
	next.sets = make([]mirror.Key, 0, min(len(d.batch.Rest()), most.routes)+1)
	next.found.Relevant = d.batch.Relevant()
	size := 0
	for i, name := range d.batch.Rest() {
		if i == d.batch.Again() && len(next.sets) > 0 {
			break // These routes are missing, and the deletions of further names would go ahead of them.
		}
		before := next
		d.compare(with, d.batch.Current(with.view, name), &next)
		size += commandSize(next.deletes[len(before.deletes):]) + commandSize(next.sets[len(before.sets):]) + pinSize(next.pins[len(before.pins):])
		full := size > most.bytes || max(len(next.deletes), len(next.sets), 3*len(next.pins), len(next.replaced)) > most.routes || next.swaps > most.swaps
		if full && !before.isEmpty() {
			before.reviews = next.reviews // The registry of channels names the other nodes only once.
			return before
		}
		next.names = i + 1
	}
	return next
}

// routesPerCommand is lower where memory is short. All nodes may have a command under way at once, and a
// route costs ten times as much in a command and its answer as it does afterwards.
func routesPerCommand(view *fsm.View) int {
	if limit, _ := view.NameLimit(); limit != nil {
		return int(min(push.MaxRoutes, max(100, limit.GetCapacity()/100)))
	}
	return push.MaxRoutes
}

func commandSize(routes []mirror.Key) (bytes int) {
	for _, route := range routes {
		bytes += push.RouteSize(route.Name, route.LinkID)
	}
	return bytes
}

// compare adds to a step what of a name the node must delete and set.
func (d *routeDriver) compare(with *comparison, name desired.Name, next *step) {
	if _, unknown := d.mirror.Unconfirmed[name.Key]; unknown {
		next.found.Blocked = true // The list is on its way.
		return
	}
	if name.Record == nil && d.lingers(with, name.Key, next) {
		return
	}
	next.found.Relevant = next.found.Relevant || changedSince(with.view, name, with.node.Acked)
	firstDelete, firstSet := len(next.deletes), len(next.sets)
	var wanted []*fsm.Link
	if name.Record != nil {
		wanted = with.forwarding.Links(name.Record)
	}
	working := d.compareHeld(with, name, wanted, next)
	if name.Record == nil {
		return
	}
	heldBack := d.compareWanted(with, name, wanted, next)
	setting := len(next.sets) > firstSet
	fromSibling := setting && with.otherGateways && name.Record.Revision < with.turns.Index
	if len(working) > 0 || fromSibling {
		switch {
		case next.holdBack(with.waits.ToMove(name, setting || heldBack)):
			next.sets = next.sets[:firstSet]
		case heldBack: // the old route serves until the new one can be set
		case setting && !with.hasPeers:
			next.replaced = append(next.replaced, working...)
		default:
			// With both routes at once, the node's siblings would keep theirs for good (E15).
			next.deletes = append(next.deletes, working...)
			if setting {
				next.swaps += len(working)
			}
		}
	}
	if with.hasPeers && len(next.sets) > firstSet && slices.ContainsFunc(next.deletes[firstDelete:], d.mayRefuse) {
		next.sets, next.again = next.sets[:firstSet], append(next.again, name)
	}
	d.addPins(with.view, name, wanted, firstSet, next)
}

// changedSince reports whether a name was announced, changed or withdrawn after an index.
func changedSince(view *fsm.View, name desired.Name, index uint64) bool {
	if name.Record != nil {
		return view.NameRevision(name.Record) > index
	}
	gone, ok := view.LastTombstone(name.Key.Name())
	return ok && gone.Revision > index
}

// compareWanted adds the routes of an announced name that the node lacks or a sibling has recalled,
// and reports whether one of them is held back.
func (d *routeDriver) compareWanted(with *comparison, name desired.Name, wanted []*fsm.Link, next *step) (heldBack bool) {
	for _, link := range wanted {
		key := mirror.Key{LinkID: link.ID, Name: name.Key}
		route, held := d.mirror.RoutesOver(link.ID)[name.Key]
		recalled := held && !route.Undeletable && with.waits.Recalled(name)
		if !recalled && !d.lacks(link, name.Key) {
			continue
		}
		next.found.Relevant = true
		switch waits := next.holdBack(with.waits.ToSet(link.ID, name)); {
		case waits && recalled:
			heldBack, next.deletes = true, append(next.deletes, key)
		case waits:
			heldBack = true
		case !recalled:
			next.sets = append(next.sets, key)
		}
	}
	return heldBack
}

// compareHeld adds the deletions of a name's routes that are of no use. It returns the routes
// that are no longer wanted but still carry the name's messages.
func (d *routeDriver) compareHeld(with *comparison, name desired.Name, wanted []*fsm.Link, next *step) (working []mirror.Key) {
	if !d.batch.MayHaveSurplus(name.Key) {
		return nil
	}
	working = with.working[:0]
	for id, held := range d.mirror.Links() {
		route, ok := held.Routes[name.Key]
		if !ok || slices.ContainsFunc(wanted, func(link *fsm.Link) bool { return link.ID == id }) {
			continue
		}
		link, known := with.link(id)
		isEnd := known && link.Live() && link.End(d.group) == d.id
		if isEnd && route.Found && d.l.late.mayNeed(with.view, with.node, link, name, &next.reviews) {
			continue
		}
		next.found.Relevant = next.found.Relevant || !route.Undeletable // Every sweep finds a route that has to stay.
		if !isEnd && (held.Outgoing || !d.manages(with.view, id)) {
			continue // it goes with its connection, which this node ends, or which is not ours
		}
		key, restoring := mirror.Key{LinkID: id, Name: name.Key}, d.l.deletions.ToDelete()
		next.surplus = true
		switch {
		case restoring.Left > 0: // the name may be one that the state has yet to learn of
			next.keep(key, misleads(with, key))
			next.holdBack(restoring)
		case route.Undeletable:
			stays := undeletableRoute{link, name.Key, d.l.harmOf(with, key, &next.reviews)}
			next.keep(key, stays.harm != "")
			if isEnd && (stays.harm != "" || !desired.IsPing(name.Key.Name())) && !slices.ContainsFunc(next.undeletable, stays.standsFor) {
				next.undeletable = append(next.undeletable, stays)
			}
		case isEnd && carriesMessages(link, held) && name.Record != nil && !desired.InSeveralGroups(name.Record):
			working = append(working, key)
		default:
			next.deletes = append(next.deletes, key)
		}
	}
	return working
}

func carriesMessages(link *fsm.Link, held *mirror.Link) bool {
	return link.Status == fsm.LinkApplied && !link.Avoided && !held.Duplicate
}

package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxSwaps bounds the working routes that one step deletes before it sets their successors.
// Each of them is missing for as long as the node takes for all deletions.
const maxSwaps = 100

// step is what is sent next about the names up to a place in the batch (protocol C4).
type step struct {
	deletes  []routeKey
	sets     []routeKey
	replaced []routeKey // deleted once the set of their name is acknowledged
	swaps    int        // how many of the deletes still carry messages
	upTo     int        // the batch is done up to here once the sets are answered
	// again are names whose new routes are set only after the answer to these deletions.
	again []fsm.NameKey
	agenda
}

// comparison is what all names of one step are compared with.
type comparison struct {
	view       *fsm.View
	node       *fsm.Node
	forwarding fsm.ForwardingLinks
	turns      turns
	plan       groupPlan
	hasPeers   bool
	// otherGateways: names may move between this node and others of its group.
	otherGateways bool
}

func (d *driver) compareWith(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) comparison {
	with := comparison{view: view, node: node, forwarding: forwarding, turns: d.l.moves.turns(), plan: d.l.releases.plan(d.group)}
	if group, ok := view.Group(d.group); ok && group.Present > 1 {
		with.hasPeers, with.otherGateways = true, with.turns.planned && otherGateways(view, node)
	}
	return with
}

// releaseWait returns how long at most a name waits until the node and its siblings have released it.
func (d *driver) releaseWait(with *comparison, name markedName) routeWait {
	return with.plan.waitOf(d.id, name.key).orLonger(d.ownWait(with, name))
}

// nextStep compares names of the batch until a command is full.
func (d *driver) nextStep(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) step {
	with := d.compareWith(view, node, forwarding)
	most := routesPerCommand(view)
	next := step{sets: make([]routeKey, 0, min(len(d.batch.rest()), most+1))}
	size := 0
	for i, name := range d.batch.rest() {
		before := next
		d.compare(&with, d.batch.current(view, name), &next)
		size += commandSize(next.deletes[len(before.deletes):]) + commandSize(next.sets[len(before.sets):])
		full := size > push.MaxBytes || max(len(next.deletes), len(next.sets), len(next.replaced)) > most || next.swaps > maxSwaps
		if full && (len(before.deletes) > 0 || len(before.sets) > 0) {
			return before
		}
		next.upTo = d.batch.at + i + 1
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

func commandSize(routes []routeKey) (bytes int) {
	for _, route := range routes {
		bytes += push.RouteSize(route.name, route.linkID)
	}
	return bytes
}

// otherGateways reports whether another node of a node's group holds a link that stands.
func otherGateways(view *fsm.View, node *fsm.Node) bool {
	for peer := range view.LinkedGroups(node.Group) {
		if link, ok := view.LinkBetween(node.Group, peer); ok && link.Status == fsm.LinkApplied && link.End(node.Group) != node.ID {
			return true
		}
	}
	return false
}

// compare adds to a step what of a name the node must delete and set.
func (d *driver) compare(with *comparison, name markedName, next *step) {
	if _, unknown := d.mirror.unconfirmed[name.key]; unknown {
		d.batch.blocked = true // the list is on its way
		return
	}
	if name.record != nil {
		d.batch.relevant = d.batch.relevant || with.view.NameRevision(name.record) > with.node.Acked
	} else if gone, ok := with.view.LastTombstone(name.key.Name()); ok {
		d.batch.relevant = d.batch.relevant || gone.Revision > with.node.Acked
	}
	firstDelete, firstSet := len(next.deletes), len(next.sets)
	working := d.compareHeld(with, name, next)
	if name.record == nil {
		return
	}
	heldBack := d.compareWanted(with, name, next)
	setting := len(next.sets) > firstSet
	fromSibling := setting && with.otherGateways && name.record.Revision < with.turns.index
	if len(working) > 0 || fromSibling {
		turn := with.turns.ofMove(with.view, d.group, name.record, setting || heldBack)
		switch {
		case next.holdBack(waitFor(slimcppb.WaitReason_WAIT_REASON_TURN, "", turn)):
			next.sets = next.sets[:firstSet]
		case heldBack: // the old route serves until the new one can be set
		case setting && !with.hasPeers:
			next.replaced = append(next.replaced, working...)
		default:
			// With both routes at once, the node's siblings would keep theirs for good (see ownWait).
			next.deletes = append(next.deletes, working...)
			if setting {
				next.swaps += len(working)
			}
		}
	}
	if with.hasPeers && len(next.sets) > firstSet && slices.ContainsFunc(next.deletes[firstDelete:], d.mirror.mayRefuse) {
		next.sets, next.again = next.sets[:firstSet], append(next.again, name.key)
	}
}

// compareWanted adds the routes of an announced name that the node lacks or a sibling has recalled,
// and reports whether one of them is held back.
func (d *driver) compareWanted(with *comparison, name markedName, next *step) (heldBack bool) {
	for _, link := range with.forwarding.Links(name.record) {
		key := routeKey{linkID: link.ID, name: name.key}
		route, held := d.mirror.routesOver(link.ID)[name.key]
		recalled := held && !route.undeletable && with.plan.recalled(d.id, name)
		if !recalled && !d.lacks(link, name.key) {
			continue
		}
		d.batch.relevant = true
		longest := d.connectionWait(with.view, link.ID).orLonger(d.releaseWait(with, name)).
			orLonger(waitFor(slimcppb.WaitReason_WAIT_REASON_TURN, "", with.turns.ofChannel(name.record)))
		switch waits := next.holdBack(longest); {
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
func (d *driver) compareHeld(with *comparison, name markedName, next *step) (working []routeKey) {
	for id, held := range d.mirror.links {
		route, ok := held.routes[name.key]
		if !ok || wanted(with.forwarding, id, name) {
			continue
		}
		link, known := with.view.Link(id)
		isEnd := known && link.Live() && link.End(d.group) == d.id
		if isEnd && route.found && d.l.late.mayNeed(with.view, with.node, link, name) {
			continue
		}
		d.batch.relevant = d.batch.relevant || !route.undeletable // Every sweep finds a route that has to stay.
		if !isEnd && (held.outgoing || !d.manages(with.view, id)) {
			continue // it goes with its connection, which this node ends, or which is not ours
		}
		key, restoring := routeKey{linkID: id, name: name.key}, d.l.deletionsWait(with.view)
		switch {
		case restoring > 0: // the name may be one that the state has yet to learn of
			d.noteStale(with, key, misleads(with, key))
			next.holdBack(waitFor(slimcppb.WaitReason_WAIT_REASON_RESTORE, "", restoring))
		case route.undeletable:
			stays := undeletableRoute{link, name.key, d.l.harmOf(with, key)}
			d.noteStale(with, key, stays.harm != "")
			if isEnd && (stays.harm != "" || !isPing(name.key.Name())) && !slices.ContainsFunc(next.undeletable, stays.standsFor) {
				next.undeletable = append(next.undeletable, stays)
			}
		case isEnd && link.Status == fsm.LinkApplied && !link.Avoided && !held.duplicate && name.record != nil && !isChannel(name.record):
			working = append(working, key)
		default:
			next.deletes = append(next.deletes, key)
		}
	}
	return working
}

// isChannel reports whether several groups announce a name.
func isChannel(record *fsm.NameRecord) bool {
	return len(record.Announcers) > 1 && len(record.Groups()) > 1
}

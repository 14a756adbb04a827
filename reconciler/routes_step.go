package reconciler

import (
	"math"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/pins"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxInterruptedRoutes bounds the working routes that one command deletes before their successors are
// set. Each of them is missing for as long as the node takes for all deletions.
const maxInterruptedRoutes = 100

// routeStep is one request to the node within a batch: the route changes for as many of the batch's
// remaining names as fit (protocol C4).
type routeStep struct {
	routeChanges
	deleteAfterSet        []mirror.Key // old routes that are deleted once the set of their name is acknowledged
	interruptedRouteCount int          // how many of the deletes still carry messages
	completedNameCount    int          // how many names of the batch are done once the sets are answered
	// namesToRetry are names whose new routes are set only after the answer to these deletions.
	namesToRetry []desired.Name
	routeEffects
}

// compareContext has the view and the node's state with which all names of one step are compared.
type compareContext struct {
	view       *fsm.View
	node       *fsm.Node
	forwarding fsm.ForwardingLinks
	stagger    release.Stagger
	waits      release.Waits
	pins       *pins.Node
	hasPeers   bool
	// hasOtherGateways is true if the group has another gateway, to or from which names may move, and
	// groups are currently moving their routes one after the other.
	hasOtherGateways bool
	// lastLink caches the link that was looked up last. The routes of a move nearly all leave the same link.
	lastLink *fsm.Link
	// oldRouteBuffer is reused for the old route of each name that moves to another link, to save an allocation.
	oldRouteBuffer [1]mirror.Key
}

func (c *compareContext) link(id string) (_ *fsm.Link, known bool) {
	if c.lastLink == nil || c.lastLink.ID != id {
		c.lastLink, _ = c.view.Link(id)
	}
	return c.lastLink, c.lastLink != nil
}

func (d *routeDriver) newCompareContext(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) compareContext {
	with := compareContext{view: view, node: node, forwarding: forwarding, stagger: d.l.moveClock.Stagger(), pins: d.pinsAt(view)}
	with.waits = d.releaseState().Waits(view, forwarding, d.l.releases.Plan(d.group), with.stagger)
	if group, ok := view.Group(d.group); ok && group.Present > 1 {
		with.hasPeers, with.hasOtherGateways = true, with.stagger.Active && view.HasOtherGateway(node)
	}
	return with
}

// nextStep computes the route changes for the batch's next names, until a command is full. If one full
// state is the better way to send them, it takes all names. It changes neither the batch nor the
// mirror, and arms no timer.
func (d *routeDriver) nextStep(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) routeStep {
	with := d.newCompareContext(view, node, forwarding)
	var all routeStep
	if names := len(d.batch.Remaining()); with.hasPeers && names <= maxFullSyncNames && d.fullStateMayPayOff(view, 2*names) {
		all = d.fillStep(&with, stepLimits{routes: math.MaxInt, interruptedRoutes: math.MaxInt, bytes: math.MaxInt})
		if all.asFullState = d.shouldSendAsFullState(view, all.routeChanges); all.asFullState || all.isEmpty() {
			return all
		}
	}
	next := d.fillStep(&with, stepLimits{routes: routesPerCommand(view), interruptedRoutes: maxInterruptedRoutes, bytes: push.MaxBytes})
	next.rechecks.nodesToRecheck = append(next.rechecks.nodesToRecheck, all.rechecks.nodesToRecheck...) // Keep the nodes that the discarded step wanted rechecked: channels.Registry returns them only once.
	return next
}

// stepLimits are the limits at which a step is full.
type stepLimits struct{ routes, interruptedRoutes, bytes int }

func (d *routeDriver) fillStep(with *compareContext, limits stepLimits) (next routeStep) {
	next.sets = make([]mirror.Key, 0, min(len(d.batch.Remaining()), limits.routes)+1)
	next.batchFindings.NeedsConfirmation = d.batch.NeedsConfirmation()
	size := 0
	for i, name := range d.batch.Remaining() {
		if i == d.batch.RetryCount() && len(next.sets) > 0 {
			break // Send the retried names now: they have already lost their old routes, and would have to wait for the deletions of further names.
		}
		before := next
		d.compareName(with, d.batch.WithCurrentState(with.view, name), &next)
		size += commandSize(next.deletes[len(before.deletes):]) + commandSize(next.sets[len(before.sets):])
		size += pins.CommandBytes(next.pins[len(before.pins):]...)
		full := size > limits.bytes || max(len(next.deletes), len(next.sets), 3*len(next.pins), len(next.deleteAfterSet)) > limits.routes || next.interruptedRouteCount > limits.interruptedRoutes
		if full && !before.isEmpty() {
			// Leave this name for the next step, but keep the rechecks that comparing it has produced:
			// channels.Registry returns the nodes to recheck only once.
			before.rechecks = next.rechecks
			return before
		}
		next.completedNameCount = i + 1
	}
	return next
}

// routesPerCommand returns how many routes one command may have. That is fewer if the leader's memory
// is limited: all nodes may have a command under way at once, and a route takes ten times as much
// memory in a command and its answer as it does afterwards.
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

// compareName adds to a step the routes of one name that the node must delete and set.
func (d *routeDriver) compareName(with *compareContext, name desired.Name, next *routeStep) {
	if _, unknown := d.mirror.UncertainNames[name.Key]; unknown {
		next.batchFindings.BlocksConfirmation = true // The name's routes are unknown until the requested list arrives.
		return
	}
	if name.Record == nil && d.keepsLingeringRoute(with, name.Key, next) {
		return
	}
	next.batchFindings.NeedsConfirmation = next.batchFindings.NeedsConfirmation || changedSince(with.view, name, with.node.Acked)
	firstDelete, firstSet := len(next.deletes), len(next.sets)
	var wanted []*fsm.Link
	if name.Record != nil {
		wanted = with.forwarding.Links(name.Record)
	}
	working := d.addUnwantedDeletions(with, name, wanted, next)
	if name.Record == nil {
		return
	}
	delayed := d.addMissingRoutes(with, name, wanted, next)
	setting := len(next.sets) > firstSet
	fromSibling := setting && with.hasOtherGateways && name.Record.Revision < with.stagger.PathChangeIndex
	if len(working) > 0 || fromSibling {
		switch {
		case next.delayRoute(with.waits.BeforeMoving(name, setting || delayed)):
			next.sets = next.sets[:firstSet]
		case delayed: // the old route serves until the new one can be set
		case setting && !with.hasPeers:
			next.deleteAfterSet = append(next.deleteAfterSet, working...)
		default:
			// Delete the old routes first: with both routes at once, the node's siblings would keep
			// theirs for good (E15).
			next.deletes = append(next.deletes, working...)
			if setting {
				next.interruptedRouteCount += len(working)
			}
		}
	}
	if with.hasPeers && len(next.sets) > firstSet && slices.ContainsFunc(next.deletes[firstDelete:], with.pins.MayRefuseDeletion) {
		next.sets, next.namesToRetry = next.sets[:firstSet], append(next.namesToRetry, name)
	}
	if !setting {
		next.addRenewals(with.pins, name, wanted)
	}
	next.addPins(with.pins, name, wanted, firstSet)
}

// changedSince reports whether a name was announced, changed or withdrawn after an index.
func changedSince(view *fsm.View, name desired.Name, index uint64) bool {
	if name.Record != nil {
		return view.NameRevision(name.Record) > index
	}
	gone, ok := view.LastTombstone(name.Key.Name())
	return ok && gone.Revision > index
}

// addMissingRoutes adds to a step the routes of an announced name that the node lacks. It also deletes
// the routes that the node must give up for now, because a sibling cannot delete its own (protocol
// C16). It reports whether a wanted route is delayed.
func (d *routeDriver) addMissingRoutes(with *compareContext, name desired.Name, wanted []*fsm.Link, next *routeStep) (delayed bool) {
	for _, link := range wanted {
		key := mirror.Key{LinkID: link.ID, Name: name.Key}
		route, installed := d.mirror.RoutesOver(link.ID)[name.Key]
		revoked := installed && !route.IsUndeletable() && with.waits.MustGiveUpName(name)
		if !revoked && !d.lacksRoute(link, name.Key) {
			continue
		}
		next.batchFindings.NeedsConfirmation = true
		switch waits := next.delayRoute(with.waits.BeforeSetting(link.ID, name)); {
		case waits && revoked:
			delayed, next.deletes = true, append(next.deletes, key)
		case waits:
			delayed = true
		case !revoked:
			next.sets = append(next.sets, key)
		}
	}
	return delayed
}

// addUnwantedDeletions adds to a step the deletions of a name's unwanted routes. It returns, and does not
// delete, the unwanted routes that still carry the name's messages.
func (d *routeDriver) addUnwantedDeletions(with *compareContext, name desired.Name, wanted []*fsm.Link, next *routeStep) (working []mirror.Key) {
	if !d.batch.MayHaveUnwantedRoute(name.Key) {
		return nil
	}
	working = with.oldRouteBuffer[:0]
	for id, installed := range d.mirror.Links() {
		route, ok := installed.Routes[name.Key]
		if !ok || slices.ContainsFunc(wanted, func(link *fsm.Link) bool { return link.ID == id }) {
			continue
		}
		link, known := with.link(id)
		isEnd := known && link.Live() && link.End(d.group) == d.id
		if isEnd && route.IsPreexisting() && d.l.lateSites.mayNeedRoute(with.view, with.node, link, name, &next.rechecks) {
			continue
		}
		next.batchFindings.NeedsConfirmation = next.batchFindings.NeedsConfirmation || !route.IsUndeletable() // An undeletable route is no change to record in the log, or every sweep would propose an entry.
		if !isEnd && (installed.Outgoing || !d.managesLink(with.view, id)) {
			continue // Either this node ends the connection, and the route goes with it, or the connection is not the control plane's.
		}
		key, restoring := mirror.Key{LinkID: id, Name: name.Key}, d.l.restoreFreeze.DeletionWait()
		next.hasUnwantedRoute = true
		switch {
		case restoring.Left > 0: // after a restore, the state may have yet to learn of the name
			next.recordUnwantedRoute(key, undeletable.Misleads(with.view, with.forwarding, key))
			next.delayRoute(restoring)
		case route.IsUndeletable():
			stays := undeletableRoute{link, name.Key, d.l.harmOfRoute(with, key, &next.rechecks)}
			next.recordUnwantedRoute(key, stays.harm != "")
			if isEnd && (stays.harm != "" || !desired.IsPing(name.Key.Name())) && !slices.ContainsFunc(next.undeletable, stays.isEquivalent) {
				next.undeletable = append(next.undeletable, stays)
			}
		case isEnd && carriesMessages(link, installed) && name.Record != nil && !desired.InSeveralGroups(name.Record):
			working = append(working, key)
		default:
			next.deletes = append(next.deletes, key)
		}
	}
	return working
}

func carriesMessages(link *fsm.Link, installed *mirror.Link) bool {
	return link.Status == fsm.LinkApplied && !link.Avoided && !installed.HasTwoConnections
}

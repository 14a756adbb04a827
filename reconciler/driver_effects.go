package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/batch"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
)

// Planning returns a command and its effects: the timers and proposals that the plan needs beside that
// command. Planning only records them, and applyEffects carries them out. So their order is defined in
// one place.

// requeueDelay is the time until the driver needs another pass, because the first of its delayed
// changes is then due. It is 0 if no change is delayed.
type requeueDelay struct{ requeueAfter time.Duration }

// requeueWithin requests another pass in left at the latest, and returns true. If left is not positive,
// it does nothing and returns false.
func (n *requeueDelay) requeueWithin(left time.Duration) bool {
	if left > 0 && (n.requeueAfter == 0 || left < n.requeueAfter) {
		n.requeueAfter = left
	}
	return left > 0
}

// linkEffects are the timers, proposals and reads that a pass over a node's links needs beside its command.
type linkEffects struct {
	requeueDelay
	// linksToReplace are to get a successor. For linksToReroute, another source, endpoint or direction is tried.
	linksToReplace []linkReplacement
	linksToReroute []*fsm.Link
	// retries has the new back-offs of links that have failed once more.
	retries []linkRetry
	// nodesToProbe has the ids of the nodes that are asked for their connections, only to see whether
	// they are alive.
	nodesToProbe []string
	// needsListRead is true if the mirror and the state disagree about a link, so the node's
	// connections and routes must be read first.
	needsListRead bool
}

type linkReplacement struct {
	link   *fsm.Link
	reason string
}

type linkRetry struct {
	linkID string
	retry  linkstate.Retry
}

func (d *linkDriver) applyEffects(view *fsm.View, a linkEffects) {
	for _, r := range a.retries {
		d.linkStates.GetOrAdd(r.linkID).Retry = r.retry
	}
	for _, r := range a.linksToReplace {
		d.l.replaceLink(r.link, r.reason, readTimer(resync.LinkStateUnclear, r.link.ID))
	}
	for _, link := range a.linksToReroute {
		d.l.reroute(view, link)
	}
	for _, id := range a.nodesToProbe {
		d.l.timers.Add(readTimer(resync.SignOfLife, id))
	}
	if a.needsListRead {
		d.requestRead(resync.ConnectionsDiffer)
	}
	if a.requeueAfter > 0 {
		d.requeue(slot.Links, a.requeueAfter)
	}
}

// routeEffects are the timers, proposals and bookkeeping that a routeStep needs beside its commands.
type routeEffects struct {
	requeueDelay
	// longestWait is the longest delay of a route, which is the one that operators see.
	longestWait release.Wait
	// batchFindings are what comparing the names has shown, such as delayed or harmful routes. They are
	// added to the open batch.
	batchFindings batch.Findings
	rechecks      routeRechecks
	// hasUnwantedRoute is true if the node has a route that it should not have. After a restore, the
	// deletion of that route may be delayed.
	hasUnwantedRoute bool
	// harmlessRouteNames are the names of unwanted routes that have to stay, and that mislead no message so far.
	harmlessRouteNames []fsm.NameKey
	// undeletable has the unwanted routes that the node cannot delete, so that only the end of their
	// connection removes them (protocol N6).
	undeletable []undeletableRoute
	// lingeringNames are the withdrawn names whose routes stay until the hubs have deleted theirs (protocol H15).
	lingeringNames []lingeringName
}

// delayRoute records why a route is delayed, and requests a pass for the end of that wait. It reports
// whether the route has to wait.
func (a *routeEffects) delayRoute(w release.Wait) bool {
	a.longestWait = a.longestWait.OrLonger(w)
	return a.requeueWithin(w.Left)
}

// recordUnwantedRoute records an unwanted route that has to stay for now. If the route misleads
// messages, its link is reported to the state as stale. Otherwise the route is checked again when its
// service changes.
func (a *routeEffects) recordUnwantedRoute(route mirror.Key, harms bool) {
	switch {
	case !harms:
		a.harmlessRouteNames = append(a.harmlessRouteNames, route.Name)
	case !slices.Contains(a.batchFindings.StaleLinks, route.LinkID):
		a.batchFindings.StaleLinks = append(a.batchFindings.StaleLinks, route.LinkID)
	}
}

func (d *routeDriver) applyEffects(view *fsm.View, a routeEffects) {
	d.batch.AddFindings(a.batchFindings)
	if a.hasUnwantedRoute {
		d.l.recordAllNodesRead(view)
	}
	d.l.scheduleRechecks(d.id, a.rechecks)
	d.l.watchServices(d.l.harmlessRouteWatch, d.id, view, a.harmlessRouteNames)
	d.recordLingering(a.lingeringNames)
	d.replaceLinksOfUndeletable(view, a.undeletable)
	if a.requeueAfter > 0 {
		d.setTimer(timerCompareAll, d.batch.RecordWait(a.longestWait.RouteWait, a.requeueAfter))
	}
}

// routeRechecks lists which nodes have to compare their routes again, and when, because an unwanted
// route that one node keeps may turn out to be harmful or needless.
type routeRechecks struct {
	// dueAt is the earliest time at which a kept route may come to count as harmful although the state
	// does not change. It is zero if there is no such time.
	dueAt time.Time
	// nodesToRecheck has the ids of other nodes whose unwanted routes may form a loop with this node's.
	nodesToRecheck []string
	// unreadNodeCount is how many nodes had not been read since a restore when this node kept a route
	// that they may need (see lateSites). It is 0 if the node has kept no such route.
	unreadNodeCount int
}

func (l *leadership) scheduleRechecks(nodeID string, r routeRechecks) {
	if !r.dueAt.IsZero() {
		l.scheduleRouteRecheck(nodeID, time.Until(r.dueAt))
	}
	for _, other := range r.nodesToRecheck {
		l.scheduleRouteRecheck(other, undeletable.ReplaceInterval)
	}
	if r.unreadNodeCount > 0 {
		l.lateSites.recheckWhenRead(nodeID, r.unreadNodeCount)
	}
}

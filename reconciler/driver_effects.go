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
)

// Planning returns a command, and effects: what the plan asks for beside that command. It only notes them, and
// applyEffects carries them out. So the order of timers and proposals stands in one place.

// nextLook is the time until the first wait of a plan ends. It is 0 if there is none.
type nextLook struct{ lookAgain time.Duration }

// after asks for another look, unless the time is over. It reports whether it is not.
func (n *nextLook) after(left time.Duration) bool {
	if left > 0 && (n.lookAgain == 0 || left < n.lookAgain) {
		n.lookAgain = left
	}
	return left > 0
}

// linkEffects are those of a plan about links.
type linkEffects struct {
	nextLook
	// replace are links that are to be made anew, and reroute those for which another way is tried.
	replace []replacement
	reroute []*fsm.Link
	// retries are the back-offs that begin, of links that have failed once more.
	retries []linkRetry
	// ask are the ids of nodes that are to give a sign of life.
	ask []string
	// relist says that the mirror and the state disagree, so the node's lists come first.
	relist bool
}

type replacement struct {
	link   *fsm.Link
	reason string
}

type linkRetry struct {
	linkID string
	retry  linkstate.Retry
}

func (d *linkDriver) applyEffects(view *fsm.View, a linkEffects) {
	for _, r := range a.retries {
		d.linkStates.Of(r.linkID).Retry = r.retry
	}
	for _, r := range a.replace {
		d.l.replaceLink(r.link, r.reason, readTimer(resync.LinkInDoubt, r.link.ID))
	}
	for _, link := range a.reroute {
		d.l.reroute(view, link)
	}
	for _, id := range a.ask {
		d.l.timers.Add(readTimer(resync.SignOfLife, id))
	}
	if a.relist {
		d.read(resync.ConnectionsDiffer)
	}
	if a.lookAgain > 0 {
		d.queue(slot.Links, a.lookAgain)
	}
}

// routeEffects are those of a step.
type routeEffects struct {
	nextLook
	// cause is the longest wait of a route, which is the one that operators are told of.
	cause release.Wait
	// found is for the batch.
	found   batch.Findings
	reviews reviews
	// surplus says that the node holds an unwanted route, whose deletion a restore may have held up.
	surplus bool
	// harmless are the names of unwanted routes that have to stay, and that mislead no message so far.
	harmless []fsm.NameKey
	// undeletable are links with a route that only the end of the connection removes (protocol N6).
	undeletable []undeletableRoute
	// lingering are the withdrawn names whose routes wait for the hubs (protocol H15).
	lingering []lingeringName
}

// holdBack is after for a route.
func (a *routeEffects) holdBack(w release.Wait) bool {
	a.cause = a.cause.OrLonger(w)
	return a.after(w.Left)
}

// keep notes a route that is not wanted and has to stay. One that does harm goes into the state, and any other
// is reviewed when its service changes.
func (a *routeEffects) keep(route mirror.Key, harms bool) {
	switch {
	case !harms:
		a.harmless = append(a.harmless, route.Name)
	case !slices.Contains(a.found.Stale, route.LinkID):
		a.found.Stale = append(a.found.Stale, route.LinkID)
	}
}

func (d *routeDriver) applyEffects(view *fsm.View, a routeEffects) {
	d.batch.Note(a.found)
	if a.surplus {
		d.l.noteRestoreRead(view)
	}
	d.l.applyReviews(d.id, a.reviews)
	d.watchServices(d.l.harmless, view, a.harmless)
	d.noteLingering(a.lingering)
	d.removeUndeletable(view, a.undeletable)
	if a.lookAgain > 0 {
		d.after(timerMark, d.batch.Hold(a.cause.RouteWait, a.lookAgain))
	}
}

// reviews say who has to compare routes again, because a verdict on an unwanted route of one node may change.
type reviews struct {
	// at is the first time at which a verdict may change although the state does not. It is zero if none can.
	at time.Time
	// others are the ids of nodes whose unwanted routes may close a circle with the node's own.
	others []string
	// lateSites is how many late sites were unread when the node first kept a route for them. It is 0 if the
	// node has kept none.
	lateSites int
}

func (l *leadership) applyReviews(nodeID string, r reviews) {
	if !r.at.IsZero() {
		l.reviewRoutes(nodeID, time.Until(r.at))
	}
	for _, other := range r.others {
		l.reviewRoutes(other, undeletableInterval)
	}
	if r.lateSites > 0 {
		l.late.keep(nodeID, r.lateSites)
	}
}

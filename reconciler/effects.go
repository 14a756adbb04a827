package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// effects are what a plan asks for beside a command to the node. Planning only notes them, and
// applyEffects carries them out.
type effects struct {
	// lookAgain is the time until the first wait ends; 0 if there is none.
	lookAgain time.Duration
	// cause is the longest wait of a route, which is the one that operators are told of.
	cause release.Wait
	// replace are links that are to be made anew, and reroute those for which another way is tried.
	replace []replacement
	reroute []*fsm.Link
	// ask are the ids of nodes that are to give a sign of life.
	ask []string
	// undeletable are links with a route that only the end of the connection removes (protocol N6).
	undeletable []undeletableRoute
	// relist: the mirror and the state disagree, so the node's lists come first.
	relist bool
}

type replacement struct {
	link   *fsm.Link
	reason string
}

// after asks for another look, unless the time is over. It reports whether it is not.
func (a *effects) after(left time.Duration) bool {
	if left > 0 && (a.lookAgain == 0 || left < a.lookAgain) {
		a.lookAgain = left
	}
	return left > 0
}

// holdBack is after for a route.
func (a *effects) holdBack(w release.Wait) bool {
	a.cause = a.cause.OrLonger(w)
	return a.after(w.Left)
}

// applyEffects does what a plan asks for beside its command. d.mu is held.
func (d *driver) applyEffects(view *fsm.View, a effects, what workKind) {
	for _, r := range a.replace {
		d.l.replaceLink(r.link, r.reason, readTimer(resync.LinkInDoubt, r.link.ID))
	}
	for _, link := range a.reroute {
		d.l.reroute(view, link)
	}
	for _, id := range a.ask {
		d.l.timers.Add(readTimer(resync.SignOfLife, id))
	}
	d.removeUndeletable(view, a.undeletable)
	if a.relist {
		d.read(resync.ConnectionsDiffer)
	}
	switch {
	case a.lookAgain == 0:
	case what == linkWork:
		d.l.links.AddAfter(d.id, a.lookAgain)
	default:
		d.after(timerMark, d.batch.hold(a.cause.RouteWait, a.lookAgain))
	}
}

package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// recentRegistration is how old a session is at most of which a predecessor may
	// not have read the lists yet (protocol N8). The clock is the state's.
	recentRegistration = 2 * time.Minute
	// readLaterSpread is over how many seconds such nodes are read, behind those with
	// links: all of a fleet may have registered anew just before.
	readLaterSpread = 30
)

// checkPlan spreads the lists that check the first mirrors of a fleet. What has waited for a leader goes first.
type checkPlan struct{ after, perGroup time.Duration }

var (
	assumedCheck  = checkPlan{after: 2 * time.Second, perGroup: 80 * time.Millisecond}
	recalledCheck = checkPlan{after: 10 * time.Second, perGroup: time.Second}
)

func (p checkPlan) delay(view *fsm.View, nodeID string) time.Duration {
	const least, most = 8 * time.Second, 10 * time.Minute
	over := min(max(time.Duration(view.GroupCount())*p.perGroup, least), most)
	return p.after + time.Duration(spread(nodeID, int(over.Milliseconds())))*time.Millisecond
}

// planFirst decides whether a new driver can begin with the node's connections alone
// (protocol C15, N8). Every node lists every name of the fleet, so reading all route lists
// costs nodes times names.
func (d *listDriver) planFirst(view *fsm.View, node *fsm.Node, left *heritage) {
	_, found := d.l.found[d.session.Name]
	long, linked := view.NameCount() >= d.l.LongList, d.holdsLinks(view)
	first := resync.ShortStart
	switch {
	case d.l.deletionsWait(view).Left > 0 || node.MayHoldOldRoutes():
		first = resync.NewSession
	case linked && long && left != nil:
		d.inherit(left)
		if d.hasDoubts(view) { // Only the doubted names have to wait for the list.
			d.reads.RequestAt(resync.UnconfirmedWithdrawal, d.created.Add(doubtInterval))
		}
	case d.hasDoubts(view):
		first = resync.NewSession
	case !linked && long && d.l.ReconcilePeriod > 0:
		d.replayed = true
		d.reads.RequestAt(resync.NamesNotRepeated, d.created.Add(laterAfter))
	case !linked && found:
		if view.Clock().Sub(d.session.RegisteredAt) < recentRegistration {
			d.reads.RequestAt(resync.RecentRegistration, d.created.Add(time.Duration(1+spread(d.id, readLaterSpread))*time.Second))
		}
	default:
		first = resync.NewSession
	}
	d.reads.Request(first)
}

// inherit takes a heritage with the doubts about it. It is of no use if commands must wait for a list.
func (d *listDriver) inherit(left *heritage) {
	for _, why := range left.doubts {
		d.reads.Request(why)
	}
	if !d.reads.BlocksCommands() {
		d.inherited = left
	}
}

// planAfter asks for the lists that the beginning of the node's stream calls for.
func (d *listDriver) planAfter(first southbound.First) {
	if d.afterBurst = first.Burst; first.Burst && d.inherited == nil {
		// Nobody knows whether a predecessor has read the lists since the burst. A takeover reads them anyway.
		d.reads.Request(resync.NewSession)
	}
	if first.Continued && d.replayed {
		// The node knows of no new session, and announces nothing again (protocol S5).
		d.reads.Request(resync.NewSession)
	}
}

// startAfresh drops what earlier drivers knew, and has the lists read in its place.
func (d *listDriver) startAfresh() {
	d.inherited, d.guess = nil, nil
	d.reads.Request(resync.NewSession)
}

// hasUnrepeatedName reports whether the state has a name of the node that it has not announced again in
// this session. A node tells all its names when it registers, but not those that ended while it had no stream.
func (d *listDriver) hasUnrepeatedName(view *fsm.View) bool {
	hasNames := false
	for name := range view.NamesOf(d.id) {
		if announcer, _ := desired.AnnouncerOf(view, d.id, name); announcer.Epoch != d.session.Epoch {
			return true
		}
		hasNames = true
	}
	return d.session.Resumed && !hasNames // Its names may have gone with the session before.
}

// prepareGuess makes the guess that the first request checks. Without one the lists are read.
func (d *listDriver) prepareGuess() {
	if d.inherited == nil || d.guess != nil {
		return
	}
	if d.guess = d.guessRoutes(d.inherited); d.guess == nil {
		d.startAfresh()
	}
}

// recallRequest returns what a list of connections asks of the node's sidecar, or nil (protocol H10).
func (d *listDriver) recallRequest() *slimcppb.RecallRequest {
	switch {
	case !d.session.Held:
		return nil
	case d.inherited != nil:
		return &slimcppb.RecallRequest{Names: d.guess.UnconfirmedNames(), Refused: d.inherited.mirror == nil, Pins: true}
	case d.replayed && !d.mirror.Listed:
		return &slimcppb.RecallRequest{} // The answer says whether the names had to be repeated.
	}
	return nil
}

// takeOver makes the first mirror of the guess, so that changes go on before the node's routes are
// listed. The list follows in any case. d.mu is held.
func (d *listDriver) takeOver(view *fsm.View, answer *southbound.Answer) slot.Next {
	if fresh, ok := d.guess.Recalled(answer.Connections, answer.Recall.GetRoutes(), d.knowledge(view)); ok {
		return d.takeRecalled(view, fresh, answer.Recall.GetResumed())
	}
	if answer.Recall.GetRoutes() != nil {
		d.l.counters.recalls.WithLabelValues(resultDiffered).Inc()
	} else if d.session.Held {
		d.l.counters.recalls.WithLabelValues(resultUnknown).Inc()
	}
	earlier := d.inherited.view
	d.inherited = nil
	assumed := d.guess.Assume(answer.Connections, d.knowledge(cmp.Or(earlier, view)))
	if !d.mayAssume(earlier, assumed) {
		d.reads.Request(resync.NewSession) // The guess still spares the network that list, if its digest matches.
		return slot.Done(slot.Links)
	}
	d.mirror, d.guess = assumed, nil
	d.reads.Assume()
	if len(assumed.Unconfirmed) > 0 {
		d.reads.Request(resync.AssumedRoutes)
	}
	d.readAfter(resync.AssumedRoutes, assumedCheck.delay(view, d.id))
	return slot.Done(slot.Links)
}

// takeRecalled takes links whose routes the sidecar has seen the node acknowledge. That is as much as any
// driver knows between two lists, so the next one is in no hurry.
func (d *listDriver) takeRecalled(view *fsm.View, fresh map[string]*mirror.Link, resumed bool) slot.Next {
	d.l.counters.recalls.WithLabelValues(resultMatched).Inc()
	d.reads.Assume()
	unproven := d.guess.Unproven
	d.load(view, fresh, true)
	d.mirror.Unproven = unproven // The sidecar believes each acknowledged deletion.
	d.recalled = true
	check := recalledCheck
	if d.afterBurst {
		check = assumedCheck
	}
	d.readAfter(resync.AssumedRoutes, check.delay(view, d.id))
	if d.replayed = !resumed; d.replayed {
		d.readAfter(resync.NamesNotRepeated, soonAfter)
	}
	return d.report(view, nil, nil)
}

// inheritsDials reports whether earlier leaders have recorded the outcome of each dial of a first command.
func (d *listDriver) inheritsDials(links []*fsm.Link) bool {
	return d.inherited != nil && d.inherited.view != nil && !slices.ContainsFunc(links, func(pushed *fsm.Link) bool {
		link, ok := d.inherited.view.Link(pushed.ID)
		return ok && link.Status == fsm.LinkPending
	})
}

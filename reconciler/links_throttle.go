package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

const (
	// pacedLinks is the number of links from which a node's driver pauses between its passes.
	pacedLinks = 200
	// pausePerLink is some fifty times what a pass spends on a link.
	pausePerLink = 100 * time.Microsecond
	// maxPause is what a change waits at most.
	maxPause = 250 * time.Millisecond
)

// pace keeps the driver of a hub from going over all its links for each change of one, which would
// cost the square of its tenants when they arrive. The first change after a pause is not delayed,
// and those that follow it closely are taken together.
type pace struct {
	links int                     // of the node, at the last pass over them
	next  map[slot.Work]time.Time // when the next pass may begin
	dials []*fsm.Link             // that were due at the last pass
}

// wait returns the time until a pass may begin. If that is now, the pass counts as begun.
func (p *pace) wait(what slot.Work) time.Duration {
	if p.links < pacedLinks {
		return 0
	}
	if wait := time.Until(p.next[what]); wait > 0 {
		return wait
	}
	if p.next == nil {
		p.next = map[slot.Work]time.Time{}
	}
	p.next[what] = time.Now().Add(min(time.Duration(p.links)*pausePerLink, maxPause))
	return 0
}

// planned notes what a pass over the links has found. A node dials one new link in each command, so
// plain dials go on during the pause without a pass, and any other work ends the pause.
func (p *pace) planned(plan linkPlan, due []*fsm.Link) {
	p.dials = nil
	switch {
	case len(plan.deletes) > 0, plan.untested != nil, slices.ContainsFunc(due, func(link *fsm.Link) bool { return !isFirstPlainDial(link) }):
		delete(p.next, slot.Links)
	case p.links >= pacedLinks:
		p.dials = due
	}
}

func isFirstPlainDial(link *fsm.Link) bool {
	return link.Status == fsm.LinkPending && link.Failures == 0 && !link.NeedsCredentials()
}

// dialDuringPause sends the next dial that the last pass has left, if it is still due. That pass
// found no connection to end, so none of the same pair can stand in its way.
func (d *linkDriver) dialDuringPause(view *fsm.View) slot.Next {
	for len(d.pace.dials) > 0 {
		link, ok := view.Link(d.pace.dials[0].ID)
		d.pace.dials = d.pace.dials[1:]
		ownFirstDial := ok && link.SourceNode == d.id && isFirstPlainDial(link)
		if ownFirstDial && !d.seemsToStand(link) && d.dialDue(view, link, &linkEffects{}) {
			return d.sendLinks(view, linkPlan{creates: []*fsm.Link{link}})
		}
	}
	return slot.Idle()
}

package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

const (
	// minThrottledLinks is the number of links from which the passes of a node's driver are throttled.
	minThrottledLinks = 200
	// throttlePerLink is what each of a node's links adds to the delay between two passes of its
	// driver. It is some fifty times what a pass spends on a link.
	throttlePerLink = 100 * time.Microsecond
	// maxThrottleDelay is the longest delay between two passes.
	maxThrottleDelay = 250 * time.Millisecond
)

// passThrottle limits how often the driver of a hub passes over all its links. With one pass for each
// changed link, n arriving tenants would cost n² steps. The first change after a quiet time is not
// delayed, and the changes that follow it closely are batched.
type passThrottle struct {
	linkCount  int                     // the node's links at the last pass over links
	nextPassAt map[slot.Work]time.Time // when the next pass may begin
	dueDials   []*fsm.Link             // the links that were due to be dialled at the last pass
}

// wait returns the time until a pass may begin. If that is now, the pass counts as begun.
func (p *passThrottle) wait(work slot.Work) time.Duration {
	if p.linkCount < minThrottledLinks {
		return 0
	}
	if wait := time.Until(p.nextPassAt[work]); wait > 0 {
		return wait
	}
	if p.nextPassAt == nil {
		p.nextPassAt = map[slot.Work]time.Time{}
	}
	p.nextPassAt[work] = time.Now().Add(min(time.Duration(p.linkCount)*throttlePerLink, maxThrottleDelay))
	return 0
}

// recordPlan records what a pass over the links has found. A node dials only one new link per command,
// so first dials without credentials are stored, and are sent during the throttle's delay without
// another pass. Any other work ends the delay.
func (p *passThrottle) recordPlan(plan linkPlan, due []*fsm.Link) {
	p.dueDials = nil
	switch {
	case len(plan.deletes) > 0, plan.linkToTest != nil, slices.ContainsFunc(due, func(link *fsm.Link) bool { return !isFirstDialWithoutCredentials(link) }):
		delete(p.nextPassAt, slot.Links)
	case p.linkCount >= minThrottledLinks:
		p.dueDials = due
	}
}

func isFirstDialWithoutCredentials(link *fsm.Link) bool {
	return link.Status == fsm.LinkPending && link.Failures == 0 && !link.NeedsCredentials()
}

// dialWhileThrottled sends the next of the dials that the last pass found due, without making a new
// pass. That pass found no connection to end, so no old connection between the same two groups can
// block the dial.
func (d *linkDriver) dialWhileThrottled(view *fsm.View) slot.Next {
	for len(d.throttle.dueDials) > 0 {
		link, ok := view.Link(d.throttle.dueDials[0].ID)
		d.throttle.dueDials = d.throttle.dueDials[1:]
		ownFirstDial := ok && link.SourceNode == d.id && isFirstDialWithoutCredentials(link)
		if ownFirstDial && !d.isUpButNotInstalled(link) && d.isDialDue(view, link, &linkEffects{}) {
			return d.sendLinks(view, linkPlan{creates: []*fsm.Link{link}})
		}
	}
	return slot.Idle()
}

package reconciler

import (
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// routeWait is why a route is held back, and for how long at most. One without a positive time is none.
type routeWait struct {
	fsm.RouteWait
	left time.Duration
}

func waitFor(reason slimcppb.WaitReason, linkID string, left time.Duration) routeWait {
	return routeWait{fsm.RouteWait{Reason: reason, LinkID: linkID}, left}
}

func (w routeWait) orLonger(other routeWait) routeWait {
	if other.left > w.left {
		return other
	}
	return w
}

// agenda is what a plan asks for beside a command to the node. Planning only fills it, and
// driver.attend acts on it.
type agenda struct {
	// lookAgain is the time until the first wait ends; 0 if there is none.
	lookAgain time.Duration
	// cause is the longest wait of a route, which is the one that operators are told of.
	cause routeWait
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
func (a *agenda) after(left time.Duration) bool {
	if left > 0 && (a.lookAgain == 0 || left < a.lookAgain) {
		a.lookAgain = left
	}
	return left > 0
}

// holdBack is after for a route.
func (a *agenda) holdBack(w routeWait) bool {
	a.cause = a.cause.orLonger(w)
	return a.after(w.left)
}

// attend does what a plan asks for beside its command. d.mu is held.
func (d *driver) attend(view *fsm.View, a agenda, what workKind) {
	for _, r := range a.replace {
		d.l.replaceLink(r.link, r.reason, timerKey(timerSource, r.link.ID))
	}
	for _, link := range a.reroute {
		d.l.reroute(view, link)
	}
	for _, id := range a.ask {
		d.l.timers.Add(timerKey(timerAlive, id))
	}
	d.removeUndeletable(view, a.undeletable)
	if a.relist {
		d.relist()
	}
	switch {
	case a.lookAgain == 0:
	case what == linkWork:
		d.l.links.AddAfter(d.id, a.lookAgain)
	default:
		d.l.timers.AddAfter(timerKey(timerMark, d.id), d.batch.hold(a.cause.RouteWait, a.lookAgain))
	}
}

// clockKind is one of the bounded waits that a driver has for a link.
type clockKind uint8

const (
	clockReleasing clockKind = iota // The node has names over a link that it uses no longer.
	clockStuck                      // The node has refused to delete a route over the link.
	clockClosing                    // The node keeps a removed link for the group at its other end.
	clockMoved                      // A moved link waits for the end of the connection that it replaces.
	clockTested                     // A moved link was tested during that wait, and the result holds for a moment.
	clockKinds
)

// clocks has the time at which each such wait began, by kind and link id.
type clocks [clockKinds]map[string]time.Time

// start returns when a wait began, which is now if it had not.
func (c *clocks) start(linkID string, kind clockKind) time.Time {
	if c[kind][linkID].IsZero() {
		c.rewind(linkID, kind)
		c[kind][linkID] = time.Now()
	}
	return c[kind][linkID]
}

// rewind notes that there is cause for a wait, which begins when somebody first has to wait.
func (c *clocks) rewind(linkID string, kind clockKind) {
	if c[kind] == nil {
		c[kind] = map[string]time.Time{}
	}
	c[kind][linkID] = time.Time{}
}

func (c *clocks) started(linkID string, kind clockKind) bool {
	_, ok := c[kind][linkID]
	return ok
}

func (c *clocks) stop(linkID string, kind clockKind) { delete(c[kind], linkID) }

// resume stops the clocks of the links that a node uses again. A link keeps its id when it heals,
// and its next release needs the whole wait.
func (c *clocks) resume(view *fsm.View, nodeID string) {
	for id := range c[clockReleasing] {
		if link, ok := view.Link(id); ok && link.UsedBy(nodeID) {
			c.stop(id, clockReleasing)
		}
	}
}

func (c *clocks) forget(gone func(linkID string) bool) {
	for _, times := range c {
		maps.DeleteFunc(times, func(id string, _ time.Time) bool { return gone(id) })
	}
}

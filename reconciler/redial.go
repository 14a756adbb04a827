package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// The dial of a link that has failed holds its node up for 8 s if the endpoint is dead, and for longer
// with enforce_node_connection.timeout (protocol C7).

const (
	// routesFirst bounds how long such a dial waits for routes, since names may change all the time.
	routesFirst = 2 * time.Second
	// signOfLifeWait bounds how long it waits for an answer of the node that it dials. With the default
	// keepalive, a node without power has lost its stream by then.
	signOfLifeWait = 15 * time.Second
	// redialPause is the wait before a dial that is held back is looked at again.
	redialPause = 100 * time.Millisecond
)

// selectDials returns those of the due links that the next command dials. A redial waits while the
// node has routes to change, such as those of the detour around that link.
func (d *driver) selectDials(view *fsm.View, due []*fsm.Link, a *effects) []*fsm.Link {
	dials := push.Select(view, slices.DeleteFunc(slices.Clone(due), func(link *fsm.Link) bool { return d.awaitsSignOfLife(view, link, a) }))
	// A busy node always has names that await its beat.
	hasRoutes := d.batch.open || d.batch.nextAll || d.batch.waiting() && !d.churn.awaitsBeat
	if len(dials) > 0 && dials[0].Failures > 0 && hasRoutes {
		if d.redialBy.IsZero() {
			d.redialBy = time.Now().Add(routesFirst)
		}
		if a.after(min(time.Until(d.redialBy), redialPause)) {
			return nil
		}
	}
	d.redialBy = time.Time{}
	return dials
}

// awaitsSignOfLife reports whether a redial waits for the dialled node to answer the leader, and has
// that node asked.
//
// Say b1 loses power. a1 notices after 8 s, and its first dial has failed after 12 s. At 16 s the link
// moves to b2. A redial to b1 at 13 s would keep a1 from dialling b2 until 21 s.
func (d *driver) awaitsSignOfLife(view *fsm.View, link *fsm.Link, a *effects) bool {
	dialled, ok := view.Node(link.EndpointNode)
	if link.Status != fsm.LinkFailed || !ok || !dialled.Connected() {
		return false
	}
	due := d.linkStates.Of(link.ID).Retry.Due
	failed := due.Add(-dialDelay(link.Failures))
	if d.l.silence.answeredSince(dialled.ID, failed) || time.Since(due) >= signOfLifeWait {
		return false
	}
	a.ask = append(a.ask, dialled.ID)
	return a.after(redialPause)
}

// mayStillDial reports whether the request that is out is younger than the timeout that an operator
// gave to one of the node's dials. Silence would hand that link to a sibling, which is as slow.
func (d *driver) mayStillDial() bool {
	view, waited := d.l.view(), time.Since(d.flight.since)-silenceSettle
	for link := range view.LinksOf(d.id) {
		unmade := link.SourceNode == d.id && (link.Status == fsm.LinkPending || link.Status == fsm.LinkFailed)
		if unmade && waited < time.Duration(push.Enforced(view, link).GetTimeoutMs())*time.Millisecond {
			return true
		}
	}
	return false
}

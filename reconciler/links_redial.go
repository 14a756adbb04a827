package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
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
	// longRedialEvery is after how many counted failures redials are long again, if that has proved useless.
	longRedialEvery = 16
	// slowDialLasts is how long a real dial after a slow test can take: three attempts of 8 s, and their pauses.
	slowDialLasts = 25 * time.Second
)

// selectDials returns those of the due links that the next command dials. A redial waits while the node has
// routes to change, such as those of the detour around that link. The time at which that wait ends is zero
// if no redial waits.
func (d *linkDriver) selectDials(view *fsm.View, due []*fsm.Link, a *linkEffects) (dials []*fsm.Link, redialBy time.Time) {
	ready := slices.DeleteFunc(slices.Clone(due), func(link *fsm.Link) bool { return d.awaitsSignOfLife(view, link, a) })
	dials = push.Select(view, d.inTurn(ready))
	if len(dials) == 0 || dials[0].Failures == 0 || !d.routes.hasWork() {
		return dials, time.Time{}
	}
	redialBy = d.redialBy
	if redialBy.IsZero() {
		redialBy = time.Now().Add(routesFirst)
	}
	if a.after(min(time.Until(redialBy), redialPause)) {
		return nil, redialBy
	}
	return dials, time.Time{}
}

// hasWork reports whether there are routes to compare now. A busy node always has names that await its beat,
// and those do not count.
func (d *routeDriver) hasWork() bool {
	_, all := d.batch.Marked()
	return d.batch.IsOpen() || all || d.batch.Waiting() && !d.churn.awaitsBeat
}

// boundedSettings returns those of a test, or of the dial in an increment.
func boundedSettings(view *fsm.View, link *fsm.Link) *slimcppb.EnforcedConnection {
	if waitsInVain(link) {
		return push.ShortRedial(push.Enforced(view, link))
	}
	return push.Enforced(view, link)
}

// waitsInVain reports whether the node's sidecar has waited for the endpoint as long as a redial would, and
// got no connection. A long redial would then only hold back the node's routes, and its dial to another hub.
// Some redials are long all the same, since the node's own way may be another.
func waitsInVain(link *fsm.Link) bool {
	kind := dialfailure.In(link.StatusMessage)
	gotNothing := kind == dialfailure.Silent || kind == dialfailure.ProxyFails || kind == dialfailure.ProxyUnset
	return gotNothing && link.Failures%longRedialEvery != 0
}

// redialTimes returns when a dial has failed, and when the next is due. The record has the full back-off,
// which shrinks as soon as the node has lost its last working link.
func (d *linkDriver) redialTimes(retry linkstate.Retry) (failed, due time.Time) {
	failed = retry.Due.Add(-dialfailure.BackOff(retry.Failures))
	if retry.Repeated.After(failed) {
		failed = retry.Repeated
	}
	return failed, failed.Add(dialfailure.RedialWait(retry.Failures, d.isolated))
}

// repeatsFailure reports whether a dial has failed as the one before it, and ahead of the full back-off. The
// log does not get such a failure, or each isolated site would add an entry every few seconds.
func (d *linkDriver) repeatsFailure(link *fsm.Link, message string) bool {
	retry := d.linkStates.Of(link.ID).Retry
	early := link.Status == fsm.LinkFailed && retry.Failures == link.Failures && time.Now().Before(retry.Due)
	return early && dialfailure.In(message) == dialfailure.In(link.StatusMessage)
}

// inTurn leaves an isolated node the redial that has been due longest. The state cannot tell which that is,
// since it lacks the repeated failures.
func (d *linkDriver) inTurn(due []*fsm.Link) []*fsm.Link {
	if !d.isolated || len(due) == 0 || slices.ContainsFunc(due, func(link *fsm.Link) bool { return link.Status != fsm.LinkFailed }) {
		return due
	}
	return []*fsm.Link{slices.MinFunc(due, func(a, b *fsm.Link) int {
		_, first := d.redialTimes(d.linkStates.Of(a.ID).Retry)
		_, second := d.redialTimes(d.linkStates.Of(b.ID).Retry)
		return first.Compare(second)
	})}
}

// awaitsSignOfLife reports whether a redial waits for the dialled node to answer the leader, and has
// that node asked.
//
// Say b1 loses power. a1 notices after 8 s, and its first dial has failed after 12 s. At 16 s the link
// moves to b2. A redial to b1 at 13 s would keep a1 from dialling b2 until 21 s.
func (d *linkDriver) awaitsSignOfLife(view *fsm.View, link *fsm.Link, a *linkEffects) bool {
	dialled, ok := view.Node(link.EndpointNode)
	if link.Status != fsm.LinkFailed || !ok || !dialled.Connected() {
		return false
	}
	failed, due := d.redialTimes(d.linkStates.Of(link.ID).Retry)
	if d.l.silence.AnsweredSince(dialled.ID, failed) || time.Since(due) >= signOfLifeWait {
		return false
	}
	a.ask = append(a.ask, dialled.ID)
	return a.after(redialPause)
}

// mayStillDial reports whether a request that has been out for some time is younger than the timeout that an operator
// or a slow test gave to one of the node's dials. Silence would hand that link to a sibling, which is as slow.
func (d *linkDriver) mayStillDial(waited time.Duration) bool {
	view := d.l.view()
	for link := range view.LinksOf(d.id) {
		unmade := link.SourceNode == d.id && (link.Status == fsm.LinkPending || link.Status == fsm.LinkFailed)
		if !unmade {
			continue
		}
		timeout := time.Duration(push.Enforced(view, link).GetTimeoutMs()) * time.Millisecond
		if waited < timeout || waited < slowDialLasts && d.linkStates.Of(link.ID).Slow {
			return true
		}
	}
	return false
}

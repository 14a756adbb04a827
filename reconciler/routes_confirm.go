package reconciler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/batch"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

// confirm ends a batch: the node holds everything that the view wanted when the
// batch was opened, apart from what it refused.
func (d *routeDriver) confirm(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) slot.Next {
	ended := d.batch.Close()
	d.l.withdrawals.OnCompared(d.id, ended.Index, d.mayRouteOverAcceptedLink)
	index := d.beforeLingering(ended.Index)
	if !ended.Complete || len(d.mirror.Unconfirmed) > 0 {
		index = d.churn.unconfirmed
	} else {
		d.l.queries.OnCaughtUp(d.id)
	}
	failed := d.currentFailures(view, forwarding)
	switch {
	case ended.Refused && len(failed) > 0:
		d.retryFailures()
	case len(failed) == 0:
		d.attempts = 0
	}
	if len(failed) > fsm.MaxFailures {
		index, failed = 0, failed[:fsm.MaxFailures] // They are too many to tell one by one.
	}
	stale, wait := d.batch.StaleLinks(view), d.batch.ReportedWait(view)
	noNews := slices.EqualFunc(node.Failures, failed, sameFailure) && slices.Equal(node.StaleLinks, stale) && node.Wait == wait
	if noNews && !d.indexIsDue(index, ended) {
		if d.batch.Waiting() {
			return slot.Later(slot.Routes, 0)
		}
		return slot.Idle()
	}
	d.churn.unconfirmed = 0
	again := slot.Nothing
	if d.batch.Waiting() {
		again = slot.Routes
	}
	return slot.Propose(d.reconciled(&slimcppb.NodeReconciled{Index: index, Failures: failed, StaleLinks: stale, Wait: wait.Proto()}), again)
}

// reconciled makes a command of what the node has answered.
func (d *target) reconciled(outcome *slimcppb.NodeReconciled) *slimcppb.Command {
	outcome.NodeId = d.id
	outcome.Session = d.session.Name.Proto()
	return &slimcppb.Command{Payload: &slimcppb.Command_NodeReconciled{NodeReconciled: outcome}}
}

// addTroubles adds what is wrong with the routes to an outcome about links, since each outcome replaces the last.
func (d *routeDriver) addTroubles(view *fsm.View, outcome *slimcppb.NodeReconciled) {
	outcome.StaleLinks = d.batch.StaleLinks(view)
	outcome.Wait = d.batch.ReportedWait(view).Proto()
	if len(d.failures) > 0 { // Finding the forwarding links costs a hub all its links.
		failed := d.currentFailures(view, view.ForwardingLinks(d.id))
		outcome.Failures = failed[:min(len(failed), fsm.MaxFailures)]
	}
}

// indexIsDue reports whether an index is worth a proposal now. One that follows a change of links or paths
// always is, since a drain waits for it.
func (d *routeDriver) indexIsDue(index uint64, ended batch.Result) bool {
	if index == 0 || !ended.Relevant && d.churn.unconfirmed == 0 {
		return false // A write that changes nothing would only wake others.
	}
	if !ended.Routine {
		return true
	}
	wait := d.churn.confirmWait(time.Now())
	if wait > 0 {
		d.churn.unconfirmed = index
		d.after(timerConfirm, wait)
	}
	return wait == 0
}

// confirmNow has a batch opened, even without names, if a confirmation is still waiting.
func (d *routeDriver) confirmNow() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.churn.unconfirmed > 0 {
		d.batch.MarkConfirmation()
		d.l.routes.Add(d.id)
	}
}

// currentFailures are the refused routes that are still wanted, for the state to
// keep, by link and name.
func (d *routeDriver) currentFailures(view *fsm.View, forwarding fsm.ForwardingLinks) []*slimcppb.RouteFailure {
	var current []fsm.RouteFailure
	for key, failure := range d.failures {
		if !desired.Over(forwarding, key.LinkID, desired.LookUp(view, key.Name)) {
			delete(d.failures, key)
			continue
		}
		current = append(current, failure)
	}
	slices.SortFunc(current, func(a, b fsm.RouteFailure) int {
		return cmp.Or(strings.Compare(a.LinkID, b.LinkID), a.Name.Compare(b.Name))
	})
	var failed []*slimcppb.RouteFailure
	for _, failure := range current {
		failed = append(failed, &slimcppb.RouteFailure{
			Name: failure.Name.Proto(), LinkId: failure.LinkID, Revision: failure.Revision, Error: failure.Error,
		})
	}
	return failed
}

func sameFailure(known fsm.RouteFailure, failed *slimcppb.RouteFailure) bool {
	return known.LinkID == failed.GetLinkId() && known.Revision == failed.GetRevision() && known.Error == failed.GetError()
}

// retryFailures tries refused routes again after a back-off, until the attempts
// are used up.
func (d *routeDriver) retryFailures() {
	d.attempts++
	if d.attempts > d.l.MaxRequeues {
		d.logger.Warn("gave up on refused routes until the node's next event", "attempts", d.attempts-1)
		d.attempts = 0
		return
	}
	d.after(timerFailures, slot.RetryDelay(d.l.BaseRetryDelay, d.attempts))
}

// markFailures makes the driver try the refused routes again.
func (d *routeDriver) markFailures() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweeping = false
	for key := range d.failures {
		d.batch.Mark(key.Name)
	}
}

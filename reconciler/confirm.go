package reconciler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// confirm ends a batch: the node holds everything that the view wanted when the
// batch was opened, apart from what it refused.
func (d *driver) confirm(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) {
	index := d.batch.index
	if d.batch.blocked || d.batch.unfinished || len(d.mirror.Unconfirmed) > 0 {
		index = d.churn.unconfirmed
	}
	d.batch.close()
	d.routesNoted = d.routesNoted || d.batch.waiting()
	failed := d.currentFailures(view, forwarding)
	switch {
	case d.batch.refused && len(failed) > 0:
		d.retryFailures()
	case len(failed) == 0:
		d.routeAttempts = 0
	}
	if len(failed) > fsm.MaxFailures {
		index, failed = 0, failed[:fsm.MaxFailures] // They are too many to tell one by one.
	}
	stale, wait := d.staleLinks(view), d.batch.reportedWait(view)
	noNews := slices.EqualFunc(node.Failures, failed, sameFailure) && slices.Equal(node.StaleLinks, stale) && node.Wait == wait
	if noNews && !d.indexIsDue(index) {
		d.queueNotedRoutes()
		return
	}
	d.churn.unconfirmed = 0
	d.propose(&slimcppb.Command{Payload: &slimcppb.Command_NodeReconciled{NodeReconciled: &slimcppb.NodeReconciled{
		NodeId: d.id, Session: d.session.Name.Proto(), Index: index, Failures: failed, StaleLinks: stale, Wait: wait.Proto(),
	}}})
}

// indexIsDue reports whether an index is worth a proposal now. One that follows a change of links or paths
// always is, since a drain waits for it.
func (d *driver) indexIsDue(index uint64) bool {
	if index == 0 || !d.batch.relevant && d.churn.unconfirmed == 0 {
		return false // A write that changes nothing would only wake others.
	}
	if !d.batch.routine {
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
func (d *driver) confirmNow() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.churn.unconfirmed > 0 {
		d.batch.nextConfirms = true
		d.l.routes.Add(d.id)
	}
}

// currentFailures are the refused routes that are still wanted, for the state to
// keep, by link and name.
func (d *driver) currentFailures(view *fsm.View, forwarding fsm.ForwardingLinks) []*slimcppb.RouteFailure {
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
func (d *driver) retryFailures() {
	d.routeAttempts++
	if d.routeAttempts > d.l.MaxRequeues {
		d.logger.Warn("gave up on refused routes until the node's next event", "attempts", d.routeAttempts-1)
		d.routeAttempts = 0
		return
	}
	d.after(timerFailures, retryDelay(d.l.BaseRetryDelay, d.routeAttempts))
}

// markFailures makes the driver try the refused routes again.
func (d *driver) markFailures() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweeping = false
	for key := range d.failures {
		d.batch.mark(key.Name)
	}
}

// propose commits what an answer told; the slot stays taken until it is applied
// here, so that the next look sees its effect (protocol C1).
func (d *driver) propose(command *slimcppb.Command) {
	if d.flight == nil {
		d.occupy()
	}
	flight := d.flight
	flight.phase = flightProposing
	d.l.outbox.send(outgoing{command: command, done: func(result fsm.Result, err error) {
		d.proposed(flight, result, err)
	}})
}

func (d *driver) proposed(flight *flight, result fsm.Result, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped != nil || d.flight != flight {
		return
	}
	if err != nil {
		d.l.counters.records.WithLabelValues(resultError).Inc()
		// Not the node's failure: no attempt is counted.
		d.logger.Debug("outcome was not recorded", "error", err)
		d.reads.Request(resync.OutcomeNotRecorded)
		d.flight = nil
		d.l.links.AddAfter(d.id, proposeRetryDelay)
		return
	}
	d.l.counters.records.WithLabelValues(resultDone).Inc()
	d.minIndex = max(d.minIndex, result.Index)
	d.freeSlot()
}

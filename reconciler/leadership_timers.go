package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// timer is a key of the timers queue. A key that is already queued only moves to an earlier time. A
// handler that also needs a later time checks the clock when it runs, and sets the timer again.
type timer struct {
	kind       timerKind
	id         string
	readReason resync.Reason // why a node's lists are to be read; set only for timerOtherReads
}

type timerKind uint8

// These are the kinds of timers. A timer's id is a node id, unless the comment of its kind says otherwise.
const (
	timerReads      timerKind = iota // starts the reads of the node's lists that its driver has scheduled
	timerOtherReads                  // reads another node's lists: see readTimer
	timerSilence                     // checks whether the node's request is still unanswered
	timerFailures                    // retries the node's refused routes
	timerCompareAll                  // compares all of the node's routes
	timerConfirm                     // proposes the delayed confirmation that the node has its routes
	timerLinger                      // checks whether the node may now delete the routes that it keeps for withdrawn names
	timerUnproven                    // checks whether a deleted route that the node may have kept would do harm
	timerUnverified                  // lets the node's withdrawals take effect that no route list has verified in time
	timerNode                        // checks a node that has no session, or is leaving
	timerDrain                       // moves the next link of a drained node
	timerAside                       // checks a node that has stepped aside, or has several sessions
	timerLink                        // checks an unclaimed link; the id is the link's
	timerRelease                     // works out again which old routes a group's nodes must delete before their names move; the id is the group
	timerCapacity                    // checks whether names that were refused at a limit fit now; has no id
)

// proposeRetryDelay is the wait before a proposal that was not committed is tried again.
const proposeRetryDelay = time.Second

func timerKey(kind timerKind, id string) timer { return timer{kind: kind, id: id} }

func (l *leadership) onTimer(t timer) {
	switch t.kind {
	case timerLink:
		l.checkUnclaimedLink(t.id)
	case timerNode:
		l.liveness.Check(t.id)
	case timerDrain:
		l.checkDrain(t.id)
	case timerAside:
		l.hubs.Check(t.id)
	case timerRelease:
		l.releases.Replan(t.id)
	case timerCapacity:
		for _, nodeID := range l.overLimit.popNodesThatFit(l.view()) {
			l.requestRead(nodeID, resync.CapacityForNames)
		}
	case timerOtherReads:
		l.onReadTimer(t.readReason, t.id)
	default:
		if d, ok := l.driver(t.id); ok {
			l.onDriverTimer(d, t.kind)
		}
	}
}

func (l *leadership) onDriverTimer(d *driver, kind timerKind) {
	switch kind {
	case timerReads:
		d.lists.requestDueReads()
	case timerSilence:
		d.checkSilence()
	case timerFailures:
		d.routes.markRefusedRoutesDirty()
		l.routeQueue.Add(d.id)
	case timerConfirm:
		d.routes.onConfirmTimer()
	case timerLinger:
		d.routes.checkLingeringRoutes()
	case timerUnproven:
		d.routes.onUnprovenDeletionTimer()
	case timerUnverified:
		d.lists.applyExpiredWithdrawals()
	case timerCompareAll:
		d.markAllDirty(0) // Index 0: the state has not changed, so any view will do.
		l.routeQueue.Add(d.id)
	}
}

// proposeWithRetry proposes a command that no other event would repeat. If the command is not
// committed, the timer key fires, and that timer's handler decides whether to propose it again.
func (l *leadership) proposeWithRetry(command *slimcppb.Command, key timer) {
	l.outbox.send(queuedProposal{command: command, done: func(result fsm.Result, err error) {
		if err != nil && result.Err == nil {
			l.Logger.Debug("could not propose yet", "about", key.id, "error", err)
			l.timers.AddAfter(key, proposeRetryDelay)
		}
	}})
}

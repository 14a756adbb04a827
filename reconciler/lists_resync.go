package reconciler

import (
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// This file connects a driver's resync.Schedule, which says when the node's lists are read, with the
// work queues. A driver that is handling an answer calls Schedule.Request directly: it is woken anyway
// when its slot becomes free.

// firstRecheckDelay and secondRecheckDelay are the times after a node's registration at which its lists
// are read again.
const (
	firstRecheckDelay  = time.Second
	secondRecheckDelay = 5 * time.Second
)

// requestRead requests a read of the node's lists, and wakes the driver. d.mu is held.
func (d *driverState) requestRead(why resync.Reason) {
	d.readSchedule.Request(why)
	d.l.linkQueue.Add(d.id)
}

// requestReadAfter plans a read of the node's lists after a delay. d.mu is held.
func (d *driverState) requestReadAfter(why resync.Reason, delay time.Duration) {
	d.readSchedule.RequestAt(why, time.Now().Add(delay))
	d.setTimer(timerReads, delay)
}

// requestDueReads starts the scheduled reads of the node's lists whose time has come, and sets a timer
// for the next one.
func (d *listDriver) requestDueReads() {
	d.mu.Lock()
	defer d.mu.Unlock()
	due, next := d.readSchedule.PopDue(time.Now())
	for _, why := range due {
		d.requestReadIfNeeded(why)
		d.l.linkQueue.Add(d.id)
	}
	if !next.IsZero() {
		d.setTimer(timerReads, time.Until(next))
	}
}

// requestReadIfNeeded requests a read of the node's lists unless the reason why no longer applies, and
// reports whether it did. d.mu is held.
func (d *listDriver) requestReadIfNeeded(why resync.Reason) (needed bool) {
	switch why {
	case resync.SoonAfterRegistration, resync.LaterAfterRegistration:
		needed = d.mirror.LinkCount() > 0 || d.hasLinks(d.l.view())
	case resync.VerifyGuessedRoutes:
		needed = d.mirror.RoutesAreGuessed || d.mirrorIsFromLedger
	case resync.NamesNotReannounced:
		needed = d.reliesOnReannouncements && d.hasNameNotReannounced(d.l.view())
	case resync.SignOfLife:
		needed = !d.slot.IsTaken() // The answer to the request in flight is a sign of life too.
	default:
		needed, d.idleSinceSweep = true, false // An event has caused this read, so a repair does not count as the sweep's.
	}
	if needed {
		d.readSchedule.Request(why)
	}
	return needed
}

// requestRead requests a read of a node's lists, and reports whether the node has a driver. The caller
// must hold no driver's lock; a caller that does queues a readTimer instead.
func (l *leadership) requestRead(nodeID string, why resync.Reason) bool {
	d, ok := l.driver(nodeID)
	if !ok {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lists.requestReadIfNeeded(why) {
		l.linkQueue.Add(nodeID)
	}
	return true
}

// readTimer returns the key of a timer that has a node's lists read. subject is usually that node's id.
// For LinkStateUnclear it is the id of a link, whose source is read. For OrphanLink it is the node's id
// without its group, as a connection list shows it.
func readTimer(why resync.Reason, subject string) timer {
	return timer{kind: timerOtherReads, id: subject, readReason: why}
}

// onReadTimer requests a read of the lists of the nodes that subject stands for; see readTimer.
func (l *leadership) onReadTimer(why resync.Reason, subject string) {
	switch why {
	case resync.LinkStateUnclear:
		if link, ok := l.view().Link(subject); ok && !l.requestRead(link.SourceNode, why) {
			l.timers.Add(timerKey(timerNode, link.SourceNode)) // The source has no driver to read its connections, so check it as an absent node, by what the link's other end reports.
		}
	case resync.OrphanLink:
		for _, d := range l.driversWhere(func(d *driver) bool { return strings.HasSuffix(d.id, "/"+subject) }) {
			l.requestRead(d.id, why)
		}
	default:
		l.requestRead(subject, why)
	}
}

// countRead counts a read of a node's lists in the metrics, once for each reason that it serves.
func (l *leadership) countRead(nodeID string, reasons ...resync.Reason) {
	for _, why := range reasons {
		l.counters.listReads.WithLabelValues(why.String()).Inc()
		if l.Logger.IsDebug() && why != resync.Sweep {
			l.Logger.Debug("reading the lists of a node", "node", nodeID, "reason", why)
		}
	}
}

package reconciler

import (
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// This file connects a driver's resync.Schedule with the queues. A driver that is handling an answer calls
// Request itself, since freeing its slot wakes it.

// soonAfter and laterAfter are the delays of the reads that follow a registration.
const (
	soonAfter  = time.Second
	laterAfter = 5 * time.Second
)

// read wakes the driver to read lists as soon as they have their turn. d.mu is held.
func (d *target) read(why resync.Reason) {
	d.reads.Request(why)
	d.l.links.Add(d.id)
}

// readAfter plans a read. d.mu is held.
func (d *target) readAfter(why resync.Reason, delay time.Duration) {
	d.reads.RequestAt(why, time.Now().Add(delay))
	d.after(timerReads, delay)
}

// readWhatIsDue begins the planned reads whose time has come.
func (d *listDriver) readWhatIsDue() {
	d.mu.Lock()
	defer d.mu.Unlock()
	due, next := d.reads.Due(time.Now())
	for _, why := range due {
		d.requestIfNeeded(why)
		d.l.links.Add(d.id)
	}
	if !next.IsZero() {
		d.after(timerReads, time.Until(next))
	}
}

// requestIfNeeded drops a request that has waited, if its reason no longer holds. d.mu is held.
func (d *listDriver) requestIfNeeded(why resync.Reason) (needed bool) {
	switch why {
	case resync.SoonAfterRegistration, resync.LaterAfterRegistration:
		needed = d.mirror.LinkCount() > 0 || d.holdsLinks(d.l.view())
	case resync.AssumedRoutes:
		needed = d.mirror.Assumed || d.recalled
	case resync.NamesNotRepeated:
		needed = d.replayed && d.hasUnrepeatedName(d.l.view())
	case resync.SignOfLife:
		needed = !d.slot.Taken() // The answer to any request will do.
	default:
		needed, d.sweeping = true, false // An event has asked, so a repair is not to the sweep's credit.
	}
	if needed {
		d.reads.Request(why)
	}
	return needed
}

// read has the lists of a node read, and reports whether it has a driver to do that. The caller must hold
// no driver's lock. One that does queues a readTimer.
func (l *leadership) read(nodeID string, why resync.Reason) bool {
	d, ok := l.driver(nodeID)
	if !ok {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lists.requestIfNeeded(why) {
		l.links.Add(nodeID)
	}
	return true
}

// readTimer has another node's lists read. The subject is that node's id. For LinkInDoubt it is the link's
// id, and for OrphanLink the own id by which a list names the source.
func readTimer(why resync.Reason, subject string) timer {
	return timer{kind: timerOtherReads, id: subject, why: why}
}

// readSubject serves a readTimer.
func (l *leadership) readSubject(why resync.Reason, subject string) {
	switch why {
	case resync.LinkInDoubt:
		if link, ok := l.view().Link(subject); ok && !l.read(link.SourceNode, why) {
			l.timers.Add(timerKey(timerNode, link.SourceNode)) // The other end's word has to do.
		}
	case resync.OrphanLink:
		for _, d := range l.driversWhere(func(d *driver) bool { return strings.HasSuffix(d.id, "/"+subject) }) {
			l.read(d.id, why)
		}
	default:
		l.read(subject, why)
	}
}

// countRead records a read that begins, once for each reason that it serves.
func (l *leadership) countRead(nodeID string, reasons ...resync.Reason) {
	for _, why := range reasons {
		l.counters.listReads.WithLabelValues(why.String()).Inc()
		if l.Logger.IsDebug() && why != resync.Sweep {
			l.Logger.Debug("reading the lists of a node", "node", nodeID, "reason", why)
		}
	}
}

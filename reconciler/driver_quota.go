package reconciler

import (
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

// The leader has one memory budget for large requests to nodes. This file acquires a driver's share of
// it, its quota, for full states and for the lists that operators and siblings request. The driver's
// lock is held throughout.

func (d *driverState) fullStateQuotaKey() resync.PermitKey {
	return resync.PermitKey{NodeID: d.id, Session: d.session.Name, IsOnDemand: true}
}

// requestedListQuotaKey returns the limiter's key for the memory quota of the lists that operators and
// siblings request. Full states have another key, or a dial would wait for the quota of a list, which
// is several times as large.
func (d *driverState) requestedListQuotaKey() resync.PermitKey {
	return resync.PermitKey{NodeID: d.id, Session: d.session.Name, IsOnDemand: true, IsRequestedList: true}
}

// acquireFullStateQuota requests memory quota for a full state of about that size, and reports whether
// it is granted. If so, the request that sends the full state must set slot.Request.KeepsMemoryQuota.
// If not, the driver is woken when the quota is granted.
func (d *driverState) acquireFullStateQuota(work slot.Work, bytes int) bool {
	d.quotaRequestedFor, d.listHasQuota = work, false
	return d.l.memoryLimiter.Acquire(d.fullStateQuotaKey(), resync.RankOnDemand, bytes)
}

// acquireListQuota requests memory quota for a list that an operator or a sibling wants from the node,
// and reports whether it is granted. The next pass, over links or routes, can then read that list.
func (d *driverState) acquireListQuota(bytes int) bool {
	d.listHasQuota = d.l.memoryLimiter.Acquire(d.requestedListQuotaKey(), resync.RankOnDemand, bytes)
	return d.listHasQuota
}

// fullStateBytes estimates the memory of a full state with the mirror's routes and with more additional
// routes. A full state must fit into one message, so the estimate is capped at the leader's memory
// budget. A larger request would have to wait for a huge list to end.
func (d *driverState) fullStateBytes(more int) int {
	return min((d.mirror.RouteCount()+more)*resync.EncodedRouteBytes, resync.MemoryBudget(d.l.view()))
}

// yieldQuota gives the memory quota of a finished request back to the limiter. A driver that still
// waits for quota keeps its position in the limiter's queue.
func (d *driverState) yieldQuota() {
	if d.listHasQuota {
		d.l.memoryLimiter.Yield(d.requestedListQuotaKey())
	} else {
		d.l.memoryLimiter.Yield(d.fullStateQuotaKey())
	}
}

// cancelListQuota leaves the limiter's queue when nobody wants the list any more, so that it blocks no
// other driver.
func (d *driverState) cancelListQuota() {
	if !d.isReadingList() {
		d.l.memoryLimiter.Release(d.requestedListQuotaKey())
	}
}

// isReadingList reports whether the request in flight reads a list for an operator or a sibling, and so
// uses memory quota.
func (d *driverState) isReadingList() bool { return d.slot.HasQuota() && d.listHasQuota }

// yieldUnusedQuota gives memory quota that a pass has not used back to the limiter. A pass that had
// waited for quota may have found the slot taken, or nothing left to do.
func (d *driverState) yieldUnusedQuota(work slot.Work) {
	if !d.isReadingList() {
		d.l.memoryLimiter.Yield(d.requestedListQuotaKey())
	}
	if work == d.quotaRequestedFor && (!d.slot.HasQuota() || d.listHasQuota) {
		d.l.memoryLimiter.Yield(d.fullStateQuotaKey())
	}
}

func (l *leadership) newLimiter() *resync.Limiter {
	return resync.NewLimiter(func() int { return resync.MemoryBudget(l.view()) }, func(reader resync.PermitKey) {
		if l.linkQueue.Add(reader.NodeID); reader.IsOnDemand {
			l.routeQueue.Add(reader.NodeID)
		}
	})
}

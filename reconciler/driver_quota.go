package reconciler

import (
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

// This file is a driver's places in the leader's budget of memory, for the large requests that no schedule
// plans: full states, and the lists of operators and siblings. The driver's lock is held throughout.

func (d *target) unscheduled() resync.Reader {
	return resync.Reader{NodeID: d.id, Session: d.session.Name, Unscheduled: true}
}

// requested names the place of the lists. If they shared the place of the full states, a dial would wait
// until there is room for a list, which is several times as large.
func (d *target) requested() resync.Reader {
	return resync.Reader{NodeID: d.id, Session: d.session.Name, Unscheduled: true, Requested: true}
}

// takeRoom reports whether some work may make a request of about that size now, which it marks with
// slot.Request.Room. If not, the driver is woken when it has its turn.
func (d *target) takeRoom(work slot.Work, bytes int) bool {
	d.roomFor, d.listHasRoom = work, false
	return d.l.lists.Acquire(d.unscheduled(), resync.RankUnscheduled, bytes)
}

// takeRoomForList is takeRoom for a list that somebody has asked for. A look at any work serves that list.
func (d *target) takeRoomForList(bytes int) bool {
	d.listHasRoom = d.l.lists.Acquire(d.requested(), resync.RankUnscheduled, bytes)
	return d.listHasRoom
}

// fullStateBytes estimates a full state with so many routes beyond those of the mirror. One message bounds it, so
// it never counts as larger than the budget, and never waits for a huge list to end.
func (d *target) fullStateBytes(more int) int {
	return min((d.mirror.RouteCount()+more)*resync.EncodedRouteBytes, resync.Budget(d.l.view()))
}

// yieldRoom passes the room on that a request no longer needs. A driver that waits keeps its place.
func (d *target) yieldRoom() {
	if d.listHasRoom {
		d.l.lists.Yield(d.requested())
	} else {
		d.l.lists.Yield(d.unscheduled())
	}
}

// forgoRoomForList is for a list that nobody wants any more. Its place would hold up those behind it.
func (d *target) forgoRoomForList() {
	if !d.isReadingList() {
		d.l.lists.Leave(d.requested())
	}
}

// isReadingList reports whether the request in flight uses the place of the lists.
func (d *target) isReadingList() bool { return d.slot.HasRoom() && d.listHasRoom }

// yieldUnusedRoom follows a look at some work. If that had waited for room, it may have found the slot taken,
// or nothing left to do.
func (d *target) yieldUnusedRoom(work slot.Work) {
	if !d.isReadingList() {
		d.l.lists.Yield(d.requested())
	}
	if work == d.roomFor && (!d.slot.HasRoom() || d.listHasRoom) {
		d.l.lists.Yield(d.unscheduled())
	}
}

func (l *leadership) newLimiter() *resync.Limiter {
	return resync.NewLimiter(func() int { return resync.Budget(l.view()) }, func(reader resync.Reader) {
		if l.links.Add(reader.NodeID); reader.Unscheduled {
			l.routes.Add(reader.NodeID)
		}
	})
}

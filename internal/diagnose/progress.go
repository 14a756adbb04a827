package diagnose

import (
	"math"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// This file tells a busy fleet from one that is stuck. In both, some route is pending at any moment.

const (
	// overdueAfter is how long work may take. It outlasts a failover and the turns of a move (protocol C16).
	overdueAfter = 30 * time.Second
	// startTime is how long after the last registration a fleet counts as starting. Its nodes are still
	// telling their names then, and those are no churn.
	startTime = 5 * time.Second
)

func (c *checker) isRecent(t time.Time) bool { return c.now.Sub(t) < overdueAfter }

// isRecentChange is isRecent by the state's own clock. In a busy fleet that clock is exact, while a replica
// whose clock is ahead would take all work for overdue. The audit list can keep times from the future.
func (c *checker) isRecentChange(t time.Time) bool {
	age := c.view.Clock().Sub(t)
	return age >= 0 && age < overdueAfter
}

// isOverdue reports whether the change at a log index should have reached the nodes by now.
func (c *checker) isOverdue(index uint64) bool {
	if c.recentFrom == 0 {
		c.recentFrom = c.firstRecentIndex()
	}
	return index < c.recentFrom
}

// firstRecentIndex dates the log by the records that have both an index and a time. The new paths
// of a service have only an index, but they follow from a change that has left such a record.
func (c *checker) firstRecentIndex() uint64 {
	first := uint64(math.MaxUint64)
	note := func(index uint64, at time.Time) {
		if index < first && c.isRecentChange(at) {
			first = index
		}
	}
	note(c.view.Index(), c.view.Clock())
	note(c.view.TreesRevision(), c.view.TreesChangedAt())
	for record := range c.view.Names() {
		note(record.Revision, record.UpdatedAt)
	}
	for tombstone := range c.view.Tombstones() {
		note(tombstone.Revision, tombstone.RemovedAt)
	}
	for link := range c.view.Links() {
		if link.Status == fsm.LinkApplied || link.Status == fsm.LinkPending { // A dial's answer renews only the time.
			note(max(link.SourceRevision, link.DestRevision), link.UpdatedAt)
		}
	}
	for node := range c.view.Nodes() {
		if session, ok := node.CommandSession(); ok {
			note(session.Epoch, session.RegisteredAt)
		} else {
			note(node.LastSession.Index, node.LastSession.At)
		}
	}
	for _, change := range c.view.History() {
		note(change.Index, change.At)
	}
	return first
}

// endWait lets a caller who waits pass in a busy fleet. Confirmed is the least index that a node with
// pending work has confirmed.
//
// Say that the first report is busy at index 100, so the caller comes back with 100. At index 130 other
// routes are pending, but each node that lacks one has confirmed 110 or more. All that had happened
// before the caller asked has reached the nodes, and the routine findings are dropped. Had a link
// changed at 120, the wait would begin again at 130.
func (c *checker) endWait(r *Report, waitIndex, confirmed uint64) {
	if !r.Busy() {
		return
	}
	switch changedAt, starting := c.lastChangeBesidesNames(); {
	case starting:
	case waitIndex == 0 || changedAt > waitIndex:
		r.WaitIndex = c.view.Index()
	case confirmed < waitIndex:
		r.WaitIndex = waitIndex
	default:
		r.WaitIndex, r.Findings = waitIndex, r.Findings.Where(func(f *Finding) bool { return !f.Routine })
	}
}

// lastChangeBesidesNames returns the index of the last change of sessions, links, topology or rules, and
// whether a node has only just registered.
func (c *checker) lastChangeBesidesNames() (index uint64, starting bool) {
	index = max(c.view.TreesRevision(), c.view.FleetRevision())
	for node := range c.view.Nodes() {
		session, _ := node.CommandSession()
		index = max(index, session.Epoch, node.LastSession.Index)
		starting = starting || c.view.Clock().Sub(session.RegisteredAt) < startTime
	}
	for link := range c.view.Links() {
		index = max(index, link.SourceRevision, link.DestRevision)
	}
	return index, starting
}

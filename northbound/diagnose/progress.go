package diagnose

import (
	"math"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// This file distinguishes a fleet that is busy with new names from one whose nodes are stuck. Both have
// some pending route at any moment, so only the age of the pending work tells them apart.

const (
	// overdueAfter is how long a route or its removal may be pending before it is overdue. It outlasts
	// a failover, and a move of routes that is done node by node (protocol C16).
	overdueAfter = 30 * time.Second
	// startupPeriod is how long after the last registration a fleet counts as starting. Its nodes are
	// then still announcing their initial names, which are not churn.
	startupPeriod = 5 * time.Second
)

func (c *checker) isRecent(t time.Time) bool { return c.now.Sub(t) < overdueAfter }

// isRecentByStateClock reports whether t is less than overdueAfter before the state's clock, the latest
// time that a leader has stamped on a command. In a busy fleet that clock is exact, while a replica
// whose own clock is ahead would consider all work overdue. A time in the future, which the stored list
// of operators' changes can contain, is not recent.
func (c *checker) isRecentByStateClock(t time.Time) bool {
	age := c.view.Clock().Sub(t)
	return age >= 0 && age < overdueAfter
}

// isOverdue reports whether the change at a log index should have reached the nodes by now.
func (c *checker) isOverdue(index uint64) bool {
	if c.cachedRecentIndex == 0 {
		c.cachedRecentIndex = c.firstRecentIndex()
	}
	return index < c.cachedRecentIndex
}

// firstRecentIndex returns the lowest log index of a change that is younger than overdueAfter. It
// infers the age of an index from the names, links, nodes and other objects in the state that have both
// an index and a time. The new paths of a service have only an index, but they follow from a change to
// such an object.
func (c *checker) firstRecentIndex() uint64 {
	first := uint64(math.MaxUint64)
	note := func(index uint64, at time.Time) {
		if index < first && c.isRecentByStateClock(at) {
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
		if link.Status == fsm.LinkApplied || link.Status == fsm.LinkPending { // in other states a dial's result updates the link's time but not its index, so the two do not match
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

// setWaitIndex sets r.WaitIndex, so that a wait for convergence can end even in a busy fleet. confirmed
// is the lowest index that a node with pending work has confirmed.
//
// Suppose that the first report is busy at index 100, so the caller comes back with 100. At index 130
// other routes are pending, but each node that lacks one has confirmed 110 or more. All that had
// happened before the caller asked has reached the nodes, and the routine findings are dropped. Had a
// link changed at 120, the wait would begin again at 130.
func (c *checker) setWaitIndex(r *Report, waitIndex, confirmed uint64) {
	if !r.OnlyRoutineWorkPending() {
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

// lastChangeBesidesNames returns the log index of the last change of node registrations, links,
// topology or rules, and whether a node has only just registered.
func (c *checker) lastChangeBesidesNames() (index uint64, starting bool) {
	index = max(c.view.TreesRevision(), c.view.FleetRevision())
	for node := range c.view.Nodes() {
		session, _ := node.CommandSession()
		index = max(index, session.Epoch, node.LastSession.Index)
		starting = starting || c.view.Clock().Sub(session.RegisteredAt) < startupPeriod
	}
	for link := range c.view.Links() {
		index = max(index, link.SourceRevision, link.DestRevision)
	}
	return index, starting
}

package linkstate

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Record is what a driver remembers of one link. The zero value remembers nothing.
type Record struct {
	// Retry is the back-off of a dial or a deletion that has failed (protocol C11).
	Retry Retry
	// Missing counts how often in a row the node has answered "connection not found", and RouteBackoff
	// delays the next routes over the link (protocol C10).
	Missing      int
	RouteBackoff RouteBackoff
	// Tested says that the node has made a test dial, and Answered is the endpoint that has answered one.
	Tested   bool
	Answered string
	// Slow says that the last test has passed, but has taken long, as behind a slow name server.
	Slow bool
	// Ended is nil unless the node has lost the connection and has not reported that. It outlives the link.
	Ended *Ended
	// RefusedDeletion says that the node has refused to delete a route over the link. The clock Stuck
	// starts only when another route first waits for that one.
	RefusedDeletion bool
	Stuck           Clock

	Releasing Clock // The node has names over the link, which it uses no longer.
	Closing   Clock // The node keeps the removed link for the group at its other end.
	Moved     Clock // The moved link waits for the end of the connection that it replaces.
	Passed    Clock // It has passed a test dial during that wait, and the result holds for a moment.
}

// Retry says when the next attempt is due after so many failures.
type Retry struct {
	Failures uint32
	Due      time.Time
	// Repeated is when a dial ahead of that time has last failed, which is not counted.
	Repeated time.Time
}

// RouteBackoff delays the routes over a link, but only while the same session of its source has dialled
// it. After the end of a replica, the delay would otherwise be the longest part of the outage.
type RouteBackoff struct {
	Since, Until time.Time
	Dialled      fsm.SessionName
}

// DialledBy returns the newest session of a link's source, or the zero value if there is none.
func DialledBy(view *fsm.View, linkID string) fsm.SessionName {
	if link, ok := view.Link(linkID); ok {
		if source, ok := view.Node(link.SourceNode); ok {
			session, _ := source.CommandSession()
			return session.Name
		}
	}
	return fsm.SessionName{}
}

// Ended has the names that a node routed over a connection which it has lost. A node reports a lost link
// only after it has told its siblings of each name, which can take seconds.
type Ended struct {
	Names map[fsm.NameKey]struct{}
	Since time.Time
}

// Has reports whether the connection carried a name. The receiver may be nil.
func (e *Ended) Has(name fsm.NameKey) bool {
	if e == nil {
		return false
	}
	_, had := e.Names[name]
	return had
}

// Clock is when a bounded wait began.
type Clock struct{ since time.Time }

// Start returns when the wait began, which is now if the clock was not running.
func (c *Clock) Start() time.Time {
	if !c.Running() {
		c.since = time.Now()
	}
	return c.since
}

// Running reports whether the wait has begun.
func (c *Clock) Running() bool { return !c.since.IsZero() }

// Stop gives the next wait its whole time.
func (c *Clock) Stop() { c.since = time.Time{} }

// Table has the records by link id.
type Table map[string]*Record

// Of returns a link's record, which it adds if need be.
func (t Table) Of(linkID string) *Record {
	if t[linkID] == nil {
		t[linkID] = &Record{}
	}
	return t[linkID]
}

// Forget drops the records of links that are gone, but for a loss that the node has yet to report.
func (t Table) Forget(gone func(linkID string) bool) {
	for id, record := range t {
		switch {
		case !gone(id):
		case record.Ended == nil:
			delete(t, id)
		default:
			*record = Record{Ended: record.Ended}
		}
	}
}

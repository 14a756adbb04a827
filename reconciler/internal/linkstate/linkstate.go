package linkstate

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Record is what a driver remembers of one link. The zero value remembers nothing.
type Record struct {
	// Retry is the back-off of a dial or a deletion that has failed (protocol C11).
	Retry Retry
	// ConnectionNotFoundCount counts how often in a row the node has answered "connection not found", and RouteBackoff
	// delays the next routes over the link (protocol C10).
	ConnectionNotFoundCount int
	RouteBackoff            RouteBackoff
	// TestDialMade is true once the node has made a test dial. EndpointThatPassedTest is the endpoint that has answered one.
	TestDialMade           bool
	EndpointThatPassedTest string
	// SlowTestDial is true if the last test dial has passed but taken long, as behind a slow name server.
	SlowTestDial bool
	// UnreportedLoss is set if the node has lost the link's connection and has not reported that yet.
	// It is kept even after the link is removed.
	UnreportedLoss *LostConnection
	// RefusedRouteDeletion is true if the node has refused to delete a route over the link.
	// UndeletableRouteWait measures how long other routes have waited for that route to go.
	RefusedRouteDeletion bool
	UndeletableRouteWait WaitTimer

	OldRoutesWait     WaitTimer // runs while the node has routes over a link that it no longer uses
	RemoteEndWait     WaitTimer // runs while the node keeps a removed link until the group at its other end has deleted its routes
	OldConnectionWait WaitTimer // runs while a moved link waits for the end of the connection that it replaces
	SinceTestPassed   WaitTimer // runs since a test dial passed while the link waited for its old connection to end; the result is valid for a moment
}

// Retry has the number of failed attempts, and the time of the next one.
type Retry struct {
	Failures uint32
	DueAt    time.Time
	// EarlyRedialFailedAt is when a dial last failed that was made before DueAt, because the node had
	// no working link. Such failures are not counted.
	EarlyRedialFailedAt time.Time
}

// RouteBackoff delays the routes over a link whose connection the node could not find. It ends early
// when the link's source gets a new session. Otherwise this delay would be the longest part of the
// outage after a replica is lost.
type RouteBackoff struct {
	Since, Until  time.Time
	SourceSession fsm.SessionName
}

// SourceSession returns the newest session of a link's source, or the zero value if there is none.
func SourceSession(view *fsm.View, linkID string) fsm.SessionName {
	if link, ok := view.Link(linkID); ok {
		if source, ok := view.Node(link.SourceNode); ok {
			session, _ := source.CommandSession()
			return session.Name
		}
	}
	return fsm.SessionName{}
}

// LostConnection has the names that a node routed over a connection which it has lost. A node reports a lost link
// only after it has withdrawn each name from its siblings, which can take seconds.
type LostConnection struct {
	Names map[fsm.NameKey]struct{}
	Since time.Time
}

// CarriedName reports whether the connection carried a name. The receiver may be nil.
func (e *LostConnection) CarriedName(name fsm.NameKey) bool {
	if e == nil {
		return false
	}
	_, had := e.Names[name]
	return had
}

// WaitTimer records when a bounded wait began.
type WaitTimer struct{ since time.Time }

// Start returns when the wait began, which is now if the clock was not running.
func (c *WaitTimer) Start() time.Time {
	if !c.Running() {
		c.since = time.Now()
	}
	return c.since
}

// Running reports whether the wait has begun.
func (c *WaitTimer) Running() bool { return !c.since.IsZero() }

// Stop resets the clock, so that the next wait gets its whole time.
func (c *WaitTimer) Stop() { c.since = time.Time{} }

// Table has a driver's state for each link, by link id.
type Table map[string]*Record

// GetOrAdd returns the driver's state for a link, which it creates if need be.
func (t Table) GetOrAdd(linkID string) *Record {
	if t[linkID] == nil {
		t[linkID] = &Record{}
	}
	return t[linkID]
}

// Forget drops the state of the links for which gone returns true. It keeps only the names of a lost
// connection that the node has yet to report.
func (t Table) Forget(gone func(linkID string) bool) {
	for id, record := range t {
		switch {
		case !gone(id):
		case record.UnreportedLoss == nil:
			delete(t, id)
		default:
			*record = Record{UnreportedLoss: record.UnreportedLoss}
		}
	}
}

package southbound

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// burstMessages is the number of messages in quick succession above which a node may have dropped
	// some. A node queues 128 messages for a stream, including answers, and drops any further ones
	// (protocol N8).
	burstMessages = 64
	// burstQuiet is the time without a message that ends a burst. It is also the length of the windows
	// in which messages are counted.
	burstQuiet = time.Second
	// burstReportInterval is how often the leader is notified of the bursts of a node that never pauses.
	burstReportInterval = time.Minute
	// correctionCommitTime is ample time for a leader that has read a node's route list to commit the
	// announcements that the node had dropped.
	correctionCommitTime = time.Minute
)

// burstDetector detects that a node has sent so many messages at once that it may have dropped some. It
// counts the messages in two successive windows of a second, which cover the arrival of a node's full
// queue. A steady rate is no burst: a node that changes ten names each second has only 20 messages in
// two windows. The stream's reader calls beginMessage and endMessage around each message.
type burstDetector struct {
	onBurst             func()      // called from another goroutine when a burst has ended, or has lasted long
	needsRouteListCheck atomic.Bool // true until a leader has corrected the state from the node's route list
	// sentRouteListWithin reports whether the node has been sending a route list within the given time. It may be nil.
	sentRouteListWithin func(time.Duration) bool

	mu sync.Mutex
	// count and previousCount are the numbers of messages in the current and the previous window.
	count, previousCount int
	// idleInWindow is how long the reader has waited for messages in the current window. The window
	// ends when this reaches burstQuiet.
	idleInWindow time.Duration
	// unreportedSince is when the first burst since reportedAt began, or zero if there was none.
	unreportedSince time.Time
	// reportedAt is when the leader was last notified of a burst.
	reportedAt time.Time

	lastMessageAt  time.Time   // when the last message was handled
	quietTimer     *time.Timer // runs between messages while a burst is unreported
	possibleDropAt time.Time   // when a message may last have been dropped
	// routesListedAt is when a leader first got a route list that was requested after the node may last
	// have dropped a message. routesListedInTerm is that leader's term.
	routesListedAt     time.Time
	routesListedInTerm uint64
}

// beginMessage counts a message that was read. Time that the reader has spent on handling messages does
// not count as a pause of the node.
func (b *burstDetector) beginMessage() {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch gap := time.Since(b.lastMessageAt); {
	case gap >= burstQuiet:
		b.count, b.previousCount, b.idleInWindow = 0, 0, 0
	case b.idleInWindow+gap >= burstQuiet:
		b.count, b.previousCount, b.idleInWindow = 0, b.count, 0
	default:
		b.idleInWindow += gap
	}
	b.count++
	if b.quietTimer != nil {
		b.quietTimer.Stop()
	}
}

// inBurst reports whether the current message belongs to a burst. b.mu is held.
func (b *burstDetector) inBurst() bool { return b.count+b.previousCount > burstMessages }

// forceBurst counts the current message as a burst, so that the leader reads the node's route list. It
// is called when this replica drops a part of the message.
func (b *burstDetector) forceBurst() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count = burstMessages + 1
}

// endMessage records that a message has been handled. It reports a burst that is due, or starts the
// timer for its end.
func (b *burstDetector) endMessage() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastMessageAt = time.Now()
	if b.inBurst() {
		b.requireRouteListCheckLocked()
		if b.unreportedSince.IsZero() {
			b.unreportedSince = b.lastMessageAt
		}
	}
	switch {
	case b.unreportedSince.IsZero():
	case b.isReportDueWhileSending():
		b.reportLocked()
	case b.quietTimer == nil:
		b.quietTimer = time.AfterFunc(burstQuiet, b.onQuiet)
	default:
		b.quietTimer.Reset(burstQuiet)
	}
}

// isReportDueWhileSending reports whether to notify the leader of a burst although the node has not
// paused. That must be rare: the leader then reads the node's route list, and the announcements that
// pile up behind it look like the next burst. b.mu is held.
func (b *burstDetector) isReportDueWhileSending() bool {
	ended, long := time.Since(b.possibleDropAt) >= burstQuiet, time.Since(b.unreportedSince) >= burstReportInterval
	return (ended || long) && time.Since(b.reportedAt) >= burstReportInterval
}

// onQuiet runs after a second without an announcement, and reports the burst. It waits longer if
// announcements may be queued behind a route list.
func (b *burstDetector) onQuiet() {
	listing := b.sentRouteListWithin != nil && b.sentRouteListWithin(burstQuiet)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.unreportedSince.IsZero():
	case listing && time.Since(b.reportedAt) < burstReportInterval:
		b.quietTimer.Reset(burstQuiet)
	default:
		b.reportLocked()
	}
}

func (b *burstDetector) reportLocked() {
	b.unreportedSince, b.reportedAt = time.Time{}, time.Now()
	go b.onBurst()
}

// requireRouteListCheck records that the state may lack announcements of the node, so that a leader
// must read the node's route list.
func (b *burstDetector) requireRouteListCheck() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requireRouteListCheckLocked()
}

func (b *burstDetector) requireRouteListCheckLocked() {
	b.needsRouteListCheck.Store(true)
	b.possibleDropAt, b.routesListedAt = time.Now(), time.Time{}
}

// onCallAnswered records that the node has answered a leader's request. It clears needsRouteListCheck
// once a leader has read the route list after the last burst, and has stayed leader for
// correctionCommitTime. Otherwise each new leader would read the lists of all nodes that ever had a
// burst.
func (b *burstDetector) onCallAnswered(term uint64, requestedAt time.Time, routes bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch listed := !b.routesListedAt.IsZero() && term == b.routesListedInTerm; {
	case listed && requestedAt.Sub(b.routesListedAt) >= correctionCommitTime:
		b.needsRouteListCheck.Store(false)
	case !listed && routes && requestedAt.After(b.possibleDropAt):
		b.routesListedAt, b.routesListedInTerm = time.Now(), term
	}
}

// observeCallAnswer wraps a call's callback, so that onCallAnswered sees the answer. It does so only
// for a call with Call.Brief set, which identifies the reconciler's calls.
func (b *burstDetector) observeCallAnswer(call Call, done func(Answer)) func(Answer) {
	if !call.Brief || !b.needsRouteListCheck.Load() {
		return done
	}
	term, requestedAt, routes := call.Term, time.Now(), call.ListRoutes
	return func(answer Answer) {
		if answer.Err == nil {
			b.onCallAnswered(term, requestedAt, routes)
		}
		done(answer)
	}
}

// reportBurst calls the Burst hooks, so that the leader reads the node's lists. It does nothing if the
// stream has no session to which the leader can send requests.
func (st *stream) reportBurst() {
	s := st.service
	s.mu.Lock()
	session := st.currentSession
	_, callable := s.callableSessions[session]
	s.mu.Unlock()
	if callable {
		st.service.notifyBurst(st.registration.nodeID, session)
	}
}

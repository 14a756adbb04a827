package southbound

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// burstMessages come in a row, at least, when a node has dropped some: it queues
	// 128 for a stream, answers among them, and drops what comes then (protocol N8).
	burstMessages = 64
	// burstQuiet ends a burst. It is also the length of the windows in which messages are counted.
	burstQuiet = time.Second
	// burstInterval is how often the leader is told of the bursts of a node that never pauses.
	burstInterval = time.Minute
	// burstSettledAfter is ample time for a leader to commit what a route list has shown it.
	burstSettledAfter = time.Minute
)

// burst notices when a node has said very much at once. A full queue arrives within a second, so two
// windows hold all of it. A node that changes ten names each second never pauses, but drops nothing, and
// has only 20 messages in them. One goroutine, the reader, calls begin and end around each message.
type burst struct {
	over     func()      // called from another goroutine when a burst has ended, or has lasted long
	happened atomic.Bool // It is true until a leader has made up for the burst.
	// listedWithin reports whether the node has been sending a route list. It may be nil.
	listedWithin func(time.Duration) bool

	mu sync.Mutex
	// count and previous are the messages of this window and of the one before.
	count, previous int
	// waited is how long the reader has waited for messages in this window.
	waited time.Duration
	// untoldSince is the time of the first message of a burst since toldAt, or zero.
	untoldSince time.Time
	// toldAt is when the leader was last told of a burst.
	toldAt time.Time

	last     time.Time   // when the last message was dealt with
	quiet    *time.Timer // runs between messages while a burst is untold
	markedAt time.Time   // when something may last have been dropped
	// listedAt is when the leader of listedTerm first got a route list that is newer than that.
	listedAt   time.Time
	listedTerm uint64
}

// begin counts a message that was read. The time for which the reader was held
// up is no pause of the node's.
func (b *burst) begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch gap := time.Since(b.last); {
	case gap >= burstQuiet:
		b.count, b.previous, b.waited = 0, 0, 0
	case b.waited+gap >= burstQuiet:
		b.count, b.previous, b.waited = 0, b.count, 0
	default:
		b.waited += gap
	}
	b.count++
	if b.quiet != nil {
		b.quiet.Stop()
	}
}

// goesOn reports whether the present message belongs to a burst. b.mu is held.
func (b *burst) goesOn() bool { return b.count+b.previous > burstMessages }

// dropped makes a burst of the present message: this replica drops a part of it.
func (b *burst) dropped() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count = burstMessages + 1
}

// end begins the wait for the next message.
func (b *burst) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = time.Now()
	if b.goesOn() {
		b.markLocked()
		if b.untoldSince.IsZero() {
			b.untoldSince = b.last
		}
	}
	switch {
	case b.untoldSince.IsZero():
	case b.dueWithoutPause():
		b.tellLocked()
	case b.quiet == nil:
		b.quiet = time.AfterFunc(burstQuiet, b.paused)
	default:
		b.quiet.Reset(burstQuiet)
	}
}

// dueWithoutPause reports whether to tell of a burst although the node goes on talking. That must be rare:
// announcements bunch up behind the list that the leader then reads, and look like the next burst. b.mu is held.
func (b *burst) dueWithoutPause() bool {
	ended, long := time.Since(b.markedAt) >= burstQuiet, time.Since(b.untoldSince) >= burstInterval
	return (ended || long) && time.Since(b.toldAt) >= burstInterval
}

// paused runs after a second without an announcement. That is no pause if they wait behind a route list.
func (b *burst) paused() {
	listing := b.listedWithin != nil && b.listedWithin(burstQuiet)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.untoldSince.IsZero():
	case listing && time.Since(b.toldAt) < burstInterval:
		b.quiet.Reset(burstQuiet)
	default:
		b.tellLocked()
	}
}

func (b *burst) tellLocked() {
	b.untoldSince, b.toldAt = time.Time{}, time.Now()
	go b.over()
}

// mark notes that the state may lack something that only the node's route list shows.
func (b *burst) mark() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.markLocked()
}

func (b *burst) markLocked() {
	b.happened.Store(true)
	b.markedAt, b.listedAt = time.Now(), time.Time{}
}

// answered forgets the burst once a leader has got a later route list, and has gone on leading for
// burstSettledAfter. Otherwise each election would read the lists of all nodes that were ever busy.
func (b *burst) answered(term uint64, askedAt time.Time, routes bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch listed := !b.listedAt.IsZero() && term == b.listedTerm; {
	case listed && askedAt.Sub(b.listedAt) >= burstSettledAfter:
		b.happened.Store(false)
	case !listed && routes && askedAt.After(b.markedAt):
		b.listedAt, b.listedTerm = time.Now(), term
	}
}

// watch returns what to call in place of done. Only the reconciler makes brief calls.
func (b *burst) watch(call Call, done func(Answer)) func(Answer) {
	if !call.Brief || !b.happened.Load() {
		return done
	}
	term, askedAt, routes := call.Term, time.Now(), call.ListRoutes
	return func(answer Answer) {
		if answer.Err == nil {
			b.answered(term, askedAt, routes)
		}
		done(answer)
	}
}

// tellBurst has the node's lists looked at, if it is still there.
func (st *stream) tellBurst() {
	s := st.service
	s.mu.Lock()
	session := st.name
	_, callable := s.sessions[session]
	s.mu.Unlock()
	if callable {
		st.service.sessionBurst(st.registration.nodeID, session)
	}
}

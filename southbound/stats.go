package southbound

import (
	"slices"
	"sync/atomic"
)

// Stats has a Service's counters since its start, and its current sizes.
type Stats struct {
	Streams     int // open streams, registered or not
	Sessions    int // sessions to which requests can be sent
	Quarantined int
	// Unregistered counts the streams that have their response headers, but no answer to a registration yet.
	Unregistered int

	Registrations       uint64 // committed registrations
	HeldBack            uint64 // streams whose response headers were delayed until other registrations were answered
	Provisional         uint64 // registrations answered before they were committed
	Refusals            uint64
	SessionsReplaced    uint64 // sessions registered again for a stream that was still open
	Announcements       uint64 // names proposed, withdrawals included
	Claims              uint64 // claims of links that were proposed
	EarlyWithdrawals    uint64 // withdrawals dropped since the node had not answered the first command
	Slowed              uint64 // times a flapping node had to wait
	Backpressure        uint64 // times a reader waited for its names to be proposed
	Calls               uint64 // requests sent to nodes
	CallsFailed         uint64 // requests that could not be sent
	CallsTimedOut       uint64
	UnmatchedAnswers    uint64
	IgnoredMessages     uint64
	Malformed           map[string]uint64 // entries and messages skipped, by kind
	LostSessionsWaiting int               // ended sessions whose SessionLost is not committed yet
}

type stats struct {
	registrations, provisional, sessionsReplaced        atomic.Uint64
	refusals                                            [len(refusalReasons)]atomic.Uint64
	announcements, claims, earlyWithdrawals             atomic.Uint64
	backpressure, flapDelays                            atomic.Uint64
	calls, callsFailed, callsTimedOut, unmatchedAnswers atomic.Uint64
	ignoredMessages, delayedHeaders                     atomic.Uint64
	malformed                                           [len(malformedKinds)]atomic.Uint64
}

func (c *stats) countMalformed(kind string) {
	c.malformed[slices.Index(malformedKinds[:], kind)].Add(1)
}

// Stats returns the counters.
func (s *Service) Stats() Stats {
	c := &s.stats
	snapshot := Stats{
		Quarantined:         s.quarantine.size(),
		Unregistered:        s.unregistered.size(),
		HeldBack:            c.delayedHeaders.Load(),
		Registrations:       c.registrations.Load(),
		Provisional:         c.provisional.Load(),
		SessionsReplaced:    c.sessionsReplaced.Load(),
		Announcements:       c.announcements.Load(),
		Claims:              c.claims.Load(),
		EarlyWithdrawals:    c.earlyWithdrawals.Load(),
		Slowed:              c.flapDelays.Load(),
		Backpressure:        c.backpressure.Load(),
		Calls:               c.calls.Load(),
		CallsFailed:         c.callsFailed.Load(),
		CallsTimedOut:       c.callsTimedOut.Load(),
		UnmatchedAnswers:    c.unmatchedAnswers.Load(),
		IgnoredMessages:     c.ignoredMessages.Load(),
		Malformed:           map[string]uint64{},
		LostSessionsWaiting: s.lostSessions.Len(),
	}
	for i := range c.refusals {
		snapshot.Refusals += c.refusals[i].Load()
	}
	for i, kind := range malformedKinds {
		if count := c.malformed[i].Load(); count > 0 {
			snapshot.Malformed[kind] = count
		}
	}
	s.mu.Lock()
	snapshot.Streams, snapshot.Sessions = len(s.streams), len(s.callableSessions)
	s.mu.Unlock()
	return snapshot
}

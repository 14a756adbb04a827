package heartbeat

import (
	"sync"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Period is the time between two beats. At half of it, an idle site would send nearly 1 GB a month.
	Period = time.Second
	// afterAnnouncement is how long beats follow an announcement. It covers the election that the
	// announcement may have to wait for. Both ends count on this value, so it is part of note.BeatsVersion.
	afterAnnouncement = 3 * time.Second
	// maxRoundTrip bounds what is believed of a round trip. gRPC gives a slower line up anyway.
	maxRoundTrip = 5 * time.Second
)

// Sender decides when a replica beats on one stream, and measures the round trip. Its zero value is ready.
type Sender struct {
	mu sync.Mutex
	// until is when the beats for the latest announcement end.
	until time.Time
	// promised says that the latest beat was not marked as the last.
	promised  bool
	roundTrip time.Duration
	// epoch is when the first beat was made. The stamps count from it.
	epoch time.Time
	// owedSince is when the first beat was made since one has come back. It is zero if there is none.
	owedSince time.Time
}

// Announced says that the sidecar has passed an announcement on, and now waits for beats.
func (s *Sender) Announced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until, s.promised = time.Now().Add(afterAnnouncement), true
}

// Next returns the beat for this period, or nil if none is owed. Needed says that the stream must have
// beats, whether or not its node has announced anything.
func (s *Sender) Next(needed bool) *slimcppb.Beat {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	more := needed || now.Before(s.until)
	if !more && !s.promised {
		return nil
	}
	if s.epoch.IsZero() {
		s.epoch = now
	}
	if s.owedSince.IsZero() {
		s.owedSince = now
	}
	s.promised = more
	return &slimcppb.Beat{Stamp: s.stamp(now), RoundTripMs: uint32(s.roundTrip.Milliseconds()), Last: !more}
}

// Returned takes a beat that the sidecar has sent back. A long round trip counts at once and is
// forgotten slowly, since a line that was saturated a moment ago probably still is.
func (s *Sender) Returned(beat *slimcppb.Beat) {
	s.mu.Lock()
	defer s.mu.Unlock()
	took := time.Duration(s.stamp(time.Now())-beat.GetStamp()) * time.Millisecond
	s.roundTrip = max(min(took, maxRoundTrip), s.roundTrip*3/4)
	s.owedSince = time.Time{}
}

// Missed reports whether the sidecar is late with the return of a beat (protocol B4).
func (s *Sender) Missed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.owedSince.IsZero() && time.Since(s.owedSince) > slack+2*s.roundTrip
}

// stamp wraps around after 49 days. The difference of two stamps is right all the same.
func (s *Sender) stamp(at time.Time) uint32 { return uint32(at.Sub(s.epoch).Milliseconds()) }

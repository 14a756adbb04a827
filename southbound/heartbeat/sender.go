package heartbeat

import (
	"sync"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Period is the time between two heartbeats. With half this period, an idle site would send nearly
	// 1 GB a month.
	Period = time.Second
	// announcementWindow is how long heartbeats are sent after a node announces a name. It covers an
	// election that the announcement may have to wait for. Both ends rely on this value, so changing it
	// needs a new note.BeatsVersion.
	announcementWindow = 3 * time.Second
	// maxRoundTrip caps the measured round-trip time. gRPC closes a slower connection anyway.
	maxRoundTrip = 5 * time.Second
)

// Sender decides when a replica sends heartbeats on one stream, and measures the round-trip time. The
// zero value is ready to use.
type Sender struct {
	mu sync.Mutex
	// activeUntil is when the heartbeats end that the node's latest announcement of a name has triggered.
	activeUntil time.Time
	// sidecarExpectsNext is true if the sidecar expects another heartbeat: the latest one was not flagged as
	// the last, or an announcement has followed it.
	sidecarExpectsNext bool
	roundTrip          time.Duration
	// firstSentAt is when the first heartbeat was created. Stamps are milliseconds since then.
	firstSentAt time.Time
}

// OnAnnouncement records that the sidecar has forwarded an announcement, and so expects heartbeats.
func (s *Sender) OnAnnouncement() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.activeUntil, s.sidecarExpectsNext = time.Now().Add(announcementWindow), true
}

// Next returns the heartbeat for this period, or nil if none is due. If needed is true, the stream gets
// heartbeats whether or not its node has announced anything.
func (s *Sender) Next(needed bool) *slimcppb.Beat {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	more := needed || now.Before(s.activeUntil)
	if !more && !s.sidecarExpectsNext {
		return nil
	}
	if s.firstSentAt.IsZero() {
		s.firstSentAt = now
	}
	s.sidecarExpectsNext = more
	return &slimcppb.Beat{Stamp: s.stamp(now), RoundTripMs: uint32(s.roundTrip.Milliseconds()), Last: !more}
}

// OnEcho updates the round-trip time from a heartbeat that the sidecar has echoed. The estimate rises
// at once and decays slowly, since a network that was saturated a moment ago probably still is.
func (s *Sender) OnEcho(beat *slimcppb.Beat) {
	s.mu.Lock()
	defer s.mu.Unlock()
	took := time.Duration(s.stamp(time.Now())-beat.GetStamp()) * time.Millisecond
	s.roundTrip = max(min(took, maxRoundTrip), s.roundTrip*3/4)
}

// stamp returns the milliseconds since the first heartbeat. It wraps around after 49 days, but the
// difference of two stamps stays correct.
func (s *Sender) stamp(at time.Time) uint32 { return uint32(at.Sub(s.firstSentAt).Milliseconds()) }

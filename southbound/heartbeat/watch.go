package heartbeat

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// slack is how late a heartbeat may be, in addition to two round trips.
const slack = 500 * time.Millisecond

// Watch detects that the replica on one of a sidecar's streams has fallen silent. It is inactive until
// SetPeriod enables heartbeats.
type Watch struct {
	// heartbeatExpected is signalled when the Watch begins to expect a heartbeat.
	heartbeatExpected chan struct{}

	mu        sync.Mutex
	period    time.Duration // 0 until heartbeats are enabled
	roundTrip time.Duration
	// receivedAt is when the stream's latest byte arrived.
	receivedAt time.Time
	// encryptedReceivedAt is when bytes last arrived for a TLS record that is still incomplete.
	encryptedReceivedAt time.Time
	// nextHeartbeatPromised is true if the latest heartbeat was not flagged as the last.
	nextHeartbeatPromised bool
	// expectedSince is when the Watch began to expect heartbeats. expectedUntil is the time until which
	// the replica must send them, since the node has announced a name.
	expectedSince, expectedUntil time.Time
}

// NewWatch returns a watch for a stream that is about to be opened.
func NewWatch() *Watch { return &Watch{heartbeatExpected: make(chan struct{}, 1)} }

// SetPeriod sets the heartbeat period from the replica's HoldTerms. It is 0 if the replica sends no heartbeats.
func (w *Watch) SetPeriod(period time.Duration) {
	w.updateExpectation(func() {
		w.nextHeartbeatPromised = w.nextHeartbeatPromised || w.period == 0 // A replica always sends a heartbeat after it has first set a period.
		w.period = period
	})
}

// OnAnnouncement records that an announcement of the node is being sent, after which the replica must
// send heartbeats.
func (w *Watch) OnAnnouncement() {
	w.updateExpectation(func() { w.expectedUntil = time.Now().Add(announcementWindow) })
}

// OnHeartbeat records a heartbeat from the replica.
func (w *Watch) OnHeartbeat(beat *slimcppb.Beat) {
	w.updateExpectation(func() {
		w.nextHeartbeatPromised = !beat.GetLast()
		w.roundTrip = min(time.Duration(beat.GetRoundTripMs())*time.Millisecond, maxRoundTrip)
	})
}

// OnData records that bytes of the stream have arrived.
func (w *Watch) OnData() { w.updateExpectation(func() { w.receivedAt = time.Now() }) }

// updateExpectation runs change under the lock. If a heartbeat becomes expected as a result, it starts measuring silence.
func (w *Watch) updateExpectation(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	expected := w.expectsHeartbeat()
	if change(); !expected && w.expectsHeartbeat() {
		w.expectedSince = time.Now()
		sleep.Wake(w.heartbeatExpected)
	}
}

// expectsHeartbeat reports whether a live replica would send another heartbeat. The replica may have
// flagged a heartbeat as the last while an announcement was still on its way there. So that flag counts
// only if the heartbeat arrives after expectedUntil.
func (w *Watch) expectsHeartbeat() bool {
	return w.period > 0 && (w.nextHeartbeatPromised || w.receivedAt.Before(w.expectedUntil))
}

// RoundTrip returns the round-trip time that the replica has measured, or 0.
func (w *Watch) RoundTrip() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.roundTrip
}

// Silent reports whether a heartbeat is expected, and the replica has sent nothing for longer than the timeout.
func (w *Watch) Silent() bool {
	left, expected := w.timeUntilSilent()
	return expected && left <= 0
}

// AwaitSilence blocks until the replica is Silent. It returns false if the context ends first.
func (w *Watch) AwaitSilence(ctx context.Context) bool {
	for ctx.Err() == nil {
		switch left, expected := w.timeUntilSilent(); {
		case !expected:
			select {
			case <-w.heartbeatExpected:
			case <-ctx.Done():
			}
		case left > 0:
			sleep.For(ctx, min(left, w.minSilenceTimeout()))
		default:
			return true
		}
	}
	return false
}

// minSilenceTimeout returns the silence timeout for a round-trip time of 0. AwaitSilence sleeps no
// longer than this, since a heartbeat may lower the round-trip time, and so the timeout, during the
// sleep.
func (w *Watch) minSilenceTimeout() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.period + slack
}

// timeUntilSilent returns how much longer the replica may send nothing, and whether a heartbeat is
// expected at all.
func (w *Watch) timeUntilSilent() (left time.Duration, expected bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	quiet := min(time.Since(w.receivedAt), time.Since(w.encryptedReceivedAt), time.Since(w.expectedSince))
	return w.period + slack + 2*w.roundTrip - quiet, w.expectsHeartbeat()
}

func (w *Watch) isEnabled() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.period > 0
}

func (w *Watch) setEncryptedReceivedAt(at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.encryptedReceivedAt = at
}

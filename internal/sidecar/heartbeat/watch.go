package heartbeat

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// slack is how late a beat may be on a line without any delay.
const slack = 500 * time.Millisecond

// Watch listens for life on one stream of a sidecar. It suspects nothing until beats are agreed.
type Watch struct {
	// due gets a token when a beat has become due that was not.
	due chan struct{}

	mu        sync.Mutex
	period    time.Duration // It is 0 until beats are agreed.
	roundTrip time.Duration
	// heardAt is when the latest byte of the stream has arrived.
	heardAt time.Time
	// arrivingAt is when the latest byte has arrived of something that cannot be decrypted yet.
	arrivingAt time.Time
	// promised says that the latest beat was not marked as the last.
	promised bool
	// The latest announcement makes the replica owe beats until owedUntil. It has owed them since owedSince.
	owedSince, owedUntil time.Time
}

// NewWatch returns a watch for a stream that is about to be opened.
func NewWatch() *Watch { return &Watch{due: make(chan struct{}, 1)} }

// Agree takes the period from the replica's terms. It is 0 if that replica does not beat.
func (w *Watch) Agree(period time.Duration) {
	w.change(func() {
		w.promised = w.promised || w.period == 0 // Beats always follow the first terms.
		w.period = period
	})
}

// Announced says that an announcement of the node is being sent.
func (w *Watch) Announced() {
	w.change(func() { w.owedUntil = time.Now().Add(afterAnnouncement) })
}

// Beat takes a beat of the replica.
func (w *Watch) Beat(beat *slimcppb.Beat) {
	w.change(func() {
		w.promised = !beat.GetLast()
		w.roundTrip = min(time.Duration(beat.GetRoundTripMs())*time.Millisecond, maxRoundTrip)
	})
}

// Heard says that some of the stream has arrived.
func (w *Watch) Heard() { w.change(func() { w.heardAt = time.Now() }) }

// change starts the clock of silence if the replica owes a beat only after the change.
func (w *Watch) change(how func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	owed := w.owed()
	if how(); !owed && w.owed() {
		w.owedSince = time.Now()
		sleep.Wake(w.due)
	}
}

// owed reports whether a living replica would send another beat. A beat that is marked as the last
// may have crossed an announcement, so only one that arrives after owedUntil settles the debt.
func (w *Watch) owed() bool {
	return w.period > 0 && (w.promised || w.heardAt.Before(w.owedUntil))
}

// RoundTrip is as the replica has measured it, or 0.
func (w *Watch) RoundTrip() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.roundTrip
}

// Silent reports whether the replica has owed a beat, and sent nothing, for longer than the limit.
func (w *Watch) Silent() bool {
	left, owed := w.patience()
	return owed && left <= 0
}

// AwaitSilence blocks until the replica is Silent. It returns false if the context ends first.
func (w *Watch) AwaitSilence(ctx context.Context) bool {
	for ctx.Err() == nil {
		switch left, owed := w.patience(); {
		case !owed:
			select {
			case <-w.due:
			case <-ctx.Done():
			}
		case left > 0:
			sleep.For(ctx, min(left, w.longestSleep()))
		default:
			return true
		}
	}
	return false
}

// longestSleep is the lowest limit that any beat can set. A beat with a shorter round trip brings the
// end of patience forward, and a longer sleep would miss that.
func (w *Watch) longestSleep() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.period + slack
}

// patience returns how much longer the replica may send nothing.
func (w *Watch) patience() (left time.Duration, owed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	quiet := min(time.Since(w.heardAt), time.Since(w.arrivingAt), time.Since(w.owedSince))
	return w.period + slack + 2*w.roundTrip - quiet, w.owed()
}

func (w *Watch) agreed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.period > 0
}

func (w *Watch) setArriving(at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.arrivingAt = at
}

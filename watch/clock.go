package watch

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// setTimesBack follows a state whose clock was set back (protocol D6). An event that is dated ahead
// gets the time at which this replica saw it. Readers hold parts and losses without the lock, so both
// are replaced by copies.
func (h *History) setTimesBack(clock time.Time) {
	notAhead := func(t time.Time) time.Time {
		if t.After(clock) {
			return clock
		}
		return t
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.parts, h.losses = slices.Clone(h.parts), slices.Clone(h.losses)
	for i, old := range h.parts {
		if old.at.After(clock) {
			mended := *old
			mended.at = notAhead(old.seen)
			mended.changed, mended.touched = dated(old.changed, mended.at), dated(old.touched, mended.at)
			h.parts[i] = &mended
		}
	}
	for i := range h.losses {
		h.losses[i].at = notAhead(h.losses[i].at)
	}
	h.since, h.lossesSince = notAhead(h.since), notAhead(h.lossesSince)
}

func dated(events []*slimcppb.Event, at time.Time) []*slimcppb.Event {
	copies := make([]*slimcppb.Event, len(events))
	for i, event := range events {
		copies[i] = proto.CloneOf(event)
		copies[i].TimeUnixNanos = at.UnixNano()
	}
	return copies
}

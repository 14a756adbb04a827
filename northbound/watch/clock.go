package watch

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// setTimesBack corrects the history after the state's clock was set back (protocol D6). An event with a
// later time gets the time at which this replica saw it. Readers use the slices h.parts and h.losses
// without the lock, so both are replaced by copies.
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
		if old.stateTime.After(clock) {
			mended := *old
			mended.stateTime = notAhead(old.seenAt)
			mended.changedEvents, mended.unchangedEvents = withTime(old.changedEvents, mended.stateTime), withTime(old.unchangedEvents, mended.stateTime)
			h.parts[i] = &mended
		}
	}
	for i := range h.losses {
		h.losses[i].at = notAhead(h.losses[i].at)
	}
	h.eventsSince, h.lossesSince = notAhead(h.eventsSince), notAhead(h.lossesSince)
}

func withTime(events []*slimcppb.Event, at time.Time) []*slimcppb.Event {
	copies := make([]*slimcppb.Event, len(events))
	for i, event := range events {
		copies[i] = proto.CloneOf(event)
		copies[i].TimeUnixNanos = at.UnixNano()
	}
	return copies
}

package watch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxHistoryBytes is the maximum memory of the history, enough for some 25,000 events.
	maxHistoryBytes = 8 << 20
	// maxPartBytes is the size at which the events of a batch of log entries are split into parts. It
	// bounds one response, and so the memory that a stalled watcher can retain.
	maxPartBytes = 64 << 10
	// eventOverheadBytes is the memory of an event apart from its texts.
	eventOverheadBytes = 200
	// batchInterval is the time between two reads of the feed. Changes merge meanwhile, so that a busy
	// log costs few batches.
	batchInterval = 50 * time.Millisecond
)

var (
	// ErrTooOld means that the history does not reach back to the watcher's index, or is of another generation.
	ErrTooOld = errors.New("the index is too old, or of another generation: list again")
	// ErrStopped means that the replica is stopping.
	ErrStopped = errors.New("this replica is stopping")
)

// batchPart has some or all of the events of one batch: the log entries after afterIndex, up to and
// including upToIndex.
type batchPart struct {
	afterIndex, upToIndex uint64
	stateTime             time.Time // time of the batch, by the state's clock
	seenAt                time.Time // when this replica built the batch, by its own clock
	endsBatch             bool      // true for the last part of its batch
	changedEvents         []*slimcppb.Event
	// unchangedEvents describe the objects that the batch has touched, but that are the same before and
	// after it. They are sent only to a watcher that started after the batch began: its client may have
	// seen a state in between, in a listing or on another replica.
	unchangedEvents []*slimcppb.Event
	bytes           int
}

// History holds the latest events of a replica. Any goroutine may use it.
type History struct {
	store   *fsm.Store
	stopped chan struct{}
	hubs    hubTracker // only Run uses it

	mu              sync.Mutex
	parts           []*batchPart
	firstPartNumber int    // the position of parts[0] among all parts that were ever added
	totalBytes      int    // total size of parts
	oldestIndex     uint64 // the lowest index at which a watch can start
	newestIndex     uint64 // the log index at which the newest batch ends
	generation      uint64
	batchAdded      chan struct{} // closed and replaced with each batch
	eventsSince     time.Time     // the history has no events from before this time

	losses      []linkLoss // the oldest first
	lossesSince time.Time  // losses from before this time are not known
}

// New returns a history that Run fills.
func New(store *fsm.Store) *History {
	return &History{store: store, stopped: make(chan struct{}), batchAdded: make(chan struct{})}
}

// Run fills the history from the store's change feed until the context ends. Then all watches end.
func (h *History) Run(ctx context.Context) {
	defer close(h.stopped)
	feed := h.store.Subscribe()
	defer feed.Close()
	var before *fsm.View
	for {
		changes, view, err := feed.Next(ctx)
		if err != nil {
			return
		}
		switch {
		case changes.All || view.Generation() != before.Generation():
			h.mu.Lock()
			h.losses, h.lossesSince = nil, view.Clock()
			h.mu.Unlock()
			h.hubs.last, h.hubs.left = nil, nil
			h.addBatch(nil, view)
		case view.Index() > before.Index():
			if view.Clock().Before(before.Clock()) {
				h.setTimesBack(view.Clock())
			}
			h.addLosses(lossesIn(changes.Links, view), view.Clock())
			h.addBatch(buildBatch(changes, before, view, h.hubs.moves(before, view)), view)
		}
		before = view
		sleep.For(ctx, batchInterval)
	}
}

// Stopped is closed when Run has returned.
func (h *History) Stopped() <-chan struct{} { return h.stopped }

// buildBatch returns the events between two views, split into parts, or nil if they do not fit into the history.
// The moves of routes come last, after the events that caused them.
func buildBatch(changes fsm.Changes, before, after *fsm.View, moves []*slimcppb.Event) []*batchPart {
	open := &batchPart{afterIndex: before.Index(), upToIndex: after.Index(), stateTime: after.Clock(), seenAt: time.Now(), bytes: eventOverheadBytes}
	parts := []*batchPart{open}
	add := func(event *slimcppb.Event, changed bool) {
		if open.bytes >= maxPartBytes {
			open = &batchPart{afterIndex: open.afterIndex, upToIndex: open.upToIndex, stateTime: open.stateTime, seenAt: open.seenAt}
			parts = append(parts, open)
		}
		event.TimeUnixNanos = after.Clock().UnixNano()
		open.bytes += proto.Size(event) + eventOverheadBytes
		if changed {
			open.changedEvents = append(open.changedEvents, event)
		} else {
			open.unchangedEvents = append(open.unchangedEvents, event)
		}
	}
	for _, event := range clusterEvents(before, after) {
		add(event, true)
	}
	for describe := range touchedObjects(changes, before, after) {
		if len(parts) > maxHistoryBytes/maxPartBytes {
			return nil
		}
		former, event := describe(before), describe(after)
		addFormerNodesAndGroups(event, former)
		// An unchanged object is recorded only if the batch has several entries, since only then can it
		// have had another state in between.
		if changed := !sameStateAndDetail(former, event); changed || open.upToIndex > open.afterIndex+1 {
			add(event, changed)
		}
	}
	for _, event := range moves {
		add(event, true)
	}
	open.endsBatch = true
	return parts
}

// addBatch appends a batch, and drops the oldest parts above maxHistoryBytes. If parts is nil, it
// clears the history, which starts again at the view.
func (h *History) addBatch(parts []*batchPart, view *fsm.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range parts {
		if len(p.changedEvents)+len(p.unchangedEvents) > 0 { // Log entries without events must not push events out.
			h.parts, h.totalBytes = append(h.parts, p), h.totalBytes+p.bytes
		}
	}
	for len(h.parts) > 0 && (h.totalBytes > maxHistoryBytes || parts == nil) {
		h.oldestIndex, h.totalBytes = h.parts[0].upToIndex, h.totalBytes-h.parts[0].bytes
		h.eventsSince, h.parts[0] = h.parts[0].stateTime, nil
		h.parts, h.firstPartNumber = h.parts[1:], h.firstPartNumber+1
	}
	if parts == nil {
		h.oldestIndex, h.eventsSince = view.Index(), view.Clock()
	}
	h.newestIndex, h.generation = view.Index(), view.Generation()
	close(h.batchAdded)
	h.batchAdded = make(chan struct{})
}

// Recent returns the events in the history, newest first. The caller must not change them.
func (h *History) Recent() (events []*slimcppb.Event) {
	h.mu.Lock()
	parts := slices.Clone(h.parts)
	h.mu.Unlock()
	for _, p := range parts {
		events = append(events, p.changedEvents...)
	}
	slices.Reverse(events)
	return events
}

// Since returns the time before which the history has no events; zero if it has all.
func (h *History) Since() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.eventsSince
}

// Await blocks until the history has the changes up to an index, or until it stops or the context ends.
func (h *History) Await(ctx context.Context, index uint64) {
	for {
		h.mu.Lock()
		reached, grown := h.newestIndex >= index, h.batchAdded
		h.mu.Unlock()
		if reached {
			return
		}
		select {
		case <-grown:
		case <-h.stopped:
			return
		case <-ctx.Done():
			return
		}
	}
}

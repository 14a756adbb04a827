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
	// maxBytes bounds the memory of the history: some 25,000 events.
	maxBytes = 8 << 20
	// partBytes bounds a response, and so what a watcher that does not read can hold.
	partBytes = 64 << 10
	// overhead is the memory of an event beside its texts, in bytes.
	overhead = 200
	// batchInterval lets changes merge in the feed, so that a busy log costs few batches.
	batchInterval = 50 * time.Millisecond
)

var (
	// ErrTooOld means that the history does not reach back to a position.
	ErrTooOld = errors.New("the index is too old, or of another generation: list again")
	// ErrStopped means that the replica stops.
	ErrStopped = errors.New("this replica is stopping")
)

// part holds events of the batch of log entries after one index, up to another.
type part struct {
	after, upTo uint64
	at          time.Time // by the state's clock
	seen        time.Time // by this replica's clock
	last        bool      // of its batch
	changed     []*slimcppb.Event
	// touched objects look the same before and after the batch. A watcher that starts later
	// may have seen them in between, in a list or on another replica.
	touched []*slimcppb.Event
	bytes   int
}

// History holds the latest events of a replica. Any goroutine may use it.
type History struct {
	store   *fsm.Store
	stopped chan struct{}

	mu         sync.Mutex
	parts      []*part
	first      int    // the number of parts[0] among all parts ever
	bytes      int    // of parts
	oldest     uint64 // the lowest index at which a watch can start
	index      uint64 // of the newest batch
	generation uint64
	grown      chan struct{} // closed and replaced with each batch
	since      time.Time     // there are no events from before

	losses      []loss    // the oldest first
	lossesSince time.Time // those from before are not known
}

// New returns a history that Run fills.
func New(store *fsm.Store) *History {
	return &History{store: store, stopped: make(chan struct{}), grown: make(chan struct{})}
}

// Run follows the state until the context ends. Then all watches end.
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
			h.add(nil, view)
		case view.Index() > before.Index():
			if view.Clock().Before(before.Clock()) {
				h.setTimesBack(view.Clock())
			}
			h.addLosses(lossesIn(changes.Links, view), view.Clock())
			h.add(batch(changes, before, view), view)
		}
		before = view
		sleep.For(ctx, batchInterval)
	}
}

// Stopped is closed when Run has returned.
func (h *History) Stopped() <-chan struct{} { return h.stopped }

// batch returns the parts between two views, or nil if they do not fit into the history.
func batch(changes fsm.Changes, before, after *fsm.View) []*part {
	open := &part{after: before.Index(), upTo: after.Index(), at: after.Clock(), seen: time.Now(), bytes: overhead}
	parts := []*part{open}
	add := func(event *slimcppb.Event, changed bool) {
		if open.bytes >= partBytes {
			open = &part{after: open.after, upTo: open.upTo, at: open.at, seen: open.seen}
			parts = append(parts, open)
		}
		event.TimeUnixNanos = after.Clock().UnixNano()
		open.bytes += proto.Size(event) + overhead
		if changed {
			open.changed = append(open.changed, event)
		} else {
			open.touched = append(open.touched, event)
		}
	}
	for _, event := range clusterEvents(before, after) {
		add(event, true)
	}
	for describe := range touched(changes, before, after) {
		if len(parts) > maxBytes/partBytes {
			return nil
		}
		former, event := describe(before), describe(after)
		addFormer(event, former)
		// A batch of one entry has no state in between.
		if changed := !same(former, event); changed || open.upTo > open.after+1 {
			add(event, changed)
		}
	}
	open.last = true
	return parts
}

// add appends a batch. Without parts, the history starts again at the view.
func (h *History) add(parts []*part, view *fsm.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range parts {
		h.parts, h.bytes = append(h.parts, p), h.bytes+p.bytes
	}
	for len(h.parts) > 0 && (h.bytes > maxBytes || parts == nil) {
		h.oldest, h.bytes = h.parts[0].upTo, h.bytes-h.parts[0].bytes
		h.since, h.parts[0] = h.parts[0].at, nil
		h.parts, h.first = h.parts[1:], h.first+1
	}
	if parts == nil {
		h.oldest, h.since = view.Index(), view.Clock()
	}
	h.index, h.generation = view.Index(), view.Generation()
	close(h.grown)
	h.grown = make(chan struct{})
}

// Recent returns the events in the history, the newest first. Nobody may change them.
func (h *History) Recent() (events []*slimcppb.Event) {
	h.mu.Lock()
	parts := slices.Clone(h.parts)
	h.mu.Unlock()
	for _, p := range parts {
		events = append(events, p.changed...)
	}
	slices.Reverse(events)
	return events
}

// Since returns the time before which the history has no events; zero if it has all.
func (h *History) Since() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.since
}

// Await blocks until the history has the changes up to an index, stops, or the context ends.
func (h *History) Await(ctx context.Context, index uint64) {
	for {
		h.mu.Lock()
		reached, grown := h.index >= index, h.grown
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

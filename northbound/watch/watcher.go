package watch

import (
	"context"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Watcher reads events from a position in a history. It is not safe for concurrent use, and needs no closing.
type Watcher struct {
	history           *History
	kinds             []slimcppb.EventKind
	index, generation uint64
	stateIndexAtStart uint64 // the client may have seen any state up to this index
	nextPartNumber    int    // position of the next part to read, among all parts that were ever added to the history
}

// Watch returns a watcher of the changes after an index. Without kinds it gets all events.
func (h *History) Watch(index, generation uint64, kinds ...slimcppb.EventKind) *Watcher {
	return &Watcher{history: h, kinds: kinds, index: index, generation: generation, stateIndexAtStart: h.store.View().Index()}
}

// Progress returns a response without events. It has the index and generation from which a client can
// resume the watch.
func (w *Watcher) Progress() *slimcppb.WatchResponse {
	return &slimcppb.WatchResponse{Index: w.index, Generation: w.generation}
}

// Next blocks until there are events. The error is ErrTooOld, ErrStopped or the context's.
func (w *Watcher) Next(ctx context.Context) (*slimcppb.WatchResponse, error) {
	for {
		p, grown, err := w.nextPart()
		if err != nil {
			return nil, err
		}
		if p != nil {
			if response := w.consumePart(p); len(response.Events) > 0 {
				return response, nil
			}
			continue
		}
		select {
		case <-grown:
		case <-w.history.stopped:
			return nil, ErrStopped
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// nextPart returns the watcher's next part. If there is none yet, it returns a channel that is closed
// when the history grows.
func (w *Watcher) nextPart() (*batchPart, <-chan struct{}, error) {
	h := w.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.index > h.newestIndex {
		return nil, h.batchAdded, nil // the history is a moment behind the state
	}
	if w.index < h.oldestIndex || w.generation != h.generation {
		return nil, nil, ErrTooOld
	}
	for w.nextPartNumber = max(w.nextPartNumber, h.firstPartNumber); w.nextPartNumber < h.firstPartNumber+len(h.parts); {
		p := h.parts[w.nextPartNumber-h.firstPartNumber]
		if w.nextPartNumber++; p.upToIndex > w.index {
			return p, nil, nil
		}
	}
	w.index = h.newestIndex // The batches after the last part had no events.
	return nil, h.batchAdded, nil
}

// consumePart returns the response for a part, with the kinds of events that the watcher wants. The
// watcher's index advances only at the end of a batch.
func (w *Watcher) consumePart(p *batchPart) *slimcppb.WatchResponse {
	events := slices.Clone(p.changedEvents)
	if w.stateIndexAtStart > p.afterIndex {
		events = append(events, p.unchangedEvents...)
	}
	if p.endsBatch {
		w.index = p.upToIndex
	}
	response := w.Progress()
	response.Events = slices.DeleteFunc(events, func(event *slimcppb.Event) bool {
		return len(w.kinds) > 0 && !slices.Contains(w.kinds, event.Kind)
	})
	return response
}

package watch

import (
	"context"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Watcher is a position in a history. One goroutine uses it; it needs no closing.
type Watcher struct {
	history           *History
	kinds             []slimcppb.EventKind
	index, generation uint64
	begun             uint64 // the index at its start: its client may have seen any state up to there
	next              int    // the number of the next part
}

// Watch returns a watcher of the changes after an index. Without kinds it gets all events.
func (h *History) Watch(index, generation uint64, kinds ...slimcppb.EventKind) *Watcher {
	return &Watcher{history: h, kinds: kinds, index: index, generation: generation, begun: h.store.View().Index()}
}

// Progress returns a response without events, from which a caller can resume.
func (w *Watcher) Progress() *slimcppb.WatchResponse {
	return &slimcppb.WatchResponse{Index: w.index, Generation: w.generation}
}

// Next blocks until there are events. The error is ErrTooOld, ErrStopped or the context's.
func (w *Watcher) Next(ctx context.Context) (*slimcppb.WatchResponse, error) {
	for {
		p, grown, err := w.take()
		if err != nil {
			return nil, err
		}
		if p != nil {
			if response := w.pass(p); len(response.Events) > 0 {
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

// take returns the next part, or else what to wait for.
func (w *Watcher) take() (*part, <-chan struct{}, error) {
	h := w.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.index > h.index {
		return nil, h.grown, nil // the history is a moment behind the state
	}
	if w.index < h.oldest || w.generation != h.generation {
		return nil, nil, ErrTooOld
	}
	for w.next = max(w.next, h.first); w.next < h.first+len(h.parts); {
		p := h.parts[w.next-h.first]
		if w.next++; p.upTo > w.index {
			return p, nil, nil
		}
	}
	return nil, h.grown, nil
}

// pass moves the watcher over a part. Its index moves only at the end of a batch.
func (w *Watcher) pass(p *part) *slimcppb.WatchResponse {
	events := slices.Clone(p.changed)
	if w.begun > p.after {
		events = append(events, p.touched...)
	}
	if p.last {
		w.index = p.upTo
	}
	response := w.Progress()
	response.Events = slices.DeleteFunc(events, func(event *slimcppb.Event) bool {
		return len(w.kinds) > 0 && !slices.Contains(w.kinds, event.Kind)
	})
	return response
}

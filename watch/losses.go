package watch

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// lossWindow is how long the loss of a link is remembered.
	lossWindow = time.Hour
	// maxLosses bounds the losses that a replica remembers, and maxLossReason the text of each.
	maxLosses     = 50_000
	maxLossReason = 300
	// maxToldLosses bounds those of one answer.
	maxToldLosses = 100
)

// loss is a link that stood and went down. Losses are kept apart from the events, which merge
// quick changes and make room for those of busy names.
type loss struct {
	pair           [2]string
	at             time.Time
	linkID, reason string
}

func pairOf(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// lossesIn returns the losses in a batch of changes, the oldest first. The state after a change
// is the one before the link's next change, or else that of the view.
func lossesIn(changes []fsm.LinkChange, view *fsm.View) (losses []loss) {
	next := map[string]*fsm.Link{}
	for _, change := range slices.Backward(changes) {
		after, ok := next[change.LinkID]
		if !ok {
			after, _ = view.Link(change.LinkID)
		}
		before := change.Before
		next[change.LinkID] = before
		if before != nil && after != nil && before.Status == fsm.LinkApplied && after.Status != fsm.LinkApplied {
			reason := []rune(after.StatusMessage)
			losses = append(losses, loss{
				pair: pairOf(before.SourceGroup, before.DestGroup), at: after.UpdatedAt,
				linkID: before.ID, reason: string(reason[:min(len(reason), maxLossReason)]),
			})
		}
	}
	slices.Reverse(losses)
	return losses
}

// addLosses keeps the losses of a batch, and drops the oldest.
func (h *History) addLosses(losses []loss, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.losses = append(h.losses, losses...)
	for len(h.losses) > 0 && (len(h.losses) > maxLosses || now.Sub(h.losses[0].at) > lossWindow) {
		if h.losses[0].at.After(h.lossesSince) {
			h.lossesSince = h.losses[0].at
		}
		h.losses = h.losses[1:]
	}
}

// Losses says how often the link of two groups went down in the hour before a time.
func (h *History) Losses(a, b string, now time.Time) *slimcppb.LinkLosses {
	h.mu.Lock()
	losses, since := h.losses, h.lossesSince // elements are never overwritten
	h.mu.Unlock()
	if hourAgo := now.Add(-lossWindow); since.Before(hourAgo) {
		since = hourAgo
	}
	answer, pair := &slimcppb.LinkLosses{SinceUnixNanos: since.UnixNano()}, pairOf(a, b)
	for _, l := range slices.Backward(losses) {
		if l.pair != pair || l.at.Before(since) {
			continue
		}
		if answer.Count++; answer.Count <= maxToldLosses {
			answer.Latest = append(answer.Latest, &slimcppb.LinkLoss{TimeUnixNanos: l.at.UnixNano(), LinkId: l.linkID, Reason: l.reason})
		}
	}
	slices.Reverse(answer.Latest)
	return answer
}

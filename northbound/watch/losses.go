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
	// maxLosses is the most losses that a replica keeps, and maxLossReasonRunes the maximum length of
	// each reason.
	maxLosses          = 50_000
	maxLossReasonRunes = 300
	// maxReportedLosses is the most losses that one response lists.
	maxReportedLosses = 100
)

// linkLoss records that a link that was up went down. Losses are stored apart from the events, since
// events merge quick changes, and are pushed out of the history by the events of busy names.
type linkLoss struct {
	pair           [2]string
	at             time.Time
	linkID, reason string
}

func pairOf(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// lossesIn returns the cases in a batch of changes in which a link that was up went down, oldest first.
// A change has only the link's state before it. The state after it is taken from the link's next change
// or, for its last change, from the view.
func lossesIn(changes []fsm.LinkChange, view *fsm.View) (losses []linkLoss) {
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
			losses = append(losses, linkLoss{
				pair: pairOf(before.SourceGroup, before.DestGroup), at: after.UpdatedAt,
				linkID: before.ID, reason: string(reason[:min(len(reason), maxLossReasonRunes)]),
			})
		}
	}
	slices.Reverse(losses)
	return losses
}

// addLosses appends the losses of a batch, and drops those that are too old or too many.
func (h *History) addLosses(losses []linkLoss, now time.Time) {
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

// Losses returns how often the link of two groups went down in the hour before now, and the latest of
// these losses.
func (h *History) Losses(a, b string, now time.Time) *slimcppb.LinkLosses {
	h.mu.Lock()
	losses, since := h.losses, h.lossesSince // safe to read after the unlock: elements are never overwritten
	h.mu.Unlock()
	if hourAgo := now.Add(-lossWindow); since.Before(hourAgo) {
		since = hourAgo
	}
	answer, pair := &slimcppb.LinkLosses{SinceUnixNanos: since.UnixNano()}, pairOf(a, b)
	for _, l := range slices.Backward(losses) {
		if l.pair != pair || l.at.Before(since) {
			continue
		}
		if answer.Count++; answer.Count <= maxReportedLosses {
			answer.Latest = append(answer.Latest, &slimcppb.LinkLoss{TimeUnixNanos: l.at.UnixNano(), LinkId: l.linkID, Reason: l.reason})
		}
	}
	slices.Reverse(answer.Latest)
	return answer
}

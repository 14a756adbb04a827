package reconciler

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

const (
	// A link that was dialled but that no node has claimed is checked after unclaimedReadDelay, by
	// reading its source's connections. After unclaimedTimeout it is replaced (protocol L2).
	unclaimedReadDelay = 2 * time.Second
	unclaimedTimeout   = 30 * time.Second
)

// logLinks writes one line for each link that has come up, gone down or been removed.
func (l *leadership) logLinks(changes fsm.Changes, view *fsm.View) {
	seen := map[string]bool{} // Log each link once. Its first change has its status from before the whole batch.
	for _, change := range changes.Links {
		link, ok := view.Link(change.LinkID)
		before := cmp.Or(change.Before, &fsm.Link{}).Status
		switch {
		case !ok || seen[link.ID] || link.Status == before:
		case link.Status == fsm.LinkApplied:
			l.Logger.Info("link is up", "link", link.ID, "source", link.SourceNode, "destination", link.DestNode)
		case !link.Live():
			l.Logger.Info("link removed", "link", link.ID, "source", link.SourceNode, "destination", link.DestGroup, "reason", link.StatusMessage)
		case before == fsm.LinkApplied:
			l.Logger.Info("link is down", "link", link.ID, "source", link.SourceNode, "destination", link.DestGroup, "reason", link.StatusMessage)
		}
		seen[change.LinkID] = true
	}
}

// startClaimTimers starts a timer for each link that was dialled but is not claimed yet, and forgets
// the timers of other links.
func (l *leadership) startClaimTimers(changes fsm.Changes, view *fsm.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if changes.All {
		before := l.unclaimedDials
		l.unclaimedDials = map[string]pendingDial{}
		for link := range view.Links() {
			l.startClaimTimer(link, before[link.ID])
		}
		return
	}
	for _, change := range changes.Links {
		before := l.unclaimedDials[change.LinkID]
		delete(l.unclaimedDials, change.LinkID)
		if link, ok := view.Link(change.LinkID); ok {
			l.startClaimTimer(link, before)
		}
	}
}

// startClaimTimer starts the wait for a node to claim a dialled link. If before is about the same dial,
// that wait goes on. l.mu is held.
func (l *leadership) startClaimTimer(link *fsm.Link, before pendingDial) {
	if link.Status != fsm.LinkConnecting {
		return
	}
	if before.since.IsZero() || before.revision != link.SourceRevision {
		before = pendingDial{revision: link.SourceRevision, since: time.Now()}
	}
	l.unclaimedDials[link.ID] = before
	l.timers.AddAfter(timerKey(timerLink, link.ID), unclaimedReadDelay)
}

// checkUnclaimedLink has the connections of a link's source read if the link was dialled and is still
// unclaimed. After unclaimedTimeout it replaces the link.
func (l *leadership) checkUnclaimedLink(id string) {
	link, ok := l.view().Link(id)
	if !ok || link.Status != fsm.LinkConnecting {
		return
	}
	l.mu.Lock()
	dial, known := l.unclaimedDials[id]
	l.mu.Unlock()
	if !known || dial.revision != link.SourceRevision {
		return // The view is ahead of l.unclaimedDials, and startClaimTimers is about to set a new timer.
	}
	waited := time.Since(dial.since)
	if waited >= unclaimedTimeout {
		l.replaceLink(link, "nobody claimed the connection", timerKey(timerLink, id))
		return
	}
	l.onReadTimer(resync.LinkStateUnclear, id)
	l.timers.AddAfter(timerKey(timerLink, id), unclaimedTimeout-waited)
}

// replaceRetryInterval is the time from an attempt to replace a link to the check whether that is still needed.
const replaceRetryInterval = 5 * time.Second

// replaceLink proposes a new link for a pair of groups. The state refuses while no other link can be
// made, as when a group is cut off. No change of a link need signal that this is over, so the timer key
// is set to check again.
func (l *leadership) replaceLink(link *fsm.Link, reason string, key timer) {
	l.timers.AddAfter(key, replaceRetryInterval)
	if !l.view().CanReplace(link) {
		return
	}
	l.Logger.Info("replacing a link", "link", link.ID, "source", link.SourceNode, "destination", link.DestGroup, "reason", reason)
	l.proposeWithRetry(&slimcppb.Command{Payload: &slimcppb.Command_ReplaceLink{ReplaceLink: &slimcppb.ReplaceLink{
		LinkId: link.ID, Revision: link.SourceRevision, Reason: reason,
	}}}, key)
}

// pendingDial records since when one revision of a link has been connecting, by this leader's own
// clock. The state's timestamps may come from the clock of another leader (protocol D6).
type pendingDial struct {
	revision uint64
	since    time.Time
}

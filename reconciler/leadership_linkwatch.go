package reconciler

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

const (
	// unclaimedInterval and unclaimedReplace are how long a dialled link may go
	// without a claim until its source's list is read, and until it is replaced
	// (protocol L2).
	unclaimedInterval = 2 * time.Second
	unclaimedReplace  = 30 * time.Second
)

// logLinks writes one line for each link that has come up, gone down or been removed.
func (l *leadership) logLinks(changes fsm.Changes, view *fsm.View) {
	seen := map[string]bool{} // the first change of a link has its state before all of them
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

// scheduleLinks starts the timers of links that were dialled and are not
// confirmed, and forgets those of the others.
func (l *leadership) scheduleLinks(changes fsm.Changes, view *fsm.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if changes.All {
		before := l.dials
		l.dials = map[string]dial{}
		for link := range view.Links() {
			l.scheduleLink(link, before[link.ID])
		}
		return
	}
	for _, change := range changes.Links {
		before := l.dials[change.LinkID]
		delete(l.dials, change.LinkID)
		if link, ok := view.Link(change.LinkID); ok {
			l.scheduleLink(link, before)
		}
	}
}

// scheduleLink starts a link's timer, or lets it run on if it is the same dial as
// before. l.mu is held.
func (l *leadership) scheduleLink(link *fsm.Link, before dial) {
	if link.Status != fsm.LinkConnecting {
		return
	}
	if before.since.IsZero() || before.revision != link.SourceRevision {
		before = dial{revision: link.SourceRevision, since: time.Now()}
	}
	l.dials[link.ID] = before
	l.timers.AddAfter(timerKey(timerLink, link.ID), unclaimedInterval)
}

// checkLink looks at a link some time after its source acknowledged the dial.
func (l *leadership) checkLink(id string) {
	link, ok := l.view().Link(id)
	if !ok || link.Status != fsm.LinkConnecting {
		return
	}
	l.mu.Lock()
	dial, known := l.dials[id]
	l.mu.Unlock()
	if !known || dial.revision != link.SourceRevision {
		return // the view is newer: its changes are about to be scheduled
	}
	waited := time.Since(dial.since)
	if waited >= unclaimedReplace {
		l.replaceLink(link, "nobody claimed the connection", timerKey(timerLink, id))
		return
	}
	l.readSubject(resync.LinkInDoubt, id)
	l.timers.AddAfter(timerKey(timerLink, id), unclaimedReplace-waited)
}

// replacePause is the wait before it is checked whether a link still has to be replaced.
const replacePause = 5 * time.Second

// replaceLink proposes a new link for a pair. The state refuses while no other link can be made, as
// when a group is cut off. The end of that need not change any link, so the key's timer looks again.
func (l *leadership) replaceLink(link *fsm.Link, reason string, key timer) {
	l.timers.AddAfter(key, replacePause)
	if !l.view().CanReplace(link) {
		return
	}
	l.Logger.Info("replacing a link", "link", link.ID, "source", link.SourceNode, "destination", link.DestGroup, "reason", reason)
	l.proposeWithRetry(&slimcppb.Command{Payload: &slimcppb.Command_ReplaceLink{ReplaceLink: &slimcppb.ReplaceLink{
		LinkId: link.ID, Revision: link.SourceRevision, Reason: reason,
	}}}, key)
}

// dial is how long a link has been connecting in one of its revisions, by this
// leader's own clock. The stamps in the state may be those of another leader,
// whose clock is another one (protocol D6).
type dial struct {
	revision uint64
	since    time.Time
}

package reconciler

import (
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The timers queue wakes for one thing at a time: its keys are a kind and the id
// of a node or a link. A key that waits already only moves forward, never back:
// whoever needs a later time as well looks at the clock when it is woken and
// waits for the rest.
const (
	timerSoon       = "soon"        // read them shortly after a registration
	timerLater      = "later"       // and once more
	timerSilence    = "silence"     // look whether a node still owes an answer
	timerFailures   = "failures"    // try a node's refused routes again
	timerMark       = "mark"        // compare all of a node's routes
	timerDuplicate  = "duplicate"   // read them when the older of two connections has ended
	timerRecent     = "recent"      // read them of a node whose names may be wrong in the state
	timerVerify     = "verify"      // read them of a node whose mirror is assumed
	timerReplay     = "replay"      // look whether a node has announced all its names again
	timerOrphanLink = "orphan link" // find the source of a connection that no link has
	timerDoubts     = "doubts"      // look through the doubted withdrawals of a node
	timerAlive      = "alive"       // ask a node whose endpoint has failed for a sign of life
	timerSource     = "source"      // read the lists of a link's source
	timerLink       = "link"        // look at a link that nobody has claimed
	timerNode       = "node"        // look at a node without a session, or leaving
	timerDrain      = "drain"       // move the next link of a drained node
	timerRelease    = "release"     // review what the nodes of a group have yet to release
	timerRoom       = "room"        // look whether names that were kept out fit now; it has no id
)

// proposeRetryDelay is the wait before what must happen is proposed again.
const proposeRetryDelay = time.Second

func timerKey(kind, id string) string { return kind + "|" + id }

func (l *leadership) tick(key string) {
	kind, id, _ := strings.Cut(key, "|")
	switch kind {
	case timerLink:
		l.checkLink(id)
	case timerNode:
		l.checkNode(id)
	case timerDrain:
		l.checkDrain(id)
	case timerRelease:
		l.releases.review(id)
	case timerRoom:
		for _, nodeID := range l.keptOut.admit(l.view()) {
			l.wantLists(nodeID)
		}
	case timerOrphanLink:
		l.dropOrphanLinks(id)
	case timerSource:
		if link, ok := l.view().Link(id); ok {
			l.listSource(link)
		}
	default:
		if d, ok := l.driver(id); ok {
			l.tickDriver(d, kind, id)
		}
	}
}

func (l *leadership) tickDriver(d *driver, kind, id string) {
	switch kind {
	case timerSoon, timerLater:
		after := soonAfter
		if kind == timerLater {
			after = laterAfter
		}
		if wait := d.lookAgain(after); wait > 0 {
			l.timers.AddAfter(timerKey(kind, id), wait)
			return
		}
		l.links.Add(id)
	case timerDuplicate, timerRecent:
		d.wantLists()
	case timerAlive:
		d.askForSignOfLife()
	case timerVerify:
		d.verify()
		l.links.Add(id)
	case timerReplay:
		d.checkReplay(l.view())
	case timerSilence:
		d.checkSilence()
	case timerFailures:
		d.markFailures()
		l.routes.Add(id)
	case timerDoubts:
		d.settleDoubts()
	case timerMark:
		d.markAll(0) // the state has not changed
		l.routes.Add(id)
	}
}

// proposeWithRetry proposes what nothing else would ask for again: when the log does not
// take it, the timer of the key looks at the matter anew.
func (l *leadership) proposeWithRetry(command *slimcppb.Command, key string) {
	l.outbox.send(outgoing{command: command, done: func(result fsm.Result, err error) {
		if err != nil && result.Err == nil {
			l.Logger.Debug("could not propose yet", "key", key, "error", err)
			l.timers.AddAfter(key, proposeRetryDelay)
		}
	}})
}

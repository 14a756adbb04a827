package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// timer is a key of the timers queue. A key that waits already only moves to an earlier time. Whoever
// also needs a later one checks the clock when it is woken, and waits for the rest.
type timer struct {
	kind timerKind
	id   string
	why  resync.Reason // Only a readTimer has one.
}

type timerKind uint8

// The id of a timer is that of a node, unless its kind says otherwise.
const (
	timerReads      timerKind = iota // It begins the reads that a driver has planned.
	timerOtherReads                  // It reads another node's lists: see readTimer.
	timerSilence                     // It checks whether the node still owes an answer.
	timerFailures                    // It tries the node's refused routes again.
	timerMark                        // It compares all of the node's routes.
	timerConfirm                     // It proposes a confirmation that has waited.
	timerLinger                      // It checks the routes of withdrawn names that the node still has.
	timerUnproven                    // It checks whether a deleted route that the node may have kept would do harm.
	timerDoubts                      // It checks the node's unconfirmed withdrawals.
	timerNode                        // It checks a node that has no session, or is leaving.
	timerDrain                       // It moves the next link of a drained node.
	timerAside                       // It checks a node that has stepped aside.
	timerLink                        // It checks a link that nobody has claimed, by the link's id.
	timerRelease                     // It reviews what the nodes of a group have yet to release, by the group.
	timerRoom                        // It checks whether names that were kept out fit now, and has no id.
)

// proposeRetryDelay is the wait before what must happen is proposed again.
const proposeRetryDelay = time.Second

func timerKey(kind timerKind, id string) timer { return timer{kind: kind, id: id} }

func (l *leadership) tick(t timer) {
	switch t.kind {
	case timerLink:
		l.checkLink(t.id)
	case timerNode:
		l.liveness.Check(t.id)
	case timerDrain:
		l.checkDrain(t.id)
	case timerAside:
		l.hubs.Check(t.id)
	case timerRelease:
		l.releases.Review(t.id)
	case timerRoom:
		for _, nodeID := range l.keptOut.admit(l.view()) {
			l.read(nodeID, resync.RoomForNames)
		}
	case timerOtherReads:
		l.readSubject(t.why, t.id)
	default:
		if d, ok := l.driver(t.id); ok {
			l.tickDriver(d, t.kind)
		}
	}
}

func (l *leadership) tickDriver(d *driver, kind timerKind) {
	switch kind {
	case timerReads:
		d.lists.readWhatIsDue()
	case timerSilence:
		d.checkSilence()
	case timerFailures:
		d.routes.markFailures()
		l.routes.Add(d.id)
	case timerConfirm:
		d.routes.confirmNow()
	case timerLinger:
		d.routes.reviewLingering()
	case timerUnproven:
		d.routes.onUnprovenTimer()
	case timerDoubts:
		d.lists.settleDoubts()
	case timerMark:
		d.markAll(0) // The state has not changed.
		l.routes.Add(d.id)
	}
}

// proposeWithRetry proposes what nothing else would ask for again: when the log does not
// take it, the timer of the key looks at the matter anew.
func (l *leadership) proposeWithRetry(command *slimcppb.Command, key timer) {
	l.outbox.send(outgoing{command: command, done: func(result fsm.Result, err error) {
		if err != nil && result.Err == nil {
			l.Logger.Debug("could not propose yet", "about", key.id, "error", err)
			l.timers.AddAfter(key, proposeRetryDelay)
		}
	}})
}

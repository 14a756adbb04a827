package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// markAway ends the time in which the instances of an absent node count as the nearest (protocol
// N11). The node may be dead or only cut off, so it keeps its names and its links.
func (l *leadership) markAway(node *fsm.Node, absence absence) {
	view := l.view()
	if view.ActiveSchema() < fsm.WitnessSchema || node.LastSession.Away {
		return
	}
	key := timerKey(timerNode, node.ID)
	l.mu.Lock()
	due := l.dueAt(absence, milliseconds(view.Fleet().GetGraces().GetDepartureMs()))
	l.mu.Unlock()
	if wait := time.Until(due); wait > 0 {
		l.timers.AddAfter(key, wait)
		return
	}
	away := &slimcppb.MarkAway{NodeId: node.ID, LastSession: node.LastSession.Name.Proto()}
	l.proposeWithRetry(&slimcppb.Command{Schema: fsm.WitnessSchema, Payload: &slimcppb.Command_MarkAway{MarkAway: away}}, key)
}

package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// leavingTimeout bounds how long the streams of a leaving node may take to
// end (protocol D5).
const leavingTimeout = 5 * time.Second

const (
	// The nodes of a lost replica do not depart while others of them have registered within
	// returnGap, for returnLimit at most (protocol D3). Thousands need longer than any grace.
	returnGap   = 3 * time.Second
	returnLimit = 30 * time.Second
)

// scheduleNode starts the timer of a node that lost its session, is leaving or is drained.
func (l *leadership) scheduleNode(node *fsm.Node, inherited bool) {
	if node.Drained() {
		l.timers.Add(timerKey(timerDrain, node.ID))
	}
	leaving := node.State == fsm.NodeLeaving
	if !leaving && (node.Connected() || node.State != fsm.NodePresent) {
		l.forgetAbsence(node.ID)
		return
	}
	if leaving {
		for _, session := range node.Sessions {
			l.Nodes.End(l.term, session.Name, true, func(error) {})
		}
	}
	l.mu.Lock()
	if known, ok := l.absences[node.ID]; !ok || known.session != node.LastSession.Name || known.leaving != leaving {
		l.absences[node.ID] = absence{
			session: node.LastSession.Name, leaving: leaving, inherited: inherited, since: time.Now(),
			replicaLost: !leaving && (node.Held() || node.LastSession.Reason != slimcppb.LossReason_LOSS_REASON_ENDED),
			lastDriver:  l.cutOff[node.LastSession.Name],
		}
	}
	l.mu.Unlock()
	l.timers.Add(timerKey(timerNode, node.ID))
}

func (l *leadership) forgetAbsence(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.absences, id)
}

// scheduleAbsent looks again at a group's absent nodes: one of theirs that just
// connected may be able to take their links over.
func (l *leadership) scheduleAbsent(group string, view *fsm.View) {
	if record, ok := view.Group(group); !ok || record.Present == record.Connected {
		return
	}
	for id := range view.Members(group) {
		if node, ok := view.Node(id); ok && !node.Connected() && node.State == fsm.NodePresent {
			l.timers.Add(timerKey(timerNode, id))
		}
	}
}

// holdDepartures: a replica was reached, whose nodes may be about to come back. For
// a while nobody departs, then every timer runs in full (protocol D3).
func (l *leadership) holdDepartures() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heldUntil = time.Now().Add(l.DepartureHold)
}

// dueAt is when an absence has lasted for its grace.
func (l *leadership) dueAt(absence absence, grace time.Duration) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	since := absence.since
	if since.Before(l.heldUntil) && !absence.leaving {
		since = l.heldUntil
	}
	if returned, ok := l.returned[absence.session.ReplicaID]; ok && absence.replicaLost {
		grace = max(grace, min(returned.Sub(since)+returnGap, returnLimit))
	}
	return since.Add(grace)
}

// isDue reports whether a time has come. If not, it has the node looked at then.
func (l *leadership) isDue(nodeID string, due time.Time) bool {
	wait := time.Until(due)
	if wait > 0 {
		l.timers.AddAfter(timerKey(timerNode, nodeID), wait)
	}
	return wait <= 0
}

func milliseconds(count uint64) time.Duration { return time.Duration(count) * time.Millisecond }

// checkNode departs a node that did not come back in time, or removes one that
// has left.
func (l *leadership) checkNode(id string) {
	node, ok := l.view().Node(id)
	leaving := ok && node.State == fsm.NodeLeaving
	absent := ok && node.State == fsm.NodePresent && !node.Connected()
	l.mu.Lock()
	absence, known := l.absences[id]
	if !leaving && !absent {
		delete(l.absences, id)
	}
	l.mu.Unlock()
	if !known || !leaving && !absent {
		return
	}
	grace, moves := l.fateOf(node, absence)
	switch due := l.isDue(id, l.dueAt(absence, grace)); {
	case due && absent:
		l.Logger.Info("node departs", "node", id, "session", node.LastSession.Name, "reason", node.LastSession.Reason)
		depart := &slimcppb.DepartNode{NodeId: id, LastSession: node.LastSession.Name.Proto()}
		l.proposeWithRetry(&slimcppb.Command{Payload: &slimcppb.Command_DepartNode{DepartNode: depart}}, timerKey(timerNode, id))
	case due:
		l.proposeWithRetry(&slimcppb.Command{Payload: &slimcppb.Command_NodeLeft{NodeLeft: &slimcppb.NodeLeft{NodeId: id}}}, timerKey(timerNode, id))
	case absent:
		l.avoidAbsent(node, absence)
		l.markAway(node, absence)
		l.moveFromAbsent(node, absence, moves)
	}
}

// absence is the time that a node has been without a session, by this leader's
// own clock. It ends with the session that comes next.
type absence struct {
	session fsm.SessionName // the last one
	leaving bool
	// replicaLost: the session ended with its replica or was held, so its end says nothing about the node.
	replicaLost bool
	// inherited: the leadership found the node so, and did not see its session end.
	inherited bool
	since     time.Time
	hearing   hearing
	// outlived: a link of a held node still stood some seconds after its stream had ended.
	outlived bool
	// confirmed is nil until a sibling could take the links of a held node.
	confirmed confirmedRoutes
	// lastDriver knows those routes until then. Most nodes return before anybody needs a copy.
	lastDriver *driver
}

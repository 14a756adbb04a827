package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The links of a drained node move one at a time (protocol D7). A move is a replaced link like any
// other, so its names are released as C16 says. All progress is in the state, and a new leader
// goes on from there.

const (
	// drainPause is the wait before a move is looked at again. The feed does not tell of confirmations.
	drainPause = 50 * time.Millisecond
	// drainedPause is the wait before a link that has to stay is looked at again.
	drainedPause = time.Second
	// closeLimit bounds how long a moved link waits for the end of the connection that it replaces.
	closeLimit = 5 * time.Second
	// closePause is the wait before it is looked again whether a connection has ended, or may end.
	closePause = 10 * time.Millisecond
	// moveLimit bounds how long the next move waits for the routes over a moved link that stands.
	moveLimit = 30 * time.Second
)

// drainWait is since when a drain has waited for a moved link that stands.
type drainWait struct {
	linkID string
	since  time.Time
}

// followDrains has the drained nodes checked that have changed.
func (l *leadership) followDrains(changes fsm.Changes, view *fsm.View) {
	check := func(node *fsm.Node, known bool) {
		if known && node.Drained() {
			l.timers.Add(timerKey(timerDrain, node.ID))
		}
	}
	for _, id := range changes.Nodes {
		check(view.Node(id))
	}
	if changes.All {
		for node := range view.Nodes() {
			check(node, true)
		}
	}
}

// awaitsMove reports whether the next link of a drained node has to wait for the last one. A link
// that cannot be made holds the drain up until every way has failed (protocol C11), since the next
// link would probably fail too.
func (l *leadership) awaitsMove(view *fsm.View, node *fsm.Node) bool {
	link, moving := view.Moving(node)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !moving || link.Status != fsm.LinkApplied {
		delete(l.drains, node.ID)
		return moving
	}
	if l.drains[node.ID].linkID != link.ID {
		l.drains[node.ID] = drainWait{linkID: link.ID, since: time.Now()}
	}
	return time.Since(l.drains[node.ID].since) < moveLimit
}

// checkDrain moves the next link of a drained node, once the last one carries its names again. It
// keeps looking for as long as the node is connected: a failover may bring a link back.
func (l *leadership) checkDrain(id string) {
	view, key := l.view(), timerKey(timerDrain, id)
	node, ok := view.Node(id)
	if !ok || !node.Drained() || !node.Connected() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.drains, id)
		return
	}
	if l.awaitsMove(view, node) {
		l.timers.AddAfter(key, drainPause)
		return
	}
	for _, link := range view.GatewayLinks(node) {
		if view.Obstacle(link, node) == fsm.NoObstacle {
			l.moveLink(link, id)
			return
		}
	}
	l.timers.AddAfter(key, drainedPause)
}

// moveLink proposes a move. Until the leadership's view has it, each look picks the same link at
// the same revision, so a repeated proposal moves nothing more.
func (l *leadership) moveLink(link *fsm.Link, nodeID string) {
	move := &slimcppb.MoveLink{NodeId: nodeID, LinkId: link.ID, Revision: link.SourceRevision}
	command := &slimcppb.Command{Schema: fsm.FlowSchema, Payload: &slimcppb.Command_MoveLink{MoveLink: move}}
	l.outbox.send(outgoing{command: command, done: func(result fsm.Result, err error) {
		pause := drainPause
		if err != nil && result.Err == nil {
			pause = proposeRetryDelay
		}
		l.timers.AddAfter(timerKey(timerDrain, nodeID), pause)
	}})
}

// closeWait returns the time until the next look, if a moved link is not to be dialled yet because
// another node still holds the connection that it replaces. The driver's own goes in the command that dials.
func (d *linkDriver) closeWait(view *fsm.View, link *fsm.Link) time.Duration {
	former, closing := view.Closing(link)
	if !closing || former.SourceNode == d.id || d.l.lastClosed.Load() == former.ID {
		return 0
	}
	return min(time.Until(d.linkStates.Of(link.ID).Moved.Start().Add(closeLimit)), closePause)
}

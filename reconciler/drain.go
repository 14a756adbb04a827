package reconciler

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The links of a drained node move one at a time (protocol D7). A move is a replaced link like any
// other, so its routes are handed over as C16 says. All progress is in the state, and a new leader
// goes on from there.

const (
	// drainPause is the wait before a move is looked at again. The feed does not tell of confirmations.
	drainPause = 50 * time.Millisecond
	// drainedPause is the wait before a link that has to stay is looked at again.
	drainedPause = time.Second
	// closeLimit bounds how long a moved link waits for the end of the connection that it replaces.
	closeLimit = 5 * time.Second
)

// checkDrain moves the next link of a drained node, once the last one carries its names again. It
// keeps looking for as long as the node is connected: a failover may bring a link back.
func (l *leadership) checkDrain(id string) {
	view, key := l.view(), timerKey(timerDrain, id)
	node, ok := view.Node(id)
	if !ok || !node.Drained() || !node.Connected() {
		return
	}
	if _, moving := view.Moving(node); moving {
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

// awaitsClose reports whether a moved link is not to be dialled yet, because another node still
// holds the connection that it replaces. The driver's own goes in the command that dials.
func (d *driver) awaitsClose(view *fsm.View, link *fsm.Link) bool {
	former, closing := view.Closing(link)
	if !closing || former.SourceNode == d.id || d.l.lastClosed.Load() == former.ID {
		return false
	}
	if _, waiting := d.retries[link.ID]; !waiting {
		d.retries[link.ID] = retry{due: time.Now().Add(closeLimit)}
	}
	if time.Now().After(d.retries[link.ID].due) {
		return false
	}
	d.l.links.AddAfter(d.id, recallPause)
	return true
}

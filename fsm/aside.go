package fsm

import (
	"fmt"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A hub steps aside before it stops, and is set aside when it has lost power (protocol B2 to B4). The
// mark is apart from an operator's drain: a hub that returns undoes no drain, and the services that
// are lost with it are still reported.
//
//	none ── StepAside ──▶ Stopping ────┐ a new process, or the leader
//	none ── the leader ─▶ Unreachable ─┴─▶ Returning ── the leader ─▶ none

// The states of a node that has stepped aside. A node with a higher one is less fit to pass messages on.
const (
	Returning   = slimcppb.AsideState_ASIDE_STATE_RETURNING
	Stopping    = slimcppb.AsideState_ASIDE_STATE_STOPPING
	Unreachable = slimcppb.AsideState_ASIDE_STATE_UNREACHABLE
)

// Aside is the mark of a node that has stepped aside.
type Aside struct {
	State slimcppb.AsideState
	// Index is the one at which the node came into that state.
	Index uint64
	// HeldUntil is zero unless the node has failed again and again (protocol B5). An unreachable node keeps it for
	// its return, which another leader may see.
	HeldUntil time.Time
}

func (t *tables) holdsDown() bool { return t.meta.ActiveSchema >= HoldDownSchema }

// IsHeldDown reports whether the node stays aside although it may be well.
func (n *Node) IsHeldDown() bool { return n.Aside.State == Returning && !n.Aside.HeldUntil.IsZero() }

// LastStarted returns the node of a group that has started last. At a hub of one pod it has the mark that counts,
// since the records of earlier pods keep marks that have ended since.
func (t *tables) LastStarted(group string) (last *Node, found bool) {
	for id := range t.Members(group) {
		if node, _ := t.Node(id); last == nil || node.StartedAt.After(last.StartedAt) {
			last = node
		}
	}
	return last, last != nil
}

// runningHold returns the end of a hold that a new mark takes over, or zero if that is past.
func (a *applier) runningHold(until time.Time) time.Time {
	if a.meta.ActiveSchema < lastingHoldSchema || !until.After(a.now()) {
		return time.Time{}
	}
	return until
}

// IsAside reports whether the node has stepped aside, and has yet to step back.
func (n *Node) IsAside() bool { return n.Aside != Aside{} }

// GoesDown reports whether the node is stopping or cannot be reached.
func (n *Node) GoesDown() bool { return n.Aside.State >= Stopping }

func (a *applier) stepAside(command *slimcppb.StepAside) Result {
	node, ok := a.SessionNode(sessionNameFromProto(command.GetSession()))
	if !ok {
		return Result{Err: ErrUnknownSession}
	}
	if _, err := a.commandSession(node.ID, command.GetSession()); err != nil {
		return Result{Err: err}
	}
	a.changeAside(node, Stopping, time.Time{}) // A new index also renews an earlier mark.
	return Result{NodeID: node.ID}
}

// setAside also takes a node whose session has ended, since that of a hub without power ends at any time.
func (a *applier) setAside(command *slimcppb.SetAside) Result {
	node, ok := a.Node(command.GetNodeId())
	if !ok {
		return Result{Err: ErrUnknownNode}
	}
	latest := node.LastSession.Name
	if session, ok := node.CommandSession(); ok {
		latest = session.Name
	}
	switch state := command.GetState(); {
	case state < 0 || state > Unreachable:
		return Result{Err: fmt.Errorf("%w: there is no state %d of a node that has stepped aside", ErrInvalid, state)}
	case latest != sessionNameFromProto(command.GetSession()), node.Aside.Index != command.GetReplaces():
		return Result{Err: ErrStale}
	}
	a.changeAside(node, command.GetState(), a.holdAfter(command, node))
	return Result{NodeID: node.ID}
}

// holdAfter returns the end of a node's hold after a leader's command, which may lengthen it but not shorten it.
func (a *applier) holdAfter(command *slimcppb.SetAside, node *Node) time.Time {
	state, hold := command.GetState(), time.Duration(command.GetHoldMs())*time.Millisecond
	if state != Returning && state != Unreachable {
		return time.Time{}
	}
	running := a.runningHold(node.Aside.HeldUntil)
	if until := a.now().Add(hold); state == Returning && hold > 0 && a.holdsDown() && until.After(running) {
		return until
	}
	return running
}

func (a *applier) changeAside(old *Node, state slimcppb.AsideState, heldUntil time.Time) {
	node := *old
	if node.Aside = (Aside{}); state != 0 {
		node.Aside = Aside{State: state, Index: a.index(), HeldUntil: heldUntil}
	}
	a.setNode(&node)
	a.nodeChanged(node.ID)
}

// asideAfter returns the mark of a node that has a new session. If only its sidecar has moved to another
// replica, the node is still about to stop. Otherwise it has returned, whatever its sidecar's version is.
// So has a node whose end the state has seen, although its sidecar may have moved since the restart.
func (a *applier) asideAfter(session Session, old *Node) Aside {
	if !old.GoesDown() || old.HasSidecar() && (session.Continued || session.Resumed) {
		return old.Aside
	}
	return Aside{State: Returning, Index: a.index(), HeldUntil: a.runningHold(old.Aside.HeldUntil)}
}

// asideOfNewcomer has the successor of a hub's only pod return in its place. Without a mark it would draw the
// routes back before it has any link.
func (a *applier) asideOfNewcomer(group string) Aside {
	record, known := a.Group(group)
	isEmpty := !known || record.Present == 0 // Any predecessor has departed.
	if !a.holdsDown() || !isEmpty && !a.Bypassed(group) {
		return Aside{}
	}
	var heldUntil time.Time
	if predecessor, ok := a.LastStarted(group); ok {
		heldUntil = a.runningHold(predecessor.Aside.HeldUntil)
	}
	if a.goesDown(group) || isEmpty && a.AnyMember(group, (*Node).GoesDown) || !heldUntil.IsZero() {
		return Aside{State: Returning, Index: a.index(), HeldUntil: heldUntil}
	}
	return Aside{}
}

func (j *judge) judgeMarks(node *Node) {
	j.since(HoldDownSchema, node.IsHeldDown() || !node.StartedAt.IsZero(), "node %q is held down, or has the time of its start", node.ID)
	keepsHold := !node.Aside.HeldUntil.IsZero() && node.Aside.State != Returning
	j.since(lastingHoldSchema, keepsHold, "node %q keeps a hold for its return", node.ID)
	if keepsHold && node.Aside.State != Unreachable {
		j.say("node %q is held down, and is not returning", node.ID)
	}
	j.since(BypassSchema, node.DrainedIndex > 0 || node.IsAside(), "node %q has the index of a drain, or has stepped aside", node.ID)
	j.index(node.DrainedIndex, "the drain of node %q", node.ID)
	j.index(node.Aside.Index, "the step aside of node %q", node.ID)
	if node.DrainedIndex > 0 && !node.Drained() {
		j.say("node %q has the index of a drain, and is not drained", node.ID)
	}
	if node.IsAside() && (node.Aside.State < Returning || node.Aside.State > Unreachable) {
		j.say("node %q has stepped aside into state %d, which there is not", node.ID, node.Aside.State)
	}
}

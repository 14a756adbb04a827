package fsm

import (
	"fmt"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A hub steps aside before it stops, and is set aside when it has lost power (protocol B2 to B4). This
// aside state is stored apart from an operator's drain. So a hub that returns stays drained if it was,
// and services that are lost with a hub that is only aside are still reported.
//
//	none ── StepAside ──▶ Stopping ────┐ a new process, or the leader
//	none ── the leader ─▶ Unreachable ─┴─▶ Returning ── the leader ─▶ none

// The aside states of a node. The higher the value, the less suitable the node is for relaying messages.
const (
	Returning   = slimcppb.AsideState_ASIDE_STATE_RETURNING
	Stopping    = slimcppb.AsideState_ASIDE_STATE_STOPPING
	Unreachable = slimcppb.AsideState_ASIDE_STATE_UNREACHABLE
)

// Aside is the state of a node that has stepped aside, so that paths avoid it. It is zero for any other node.
type Aside struct {
	State slimcppb.AsideState
	// Index is the log index at which the node entered State.
	Index uint64
	// HeldUntil is when the node's hold-down ends. It is zero unless the node has failed repeatedly
	// (protocol B5). It stays set while the node is unreachable, since another replica may be the
	// leader when the node returns.
	HeldUntil time.Time
}

func (t *tables) hasHoldDownSchema() bool { return t.meta.ActiveSchema >= holdDownSchema }

// IsHeldDown reports whether the node stays aside after repeated failures, even if it is healthy.
func (n *Node) IsHeldDown() bool { return n.Aside.State == Returning && !n.Aside.HeldUntil.IsZero() }

// LastStarted returns the most recently started node of a group. At a hub that runs as one pod, each
// new pod is a new node. Only the newest node's aside state is then current; earlier pods keep outdated
// states.
func (t *tables) LastStarted(group string) (last *Node, found bool) {
	for id := range t.Members(group) {
		if node, _ := t.Node(id); last == nil || node.StartedAt.After(last.StartedAt) {
			last = node
		}
	}
	return last, last != nil
}

// inheritedHoldDownEnd returns the end of the hold-down that a node's next aside state inherits. That
// is until, or zero if that time has passed or the schema is too old.
func (a *applier) inheritedHoldDownEnd(until time.Time) time.Time {
	if a.meta.ActiveSchema < lastingHoldDownSchema || !until.After(a.now()) {
		return time.Time{}
	}
	return until
}

// IsAside reports whether the node has stepped aside and has not stepped back yet.
func (n *Node) IsAside() bool { return n.Aside != Aside{} }

// GoesDown reports whether the node is stopping or cannot be reached.
func (n *Node) GoesDown() bool { return n.Aside.State >= Stopping }

func (a *applier) stepAside(command *slimcppb.StepAside) Result {
	node, ok := a.SessionNode(sessionNameFromProto(command.GetSession()))
	if !ok {
		return Result{Err: ErrUnknownSession}
	}
	if _, err := a.nodeOfCommandSession(node.ID, command.GetSession()); err != nil {
		return Result{Err: err}
	}
	a.setAsideState(node, Stopping, time.Time{}) // For a node that is already stopping, this renews the step aside with a new log index.
	return Result{NodeID: node.ID}
}

// setAside applies the leader's command to set or clear a node's aside state. It also accepts a node
// whose session has ended, since the session of a hub that has lost power can end at any time.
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
	a.setAsideState(node, command.GetState(), a.holdDownEndAfter(command, node))
	return Result{NodeID: node.ID}
}

// holdDownEndAfter returns when a node's hold-down ends after a SetAside. The command can extend a
// hold-down but not shorten it.
func (a *applier) holdDownEndAfter(command *slimcppb.SetAside, node *Node) time.Time {
	state, hold := command.GetState(), time.Duration(command.GetHoldMs())*time.Millisecond
	if state != Returning && state != Unreachable {
		return time.Time{}
	}
	running := a.inheritedHoldDownEnd(node.Aside.HeldUntil)
	if until := a.now().Add(hold); state == Returning && hold > 0 && a.hasHoldDownSchema() && until.After(running) {
		return until
	}
	return running
}

func (a *applier) setAsideState(old *Node, state slimcppb.AsideState, heldUntil time.Time) {
	node := *old
	if node.Aside = (Aside{}); state != 0 {
		node.Aside = Aside{State: state, Index: a.index(), HeldUntil: heldUntil}
	}
	a.setNode(&node)
	a.addNodeToFeed(node.ID)
}

// asideAfterRegistration returns the aside state of a known node that has a new session. A stopping or
// unreachable node keeps its state if its sidecar has only moved to another replica. Otherwise the node
// counts as restarted and is returning, whatever the version of its sidecar. It is also returning if
// its end has been reported, even if its sidecar has moved since the restart.
func (a *applier) asideAfterRegistration(session Session, old *Node) Aside {
	if !old.GoesDown() || old.HasSidecar() && (session.Continued || session.Resumed) {
		return old.Aside
	}
	return Aside{State: Returning, Index: a.index(), HeldUntil: a.inheritedHoldDownEnd(old.Aside.HeldUntil)}
}

// asideOfNewNode returns the aside state of a node that registers for the first time. A pod that
// replaces a hub's only pod starts as returning. Otherwise paths would lead through it before it has
// any link.
func (a *applier) asideOfNewNode(group string) Aside {
	record, known := a.Group(group)
	isEmpty := !known || record.Present == 0 // any earlier node of the group has departed
	if !a.hasHoldDownSchema() || !isEmpty && !a.Bypassed(group) {
		return Aside{}
	}
	var heldUntil time.Time
	if predecessor, ok := a.LastStarted(group); ok {
		heldUntil = a.inheritedHoldDownEnd(predecessor.Aside.HeldUntil)
	}
	if a.groupStoppingOrUnreachable(group) || isEmpty && a.AnyMember(group, (*Node).GoesDown) || !heldUntil.IsZero() {
		return Aside{State: Returning, Index: a.index(), HeldUntil: heldUntil}
	}
	return Aside{}
}

func (v *validator) validateAsideAndDrain(node *Node) {
	keepsHold := !node.Aside.HeldUntil.IsZero() && node.Aside.State != Returning
	if keepsHold && node.Aside.State != Unreachable {
		v.addProblem("node %q is held down, and is not returning", node.ID)
	}
	v.checkIndex(node.DrainedIndex, "the drain of node %q", node.ID)
	v.checkIndex(node.Aside.Index, "the step aside of node %q", node.ID)
	if node.DrainedIndex > 0 && !node.Drained() {
		v.addProblem("node %q has the index of a drain, and is not drained", node.ID)
	}
	if node.IsAside() && (node.Aside.State < Returning || node.Aside.State > Unreachable) {
		v.addProblem("node %q has stepped aside into state %d, which there is not", node.ID, node.Aside.State)
	}
}

package release

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
)

// DuplicateWait is the time between two checks whether the older of two connections has ended.
const DuplicateWait = time.Second

// Wait is why a route waits, and for how long at most. One without a positive time is none.
type Wait struct {
	fsm.RouteWait
	Left time.Duration
}

func waitFor(reason slimcppb.WaitReason, linkID string, left time.Duration) Wait {
	return Wait{fsm.RouteWait{Reason: reason, LinkID: linkID}, left}
}

// OrLonger returns the longer of two waits.
func (w Wait) OrLonger(other Wait) Wait {
	if other.Left > w.Left {
		return other
	}
	return w
}

// Waits says how long the routes of one node wait, by one view. It is valid until the node answers again.
type Waits struct {
	node       Node
	view       *fsm.View
	forwarding fsm.ForwardingLinks
	plan       Plan
	turns      Turns
	// oldLinks are the ids of the links over which the node may still offer names to its siblings.
	oldLinks []string
	// connections has the waits that hold for all routes over a link, by its id. It is nil for most nodes.
	connections map[string]Wait
	// moves remembers the turns, since finding one costs a path. It is nil unless turns are being taken.
	moves map[move]time.Duration
	// handover is the same for all names. It is nil until one has needed it.
	handover *Wait
}

type move struct {
	class fsm.Class
	sets  bool
}

// Waits combines what is known of the node with the plan of its group and the turns of the fleet.
func (n Node) Waits(view *fsm.View, forwarding fsm.ForwardingLinks, plan Plan, turns Turns) Waits {
	w := Waits{node: n, view: view, forwarding: forwarding, plan: plan, turns: turns}
	for id, state := range n.Links {
		if (state.Ended != nil || state.RefusedDeletion) && n.hasSiblings(view) {
			w.oldLinks = append(w.oldLinks, id)
		}
	}
	if turns.Planned {
		w.moves = map[move]time.Duration{}
	}
	w.addConnections()
	return w
}

// ToSet returns the longest wait before the node may route an announced name over a link.
func (w *Waits) ToSet(linkID string, name desired.Name) Wait {
	turn := waitFor(slimcppb.WaitReason_WAIT_REASON_TURN, "", w.turns.ofChannel(name.Record))
	return w.connections[linkID].OrLonger(w.ForRelease(name)).OrLonger(turn)
}

// ToMove returns the wait before the node may change the way of a name whose old way still works.
// If the node sets no new route itself, a sibling does.
func (w *Waits) ToMove(name desired.Name, sets bool) Wait {
	turn := w.forTurn(name, sets)
	if sets || turn.Left > 0 {
		return turn
	}
	if w.handover == nil {
		w.handover = new(w.node.handover(w.view, w.turns))
	}
	return *w.handover
}

func (w *Waits) forTurn(name desired.Name, sets bool) Wait {
	if !w.turns.Planned {
		return Wait{}
	}
	key := move{w.view.ClassOf(name.Record), sets}
	left, known := w.moves[key]
	if !known {
		left = w.turns.ofMove(w.view, w.node.Group, key.class, sets)
		w.moves[key] = left
	}
	return waitFor(slimcppb.WaitReason_WAIT_REASON_TURN, "", left)
}

// Recalled reports whether the node has to give a name up until a sibling's old connection has ended.
func (w *Waits) Recalled(name desired.Name) bool { return w.plan.recalled(w.node.ID, name) }

// ForRelease returns how long at most a name waits until the node and its siblings have released it.
func (w *Waits) ForRelease(name desired.Name) Wait {
	return w.plan.waitOf(w.node.ID, name.Key).OrLonger(w.forOwnRoute(name))
}

// forOwnRoute returns how long at most a name waits because the node still has an old route of it.
// A node offers a name to its siblings under the id of its first route, and withdraws it under
// that of its last. With two routes at once, the siblings would keep theirs for good (E15).
func (w *Waits) forOwnRoute(name desired.Name) (longest Wait) {
	add := func(reason slimcppb.WaitReason, linkID string, since time.Time, atLeast time.Duration) {
		if node, ok := w.view.Node(w.node.ID); ok {
			left := time.Until(since.Add(max(limitIn(w.view, node, KeepaliveLimit), atLeast)))
			longest = longest.OrLonger(Wait{fsm.RouteWait{Reason: reason, NodeID: node.ID, LinkID: linkID}, left})
		}
	}
	for _, id := range w.oldLinks {
		state := w.node.Links.Of(id)
		if state.Ended.Has(name.Key) {
			add(slimcppb.WaitReason_WAIT_REASON_REPORT, id, state.Ended.Since, w.node.reportTime(w.view, state.Ended))
		}
		link, ok := w.node.Mirror.Link(id)
		stuck := ok && state.RefusedDeletion && link.Routes[name.Key].Undeletable
		if stuck && w.node.mustRelease(w.view, w.forwarding, id, name) {
			add(slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, id, state.Stuck.Start(), 0)
		}
	}
	return longest
}

// addConnections makes the routes over a link wait if the node has said that it has no such connection
// (protocol C10), or lists two (protocol C12).
func (w *Waits) addConnections() {
	add := func(reason slimcppb.WaitReason, linkID string, left time.Duration) {
		if w.connections == nil {
			w.connections = map[string]Wait{}
		}
		w.connections[linkID] = waitFor(reason, linkID, left)
	}
	for id, state := range w.node.Links {
		if backoff := &state.RouteBackoff; !backoff.Until.IsZero() && backoff.Dialled == linkstate.DialledBy(w.view, id) {
			add(slimcppb.WaitReason_WAIT_REASON_NO_CONNECTION, id, time.Until(backoff.Until))
		}
	}
	for id, link := range w.node.Mirror.Links() {
		if link.Duplicate {
			add(slimcppb.WaitReason_WAIT_REASON_TWO_CONNECTIONS, id, DuplicateWait)
		}
	}
}

package release

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
)

// DuplicateWait is the time between two checks whether a node still lists an old and a new connection
// of the same link.
const DuplicateWait = time.Second

// Wait is why a route is delayed, and for how long at most. If Left is not positive, there is no delay.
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

// Waits computes how long the routes of one node are delayed, in one view. It is valid until the node
// answers again.
type Waits struct {
	node       Node
	view       *fsm.View
	forwarding fsm.ForwardingLinks
	plan       Plan
	stagger    Stagger
	// linksWithOldRoutes are the ids of the links with a lost or undeletable route, because of which
	// siblings may still send that name's messages to the node.
	linksWithOldRoutes []string
	// linkWaits has the waits that apply to all routes over a link, by link id. It is nil for most nodes.
	linkWaits map[string]Wait
	// moveDelays caches the results of Stagger.moveDelay, since each has to compute a path. It is nil
	// unless groups are moving their routes one after the other.
	moveDelays map[moveKey]time.Duration
	// cachedHandoverWait caches the wait for the other gateway, which is the same for all names. It is nil until
	// a name has needed it.
	cachedHandoverWait *Wait
}

type moveKey struct {
	class        fsm.Class
	setsNewRoute bool
}

// Waits returns the calculator of the node's route delays, for one view, its group's Plan, and the time
// since paths last changed.
func (n Node) Waits(view *fsm.View, forwarding fsm.ForwardingLinks, plan Plan, stagger Stagger) Waits {
	w := Waits{node: n, view: view, forwarding: forwarding, plan: plan, stagger: stagger}
	for id, state := range n.LinkStates {
		if (state.UnreportedLoss != nil || state.RefusedRouteDeletion) && n.hasSiblings(view) {
			w.linksWithOldRoutes = append(w.linksWithOldRoutes, id)
		}
	}
	if stagger.Active {
		w.moveDelays = map[moveKey]time.Duration{}
	}
	w.addLinkWaits()
	return w
}

// BeforeSetting returns the longest wait before the node may route an announced name over a link.
func (w *Waits) BeforeSetting(linkID string, name desired.Name) Wait {
	delay := waitFor(slimcppb.WaitReason_WAIT_REASON_TURN, "", w.stagger.channelDelay(name.Record))
	return w.linkWaits[linkID].OrLonger(w.ForOldRoutes(name)).OrLonger(delay)
}

// BeforeMoving returns the wait before the node may move a name whose old route still works. sets is false if
// the node sets no new route itself, because a sibling does.
func (w *Waits) BeforeMoving(name desired.Name, sets bool) Wait {
	delay := w.staggerWait(name, sets)
	if sets || delay.Left > 0 {
		return delay
	}
	if w.cachedHandoverWait == nil {
		w.cachedHandoverWait = new(w.node.handoverWait(w.view, w.stagger))
	}
	return *w.cachedHandoverWait
}

func (w *Waits) staggerWait(name desired.Name, sets bool) Wait {
	if !w.stagger.Active {
		return Wait{}
	}
	key := moveKey{w.view.ClassOf(name.Record), sets}
	left, known := w.moveDelays[key]
	if !known {
		left = w.stagger.moveDelay(w.view, w.node.Group, key.class, sets)
		w.moveDelays[key] = left
	}
	return waitFor(slimcppb.WaitReason_WAIT_REASON_TURN, "", left)
}

// MustGiveUpName reports whether the node has to give a name up until a sibling's old connection has ended.
func (w *Waits) MustGiveUpName(name desired.Name) bool { return w.plan.mustGiveUpName(w.node.ID, name) }

// ForOldRoutes returns how long at most a new route of a name waits until the node and its siblings
// have lost their old routes of it.
func (w *Waits) ForOldRoutes(name desired.Name) Wait {
	return w.plan.waitForSiblings(w.node.ID, name.Key).OrLonger(w.forOwnOldRoute(name))
}

// forOwnOldRoute returns how long at most a name waits because the node still has an old route of it. A
// node advertises a name to its siblings under the subscription id of its first route, and withdraws it
// under the id of its last. If it had two routes at once, these ids would differ, and the siblings
// would keep their routes to it for good (E15).
func (w *Waits) forOwnOldRoute(name desired.Name) (longest Wait) {
	add := func(reason slimcppb.WaitReason, linkID string, since time.Time, atLeast time.Duration) {
		if node, ok := w.view.Node(w.node.ID); ok {
			left := time.Until(since.Add(max(timeoutForGroupSize(w.view, node, KeepaliveTimeout), atLeast)))
			longest = longest.OrLonger(Wait{fsm.RouteWait{Reason: reason, NodeID: node.ID, LinkID: linkID}, left})
		}
	}
	for _, id := range w.linksWithOldRoutes {
		state := w.node.LinkStates.GetOrAdd(id)
		if state.UnreportedLoss.CarriedName(name.Key) {
			add(slimcppb.WaitReason_WAIT_REASON_REPORT, id, state.UnreportedLoss.Since, w.node.lossReportTimeout(w.view, state.UnreportedLoss))
		}
		link, ok := w.node.Mirror.Link(id)
		stuck := ok && state.RefusedRouteDeletion && link.Routes[name.Key].IsUndeletable()
		if stuck && w.node.mustRelease(w.view, w.forwarding, id, name) {
			add(slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, id, state.UndeletableRouteWait.Start(), 0)
		}
	}
	return longest
}

// addLinkWaits delays the routes over a link if the node has answered that it has no such connection
// (protocol C10), or lists two (protocol C12).
func (w *Waits) addLinkWaits() {
	add := func(reason slimcppb.WaitReason, linkID string, left time.Duration) {
		if w.linkWaits == nil {
			w.linkWaits = map[string]Wait{}
		}
		w.linkWaits[linkID] = waitFor(reason, linkID, left)
	}
	for id, state := range w.node.LinkStates {
		if backoff := &state.RouteBackoff; !backoff.Until.IsZero() && backoff.SourceSession == linkstate.SourceSession(w.view, id) {
			add(slimcppb.WaitReason_WAIT_REASON_NO_CONNECTION, id, time.Until(backoff.Until))
		}
	}
	for id, link := range w.node.Mirror.Links() {
		if link.HasTwoConnections {
			add(slimcppb.WaitReason_WAIT_REASON_TWO_CONNECTIONS, id, DuplicateWait)
		}
	}
}

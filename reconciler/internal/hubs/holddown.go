package hubs

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A hub that steps back takes the messages from its spare, and its next failure loses some. So a hub that
// fails again and again stays aside for longer each time (protocol B5):
//
//	failure    1      2      3       4       5 and later
//	hold       none   30 s   2 min   8 min   32 min
//
// Even without a hold the hub is marked as returning, so that it has its routes before it gets the messages. With
// thousands of names that takes longer than the turn that it has ahead of the sites (protocol C4).
//
// The count is in the leader's memory. The end of a hold is in the state, so that every replica can tell it.

const (
	firstHold, holdFactor, longestHold = 30 * time.Second, 4, 32 * time.Minute
	// forgetAfter is the time without a failure that ends a series of them.
	forgetAfter = time.Hour
)

// failures is a series of a hub's failures.
type failures struct {
	last time.Time
	// hold follows from the last one, which the state has shown at index.
	hold  time.Duration
	index uint64
	// begun has the nodes whose marks have shown that hold.
	begun map[string]bool
}

func (f *failures) add(index uint64) {
	var hold time.Duration
	if time.Since(f.last) < forgetAfter {
		hold = min(max(holdFactor*f.hold, firstHold), longestHold)
	}
	*f = failures{last: time.Now(), hold: hold, index: index, begun: map[string]bool{}}
}

// countFailure follows the change of a node between two views, and reports whether its hub has failed.
// A step aside shows that somebody looks after the hub, and wipes its record.
func (w *Watcher) countFailure(before, view *fsm.View, node *fsm.Node) (failed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hubs[node.Group]
	if h == nil || before == nil || view.ActiveSchema() < fsm.HoldDownSchema {
		return false
	}
	old, known := before.Node(node.ID)
	switch group, _ := view.Group(node.Group); {
	case node.Aside.State == fsm.Stopping:
		h.failures = failures{}
	case !known || old.GoesDown() || h.failures.index == view.Index():
	case node.Aside.State == fsm.Unreachable: // The nodes of a hub are marked one by one, and the last one counts.
		failed = len(inService(view, node.Group)) == 0
	default:
		failed = h.question != nil && group.Present == 1 && node.Held() && node.StartedAt.After(old.StartedAt)
	}
	if failed {
		h.failures.add(view.Index())
	}
	return failed
}

// beginHold reports whether it has proposed the mark that a node has yet to get after a failure.
func (w *Watcher) beginHold(node *fsm.Node) bool {
	hold, due := w.dueHold(node)
	if !due {
		return false
	}
	if hold > 0 {
		w.Logger.Warn("a hub is held down, since it fails again and again", "node", node.ID, "for", hold)
	}
	w.propose(node, &slimcppb.SetAside{State: fsm.Returning, HoldMs: uint32(hold.Milliseconds())})
	return true
}

// dueHold returns the same hold again until the node's mark shows it, since a proposal can be lost.
func (w *Watcher) dueHold(node *fsm.Node) (hold time.Duration, due bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hubs[node.Group]
	if h == nil || node.GoesDown() || time.Since(h.failures.last) >= forgetAfter || h.failures.begun[node.ID] {
		return 0, false
	}
	if (node.IsHeldDown() || h.failures.hold == 0) && node.Aside.Index > h.failures.index {
		h.failures.begun[node.ID] = true
		return 0, false
	}
	return h.failures.hold, true
}

// holdLeft is bounded by the time for which this leader has seen the mark, since the state's clock may be ahead.
func holdLeft(node *fsm.Node, age time.Duration) time.Duration {
	if !node.IsHeldDown() {
		return 0
	}
	return min(time.Until(node.Aside.HeldUntil), longestHold-age)
}

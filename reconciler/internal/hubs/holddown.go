package hubs

import (
	"slices"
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
// A new leader goes on from there: if five minutes are left at the next failure, the last hold was at least that of
// 8 minutes, and the next is that of 32.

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
	// replaced has, by node, the index of the mark that the hold is to replace. That mark may have an earlier hold.
	replaced map[string]uint64
	// begun has the nodes whose marks have shown that hold.
	begun map[string]bool
}

func nextHold(hold time.Duration) time.Duration {
	return min(max(holdFactor*hold, firstHold), longestHold)
}

// add counts a failure that has come with so much of a hold left.
func (f *failures) add(index uint64, left time.Duration) {
	var hold time.Duration
	if time.Since(f.last) < forgetAfter {
		hold = nextHold(f.hold)
	}
	for hold < longestHold && hold/holdFactor < left {
		hold = nextHold(hold)
	}
	*f = failures{last: time.Now(), hold: hold, index: index, replaced: map[string]uint64{}, begun: map[string]bool{}}
}

// countFailure follows the change of a node between two views, and reports whether its hub has failed.
// A step aside shows that somebody looks after the hub, and wipes its record.
func (w *Watcher) countFailure(before, view *fsm.View, node *fsm.Node) (failed bool) {
	group, ok := view.Group(node.Group)
	if !ok || before == nil || view.ActiveSchema() < fsm.HoldDownSchema {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	h, isEnrolled := w.hubs[node.Group]
	switch old, known := before.Node(node.ID); {
	case node.Aside.State == fsm.Stopping:
		if isEnrolled {
			h.failures = failures{}
		}
	case known && old.Aside.State == fsm.Unreachable && !node.GoesDown():
		// The leader that has counted this failure may have gone before the hub's return.
		failed = node.Connected() && group.Present == 1 && (!isEnrolled || h.failures.last.IsZero())
	case known && old.GoesDown(), isEnrolled && h.failures.index == view.Index():
	case node.Aside.State == fsm.Unreachable: // The nodes of a hub are marked one by one, and the last one counts.
		failed = isEnrolled && len(inService(view, node.Group)) == 0
	case hasStartedAnew(before, view, group, node):
		// A hub that has been down since the election is not enrolled yet.
		failed = isEnrolled && h.question != nil || returnsBesideSpare(view, node.Group)
	}
	if failed {
		w.hubOf(node.Group).failures.add(view.Index(), runningHold(before, node.Group))
	}
	return failed
}

// runningHold returns what is left of a hub's hold, which may be one of an earlier leader.
func runningHold(view *fsm.View, group string) time.Duration {
	if node, ok := view.LastStarted(group); ok && !node.Aside.HeldUntil.IsZero() {
		return time.Until(node.Aside.HeldUntil)
	}
	return 0
}

// hasStartedAnew reports whether a node is its group's only one, and has restarted or has replaced a pod that was
// killed. A pod that has stepped aside has not failed, and one that was unreachable has been counted.
func hasStartedAnew(before, view *fsm.View, group *fsm.Group, node *fsm.Node) bool {
	if !node.HasSidecar() || group.Dialable == 0 {
		return false
	}
	if old, known := before.Node(node.ID); known {
		return group.Present == 1 && node.StartedAt.After(old.StartedAt)
	}
	predecessor, ok := before.LastStarted(group.Name)
	return ok && !predecessor.GoesDown() && !view.AnyMember(group.Name, func(other *fsm.Node) bool {
		return other.ID != node.ID && isInService(other)
	})
}

// returnsBesideSpare tells a hub whose links are not up yet, and which therefore relays nothing: two sites without
// a link of their own are dialling it, and each has another hub.
func returnsBesideSpare(view *fsm.View, group string) bool {
	var sites []string
	for _, link := range dialsTo(view, group) {
		if !slices.ContainsFunc(controlsOf(view, link, 0), func(control *fsm.Link) bool { return view.Relays(control.DestGroup) }) {
			continue
		}
		for _, other := range sites {
			if _, linked := view.LinkBetween(link.SourceGroup, other); !linked {
				return true
			}
		}
		sites = append(sites, link.SourceGroup)
	}
	return false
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
	replaced, isProposed := h.failures.replaced[node.ID]
	showsHold := isProposed && node.IsHeldDown() && node.Aside.Index > replaced
	if showsHold || h.failures.hold == 0 && node.Aside.Index > h.failures.index {
		h.failures.begun[node.ID] = true
		return 0, false
	}
	h.failures.replaced[node.ID] = node.Aside.Index
	return h.failures.hold, true
}

// holdLeft is bounded by the time for which this leader has seen the mark, since the state's clock may be ahead.
func holdLeft(node *fsm.Node, age time.Duration) time.Duration {
	if !node.IsHeldDown() {
		return 0
	}
	return min(time.Until(node.Aside.HeldUntil), longestHold-age)
}

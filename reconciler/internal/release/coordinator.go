package release

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// replanInterval is the longest time between two calls of Replan for a group in which some node
	// still has old routes to delete.
	replanInterval = time.Second
	// closeTime is how long a node without a stream may take to drop the links that it dialled.
	closeTime = 2 * time.Second
)

// CoordinatorOptions are what a Coordinator needs. No function may block.
type CoordinatorOptions struct {
	// LookUpMember returns the driver of a node. The result is false if the node has no session.
	LookUpMember func(nodeID string) (Member, bool)
	// WakeDriver makes a node's driver compare its routes, and ReplanAfter schedules a call of Replan for a group.
	WakeDriver  func(nodeID string)
	ReplanAfter func(group string, delay time.Duration)
	// ProposeReleased proposes to record that a node has no old routes left, which clears its Releasing
	// flag. The group's next Replan repeats that if need be.
	ProposeReleased func(nodeID string, index uint64)
}

// Coordinator keeps a Plan for each group, which says what old routes must go before names may move
// between the group's nodes (protocol C16). Beside the plans it remembers only when waits end, and a
// new leader restarts these waits.
type Coordinator struct {
	CoordinatorOptions

	// plans has the Plan of each group in which some node still has old routes to delete, by group
	// name. Drivers read it with their own lock held.
	plans sync.Map

	// mu guards the following fields. It is taken before the leadership's lock and any driver's.
	mu   sync.Mutex
	view *fsm.View // the newest view, which the drivers may not have yet
	// closeDeadlines has, by node id, the time by which the node's last lost connection will have
	// closed at that node.
	closeDeadlines map[string]time.Time
	releasingNodes map[string]*releasingNode // by node id
}

// releasingNode tracks a node that the state has flagged as releasing: it may still have old routes,
// for which its siblings must wait.
type releasingNode struct {
	releasingIndex uint64 // the node's value of fsm.Node.Releasing
	proposedAt     time.Time
	query          *siblingQuery // asks a sibling for the node's routes; nil while the node's own mirror is enough
}

// NewCoordinator returns a coordinator that delays no route yet.
func NewCoordinator(view *fsm.View, options CoordinatorOptions) *Coordinator {
	return &Coordinator{CoordinatorOptions: options, view: view, closeDeadlines: map[string]time.Time{}, releasingNodes: map[string]*releasingNode{}}
}

// Plan returns which old routes the nodes of a group currently wait for.
func (b *Coordinator) Plan(group string) Plan {
	stored, _ := b.plans.Load(group)
	plan, _ := stored.(Plan)
	return plan
}

// Follow recomputes the Plan of each group that a batch of state changes concerns. It runs before any
// driver sees the view.
func (b *Coordinator) Follow(changes fsm.Changes, view *fsm.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.view = view
	groups := map[string]bool{}
	for _, change := range changes.Links {
		link, _ := view.Link(change.LinkID)
		b.recordCloseDeadlines(change.Before, link)
		for _, id := range fsm.FormerUsers(change.Before, link) {
			if node, ok := view.Node(id); ok {
				groups[node.Group] = true
			}
		}
	}
	for _, id := range changes.Nodes {
		if node, ok := view.Node(id); !ok {
			delete(b.closeDeadlines, id)
			delete(b.releasingNodes, id)
		} else if node.MayHoldOldRoutes() || b.Plan(node.Group).HasPendingReleases() {
			groups[node.Group] = true
		}
	}
	if changes.All {
		for group := range view.Groups() {
			groups[group.Name] = true
		}
	}
	for group := range groups {
		b.replanLocked(group)
	}
}

// recordCloseDeadlines records by when a link that has stopped working will be closed at its two ends.
func (b *Coordinator) recordCloseDeadlines(before, after *fsm.Link) {
	if before == nil || before.Status != fsm.LinkApplied {
		return
	}
	if after != nil && after.Status == fsm.LinkApplied && len(fsm.FormerUsers(before, after)) == 0 {
		return
	}
	b.closeDeadlines[before.DestNode] = time.Now().Add(KeepaliveTimeout)
	if end := time.Now().Add(closeTime); end.After(b.closeDeadlines[before.SourceNode]) {
		b.closeDeadlines[before.SourceNode] = end
	}
}

// Replan recomputes which old routes the nodes of a group wait for, and wakes their drivers if that has changed.
func (b *Coordinator) Replan(group string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replanLocked(group)
}

func (b *Coordinator) replanLocked(group string) {
	members := map[string]Member{}
	for id := range b.view.ConnectedMembers(group) {
		if h, ok := b.LookUpMember(id); ok {
			members[id] = h
		}
	}
	var releases []Pending
	delay, again := replanInterval, false
	for id := range b.view.Members(group) {
		node, _ := b.view.Node(id)
		releases = append(releases, b.pendingReleases(node, members)...)
		again = again || node.Releasing > 0
	}
	for _, r := range releases {
		delay, again = min(delay, time.Until(r.deadline)), true
	}
	if again {
		b.ReplanAfter(group, delay)
	}
	before := b.Plan(group)
	if len(releases) == 0 {
		b.plans.Delete(group)
	} else {
		b.plans.Store(group, planGroup(b.view, releases, members))
	}
	if slices.EqualFunc(before.pendingReleases, releases, sameRelease) {
		return
	}
	for id := range members {
		if !b.view.ForwardingLinks(id).Empty() {
			b.WakeDriver(id)
		}
	}
}

func sameRelease(a, b Pending) bool {
	return a.RouteWait == b.RouteWait && (a.names == nil) == (b.names == nil) && maps.Equal(a.names, b.names)
}

// pendingReleases returns the old routes of a node that must go before its siblings may route their
// names. If there are none, it proposes to clear the node's Releasing flag.
func (b *Coordinator) pendingReleases(node *fsm.Node, members map[string]Member) (found []Pending) {
	routesKnown := false
	if h, ok := members[node.ID]; ok {
		found, routesKnown = h.Pending(b.view)
	}
	if !node.MayHoldOldRoutes() {
		delete(b.releasingNodes, node.ID)
		return found
	}
	releasing := b.releasingNodes[node.ID]
	if releasing == nil {
		releasing = &releasingNode{releasingIndex: node.Releasing}
		b.releasingNodes[node.ID] = releasing
	}
	if old := releasing.query; old != nil && (releasing.releasingIndex != node.Releasing || old.routesKnown != routesKnown) {
		releasing.query = newSiblingQuery(node, routesKnown, old.delaysAllNames || old.lastResult.Load().namesRoutedToNode != nil)
	} else if old == nil && (!routesKnown || slices.ContainsFunc(found, awaitsLossReport)) {
		releasing.query = newSiblingQuery(node, routesKnown, false)
	}
	if releasing.releasingIndex != node.Releasing {
		releasing.releasingIndex, releasing.proposedAt = node.Releasing, time.Time{}
	}
	if releasing.query != nil {
		var open bool
		if found, open = b.applySiblingQuery(node, releasing.query, found, members); routesKnown && !open {
			releasing.query = nil
		}
	}
	if len(found) == 0 && node.Releasing > 0 && time.Since(releasing.proposedAt) >= replanInterval {
		releasing.proposedAt = time.Now()
		b.ProposeReleased(node.ID, b.view.Index())
	}
	return found
}

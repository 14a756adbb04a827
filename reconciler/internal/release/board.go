package release

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// reviewPause is the longest time between two reviews of a group that waits for something.
	reviewPause = time.Second
	// closeTime is how long a node without a stream may take to drop the links that it dialled.
	closeTime = 2 * time.Second
)

// BoardOptions are what a Board needs. No function may block.
type BoardOptions struct {
	// Member returns a node that has a session.
	Member func(nodeID string) (Member, bool)
	// Wake makes a node compare its routes, and ReviewAfter has Review called for a group.
	Wake        func(nodeID string)
	ReviewAfter func(group string, delay time.Duration)
	// Released proposes to take a node's mark away. The group's next review does so again if need be.
	Released func(nodeID string, index uint64)
}

// Board keeps the plan of each group current (protocol C16). All that it remembers beside
// the plans is when waits end, and a new leader begins these waits again.
type Board struct {
	BoardOptions

	// plans has each Plan that waits, by group. Drivers read it with their own lock held.
	plans sync.Map

	// mu guards the following fields. It is taken before the leadership's lock and any driver's.
	mu   sync.Mutex
	view *fsm.View // the newest, which the drivers may not have yet
	// ends is when the last connection that a node has lost will have ended there, by node id.
	ends   map[string]time.Time
	marked map[string]*markedNode // by node id
}

// markedNode is what is known of a node that may hold old routes, since its last mark.
type markedNode struct {
	index    uint64 // Node.Releasing
	proposed time.Time
	query    *peerQuery // nil while the node's mirror tells enough
}

// NewBoard returns a board on which no group waits.
func NewBoard(view *fsm.View, options BoardOptions) *Board {
	return &Board{BoardOptions: options, view: view, ends: map[string]time.Time{}, marked: map[string]*markedNode{}}
}

// Plan returns the plan of a group.
func (b *Board) Plan(group string) Plan {
	stored, _ := b.plans.Load(group)
	plan, _ := stored.(Plan)
	return plan
}

// Follow reviews the groups that changes concern. It runs before any driver sees the view.
func (b *Board) Follow(changes fsm.Changes, view *fsm.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.view = view
	groups := map[string]bool{}
	for _, change := range changes.Links {
		link, _ := view.Link(change.LinkID)
		b.noteEnds(change.Before, link)
		for _, id := range fsm.FormerUsers(change.Before, link) {
			if node, ok := view.Node(id); ok {
				groups[node.Group] = true
			}
		}
	}
	for _, id := range changes.Nodes {
		if node, ok := view.Node(id); !ok {
			delete(b.ends, id)
			delete(b.marked, id)
		} else if node.MayHoldOldRoutes() || b.Plan(node.Group).Waits() {
			groups[node.Group] = true
		}
	}
	if changes.All {
		for group := range view.Groups() {
			groups[group.Name] = true
		}
	}
	for group := range groups {
		b.reviewLocked(group)
	}
}

// noteEnds notes when a link that has stopped working will be gone at its two ends.
func (b *Board) noteEnds(before, after *fsm.Link) {
	if before == nil || before.Status != fsm.LinkApplied {
		return
	}
	if after != nil && after.Status == fsm.LinkApplied && len(fsm.FormerUsers(before, after)) == 0 {
		return
	}
	b.ends[before.DestNode] = time.Now().Add(KeepaliveLimit)
	if end := time.Now().Add(closeTime); end.After(b.ends[before.SourceNode]) {
		b.ends[before.SourceNode] = end
	}
}

// Review makes the plan of a group anew, and wakes its nodes if that has changed anything.
func (b *Board) Review(group string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reviewLocked(group)
}

func (b *Board) reviewLocked(group string) {
	members := map[string]Member{}
	for id := range b.view.ConnectedMembers(group) {
		if h, ok := b.Member(id); ok {
			members[id] = h
		}
	}
	var releases []Pending
	pause, again := reviewPause, false
	for id := range b.view.Members(group) {
		node, _ := b.view.Node(id)
		releases = append(releases, b.releasesOf(node, members)...)
		again = again || node.Releasing > 0
	}
	for _, r := range releases {
		pause, again = min(pause, time.Until(r.until)), true
	}
	if again {
		b.ReviewAfter(group, pause)
	}
	before := b.Plan(group)
	if len(releases) == 0 {
		b.plans.Delete(group)
	} else {
		b.plans.Store(group, planGroup(b.view, releases, members))
	}
	if slices.EqualFunc(before.releases, releases, sameRelease) {
		return
	}
	for id := range members {
		if !b.view.ForwardingLinks(id).Empty() {
			b.Wake(id)
		}
	}
}

func sameRelease(a, b Pending) bool {
	return a.RouteWait == b.RouteWait && (a.names == nil) == (b.names == nil) && maps.Equal(a.names, b.names)
}

// releasesOf returns what the siblings of a node wait for, and has its mark taken away if that is nothing.
func (b *Board) releasesOf(node *fsm.Node, members map[string]Member) (found []Pending) {
	read := false
	if h, ok := members[node.ID]; ok {
		found, read = h.Pending(b.view)
	}
	if !node.MayHoldOldRoutes() {
		delete(b.marked, node.ID)
		return found
	}
	marked := b.marked[node.ID]
	if marked == nil {
		marked = &markedNode{index: node.Releasing}
		b.marked[node.ID] = marked
	}
	if old := marked.query; old != nil && (marked.index != node.Releasing || old.read != read) {
		marked.query = newPeerQuery(node, read, old.blind || old.last.Load().listed != nil)
	} else if old == nil && (!read || slices.ContainsFunc(found, awaitsReport)) {
		marked.query = newPeerQuery(node, read, false)
	}
	if marked.index != node.Releasing {
		marked.index, marked.proposed = node.Releasing, time.Time{}
	}
	if marked.query != nil {
		var open bool
		if found, open = b.correctByPeer(node, marked.query, found, members); read && !open {
			marked.query = nil
		}
	}
	if len(found) == 0 && node.Releasing > 0 && time.Since(marked.proposed) >= reviewPause {
		marked.proposed = time.Now()
		b.Released(node.ID, b.view.Index())
	}
	return found
}

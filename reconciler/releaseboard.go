package reconciler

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

// releaseBoard keeps the plan of each group current (protocol C16). All that it remembers beside
// the plans is when waits end, and a new leader begins these waits again.
type releaseBoard struct {
	holder func(nodeID string) (holder, bool)
	// wake makes a node compare its routes, and reviewAfter has review called for a group.
	wake        func(nodeID string)
	reviewAfter func(group string, delay time.Duration)
	// released proposes to take a node's mark away. The group's next review does so again if need be.
	released func(nodeID string, index uint64)

	plans sync.Map // by group, of each groupPlan that waits; drivers read it with their own lock held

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
	inquiry  *inquiry // nil while the node's mirror tells enough
}

// plan returns the plan of a group.
func (b *releaseBoard) plan(group string) groupPlan {
	stored, _ := b.plans.Load(group)
	plan, _ := stored.(groupPlan)
	return plan
}

// follow reviews the groups that changes concern. It runs before any driver sees the view.
func (b *releaseBoard) follow(changes fsm.Changes, view *fsm.View) {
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
		} else if node.MayHoldOldRoutes() || b.plan(node.Group).waits() {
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
func (b *releaseBoard) noteEnds(before, after *fsm.Link) {
	if before == nil || before.Status != fsm.LinkApplied || after != nil && after.Status == fsm.LinkApplied && len(fsm.FormerUsers(before, after)) == 0 {
		return
	}
	b.ends[before.DestNode] = time.Now().Add(keepaliveLimit)
	if end := time.Now().Add(closeTime); end.After(b.ends[before.SourceNode]) {
		b.ends[before.SourceNode] = end
	}
}

// review makes the plan of a group anew, and wakes its nodes if that has changed anything.
func (b *releaseBoard) review(group string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reviewLocked(group)
}

func (b *releaseBoard) reviewLocked(group string) {
	holders := map[string]holder{}
	for id := range b.view.ConnectedMembers(group) {
		if h, ok := b.holder(id); ok {
			holders[id] = h
		}
	}
	var releases []release
	pause, again := reviewPause, false
	for id := range b.view.Members(group) {
		node, _ := b.view.Node(id)
		releases = append(releases, b.releasesOf(node, holders)...)
		again = again || node.Releasing > 0
	}
	for _, r := range releases {
		pause, again = min(pause, time.Until(r.until)), true
	}
	if again {
		b.reviewAfter(group, pause)
	}
	before := b.plan(group)
	if len(releases) == 0 {
		b.plans.Delete(group)
	} else {
		b.plans.Store(group, planGroup(b.view, releases, holders))
	}
	if slices.EqualFunc(before.releases, releases, sameRelease) {
		return
	}
	for id := range holders {
		if !b.view.ForwardingLinks(id).Empty() {
			b.wake(id)
		}
	}
}

func sameRelease(a, b release) bool {
	return a.RouteWait == b.RouteWait && (a.names == nil) == (b.names == nil) && maps.Equal(a.names, b.names)
}

// releasesOf returns what the siblings of a node wait for, and has its mark taken away if that is nothing.
func (b *releaseBoard) releasesOf(node *fsm.Node, holders map[string]holder) (found []release) {
	read := false
	if h, ok := holders[node.ID]; ok {
		found, read = h.releases(b.view)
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
	if old := marked.inquiry; old != nil && (marked.index != node.Releasing || old.read != read) {
		marked.inquiry = newInquiry(node, read, old.blind || old.last.Load().listed != nil)
	} else if old == nil && (!read || slices.ContainsFunc(found, awaitsReport)) {
		marked.inquiry = newInquiry(node, read, false)
	}
	if marked.index != node.Releasing {
		marked.index, marked.proposed = node.Releasing, time.Time{}
	}
	if marked.inquiry != nil {
		var open bool
		if found, open = b.inquire(node, marked.inquiry, found, holders); read && !open {
			marked.inquiry = nil
		}
	}
	if len(found) == 0 && node.Releasing > 0 && time.Since(marked.proposed) >= reviewPause {
		marked.proposed = time.Now()
		b.released(node.ID, b.view.Index())
	}
	return found
}

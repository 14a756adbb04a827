package reconciler

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// reviewPause is the longest time between two reviews of a group that waits for something.
	reviewPause = time.Second
	// witnessPause is the wait from a sibling's route list to the next. Commands have their turn in it.
	witnessPause = 500 * time.Millisecond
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
	// unread is since when nothing is known of the node's routes; zero while its mirror tells.
	unread time.Time
	// witnessed is set once unread is. A sibling's driver stores its answer without the board's lock.
	witnessed atomic.Pointer[testimony]
}

// testimony is what a sibling's route list has shown of a node.
type testimony struct {
	// listed are the names that the sibling routes to the node; nil until one has answered.
	listed map[fsm.NameKey]struct{}
	// next is when the list is read again; zero while it is being read.
	next time.Time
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
	if marked == nil || marked.index != node.Releasing || read && !marked.unread.IsZero() {
		marked = &markedNode{index: node.Releasing}
		b.marked[node.ID] = marked
	}
	if !read {
		found = b.unreadRelease(node, marked, holders)
	}
	if len(found) == 0 && node.Releasing > 0 && time.Since(marked.proposed) >= reviewPause {
		marked.proposed = time.Now()
		b.released(node.ID, b.view.Index())
	}
	return found
}

// unreadRelease is the release of a node whose own lists cannot be had. Every name waits until a
// sibling's route list has shown which ones the node still offers. Then these wait until they are gone.
func (b *releaseBoard) unreadRelease(node *fsm.Node, marked *markedNode, holders map[string]holder) []release {
	if marked.unread.IsZero() {
		marked.unread = time.Now()
		first := &testimony{next: marked.unread}
		if node.Connected() {
			first.next = first.next.Add(witnessPause) // Its own lists are probably on their way.
		}
		marked.witnessed.Store(first)
	}
	last := marked.witnessed.Load()
	r := release{
		RouteWait: fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_UNREAD, NodeID: node.ID},
		names:     givenUp(b.view, node, last.listed), until: b.unreadUntil(node, marked.unread, last.listed != nil),
	}
	if last.listed != nil && len(r.names) == 0 || !time.Now().Before(r.until) {
		return nil
	}
	if wait := time.Until(last.next); wait > 0 {
		b.reviewAfter(node.Group, wait)
	} else if !last.next.IsZero() {
		b.askWitness(node, marked, holders)
	}
	return []release{r}
}

// unreadUntil bounds the wait for an unread node. One without a session may be dead, and a sibling
// can keep its routes to a dead node for ever. So the wait for it ends when its connections must have.
func (b *releaseBoard) unreadUntil(node *fsm.Node, since time.Time, namesKnown bool) time.Time {
	limit := limitIn(b.view, node, keepaliveLimit)
	switch end, known := b.ends[node.ID]; {
	case node.Connected() && namesKnown:
		limit = limitIn(b.view, node, releaseLimit)
	case node.Connected():
	case limit < keepaliveLimit:
		limit = 0 // A failover in a group of two waits for nothing.
	case known:
		return end
	}
	return since.Add(limit)
}

// askWitness reads the route list of the sibling with the highest id that answers. Of static
// peers, only one with a higher id drops its routes to a dead node.
func (b *releaseBoard) askWitness(node *fsm.Node, marked *markedNode, holders map[string]holder) {
	for _, sibling := range slices.Backward(b.view.LinkCandidates(node.Group)) {
		witness, ok := holders[sibling.ID]
		if !ok || sibling.ID == node.ID {
			continue
		}
		before := marked.witnessed.Load().listed
		marked.witnessed.Store(&testimony{listed: before})
		witness.peerRoutes(node, func(names map[fsm.NameKey]struct{}, err error) {
			if err != nil {
				names = before
			}
			marked.witnessed.Store(&testimony{listed: names, next: time.Now().Add(witnessPause)})
			b.reviewAfter(node.Group, 0)
		})
		return
	}
}

// givenUp returns those of the names that a node offers which it should offer no longer; nil for nil.
func givenUp(view *fsm.View, node *fsm.Node, offered map[fsm.NameKey]struct{}) map[fsm.NameKey]struct{} {
	names, forwarding := maps.Clone(offered), view.ForwardingLinks(node.ID)
	maps.DeleteFunc(names, func(key fsm.NameKey, _ struct{}) bool {
		record := lookUp(view, key).record
		_, own := announcerOf(view, node.ID, key.Name())
		return record == nil || own || len(forwarding.Links(record)) > 0
	})
	return names
}

package reconciler

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// absentCheckDelay is the delay between the change of a name and the check of a gateway that should
// route it but has no session. One check serves all changes in that time.
const absentCheckDelay = time.Second

// followStateChanges hands the changes of the state to the drivers that they concern.
func (l *leadership) followStateChanges(ctx context.Context, feed *fsm.Feed) {
	for {
		changes, view, err := feed.Next(ctx)
		if err != nil {
			return
		}
		l.dispatching.Begin()
		l.dispatchChanges(changes, view)
		l.dispatching.End()
	}
}

// dispatchChanges passes one batch of state changes to the drivers and the leadership's other
// components, and makes view the one that the drivers compare with.
func (l *leadership) dispatchChanges(changes fsm.Changes, view *fsm.View) {
	for _, forgotten := range changes.Forgotten {
		if d, ok := l.driver(forgotten.NodeID); ok {
			d.routes.onWithdrawal(view.NameKey(forgotten.Name))
		}
	}
	pathsChanged := changes.All || changes.Trees || len(changes.Links) > 0
	former := l.forwarders
	if pathsChanged || len(changes.Nodes) > 0 { // a new group changes paths, and comes with its first node
		l.forwarders = &forwarderCache{}
	}
	l.moveClock.Follow(changes, view)
	l.channels.Follow(changes, view)
	l.siblings.Follow(changes, view) // siblings.Watcher must know of a session before that session's driver reads a route list.
	var toWake map[string]struct{}
	if changes.All {
		toWake = l.markEverythingDirty(view)
	} else {
		toWake = l.markChangesDirty(changes, view, former)
	}
	l.followWithdrawals(changes, view, former)
	l.releases.Follow(changes, view)
	l.inheritedView = nil
	if pathsChanged || len(changes.Names)+len(changes.Services) > 0 {
		l.routingChangeIndex.Store(view.Index()) // before the view is published, or classChecksums could serve outdated checksums for it
	}
	// Publish the view only now that all drivers have their dirty names.
	l.currentView.Store(view)
	for id := range toWake {
		if pathsChanged {
			l.linkQueue.Add(id)
		}
		l.routeQueue.Add(id)
	}
	l.notifyComponents(changes, view)
	l.housekeeping.Follow(view)
	l.logLinks(changes, view)
}

// markEverythingDirty gives each connected node a driver, and makes every driver compare all its links
// and routes with the state. It returns the ids of the nodes that need a pass.
func (l *leadership) markEverythingDirty(view *fsm.View) map[string]struct{} {
	for node := range view.Nodes() {
		l.syncDriver(node.ID, view)
	}
	for _, d := range l.driversWhere(func(d *driver) bool { _, known := view.Node(d.id); return !known }) {
		l.syncDriver(d.id, view)
	}
	maps.DeleteFunc(l.warmStarts, func(id string, _ *warmStart) bool { _, known := view.Node(id); return !known })
	l.mu.Lock()
	defer l.mu.Unlock()
	toWake := make(map[string]struct{}, len(l.drivers))
	for id, d := range l.drivers {
		d.markAllDirty(view.Index())
		toWake[id] = struct{}{}
	}
	return toWake
}

// markChangesDirty marks the changed names dirty in the drivers that they concern, and returns the ids of the
// nodes that need a pass. Its cost grows with the change, not with the fleet. former has the nodes that
// forwarded each name in the previous view.
func (l *leadership) markChangesDirty(changes fsm.Changes, view *fsm.View, former *forwarderCache) map[string]struct{} {
	for _, id := range changes.Nodes {
		l.syncDriver(id, view)
	}
	toWake := map[string]struct{}{}
	if changes.Trees {
		for link := range view.Links() { // nodes without a link have no routes
			toWake[link.SourceNode], toWake[link.DestNode] = struct{}{}, struct{}{}
		}
	}
	for _, change := range changes.Links {
		l.recheckAcceptingNode(change, view)
		for _, id := range linkEndNodes(change, view) {
			toWake[id] = struct{}{}
		}
	}
	for _, id := range gatewaysWithUnconfirmedPaths(changes.Links, view) {
		toWake[id] = struct{}{}
	}
	for id := range toWake {
		if d, ok := l.driver(id); ok {
			d.markAllDirty(view.Index())
		}
	}
	l.markNamesDirty(changes, view, former, toWake)
	return toWake
}

// gatewaysWithUnconfirmedPaths returns the gateways that have yet to confirm their routes, in the
// groups where a link has just come up (protocol B6). If that link is a sibling's, neither their own
// links nor the paths need have changed, so nothing else would wake them.
func gatewaysWithUnconfirmedPaths(changes []fsm.LinkChange, view *fsm.View) (ids []string) {
	groups := map[string]struct{}{}
	for _, change := range changes {
		if link, ok := view.Link(change.LinkID); ok && link.Status == fsm.LinkApplied {
			groups[link.SourceGroup], groups[link.DestGroup] = struct{}{}, struct{}{}
		}
	}
	for group := range groups {
		for id := range view.ConnectedMembers(group) {
			if node, _ := view.Node(id); view.HasUnconfirmedPaths(node) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// recheckAcceptingNode requests the connection list of a link's accepting end when the source no longer
// has the link, since that end may still have it.
func (l *leadership) recheckAcceptingNode(change fsm.LinkChange, view *fsm.View) {
	before := change.Before
	if before == nil || before.Status != fsm.LinkApplied {
		return
	}
	if link, ok := view.Link(before.ID); ok && link.Live() && link.DestNode == before.DestNode && link.DestRevision == before.DestRevision {
		return
	}
	if d, ok := l.driver(before.DestNode); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.readSchedule.Request(resync.LinkEndedAtSource)
	}
}

// markNamesDirty marks each changed name dirty in the drivers that forwarded it or are to forward it, and
// adds the nodes that need a pass to toWake.
func (l *leadership) markNamesDirty(changes fsm.Changes, view *fsm.View, former *forwarderCache, toWake map[string]struct{}) {
	// Only the previous view shows which nodes forwarded a name to a group that has stopped announcing it.
	before := l.view()
	markDirty := func(key fsm.NameKey, ids []string) {
		for _, id := range ids {
			if d, ok := l.driver(id); !ok {
				l.absentForwarders[id] = struct{}{} // The node has no session and cannot be given the route, so its link may have to move to a sibling.
			} else if d.markDirty(key, view.Index()) {
				toWake[id] = struct{}{}
			}
		}
	}
	follow := func(name fsm.Name, except fsm.Class) {
		if record, ok := before.NameRecord(name); ok && before.ClassOf(record) != except {
			markDirty(record.Key, former.forwarders(before, before.ClassOf(record)))
		}
		if record, ok := view.NameRecord(name); ok {
			markDirty(record.Key, l.forwarders.forwarders(view, view.ClassOf(record)))
		}
	}
	for _, change := range changes.Names {
		var alone fsm.Class
		if len(change.GroupsBefore) > 0 {
			alone = before.ClassAlone(change.Name, change.GroupsBefore)
			markDirty(view.NameKey(change.Name), former.forwarders(before, alone))
		}
		follow(change.Name, alone)
	}
	followed := map[fsm.Name]bool{}
	for _, service := range changes.Services {
		if service.ID = fsm.NoInstance; followed[service] {
			continue
		}
		followed[service] = true
		for record := range view.Instances(service) {
			follow(record.Name, fsm.Class{})
		}
	}
}

// notifyComponents passes state changes to the leadership's components other than the drivers, and
// starts the list reads and timers that the changes call for. It runs after the view is published.
func (l *leadership) notifyComponents(changes fsm.Changes, view *fsm.View) {
	l.liveness.Follow(changes, view)
	l.hubs.Follow(changes, view)
	l.routeQueries.Follow(changes, view)
	l.followDrains(changes, view)
	l.overLimit.follow(changes, view)
	l.lateSites.follow(changes, view)
	if len(changes.Names)+len(changes.Services) > 0 {
		l.followServices(view, changes)
	}
	if changes.Fleet { // the fleet configuration sets how links are dialled and tested
		for link := range view.Links() {
			l.linkQueue.Add(link.SourceNode)
		}
	}
	for _, id := range changes.Resync {
		l.requestRead(id, resync.LostRoute)
	}
	for _, id := range changes.UnverifiedWithdrawals {
		if l.requestRead(id, resync.UnverifiedWithdrawal) {
			l.timers.AddAfter(timerKey(timerUnverified, id), unverifiedCheckInterval)
		}
	}
	for _, id := range changes.Disputes {
		l.onReadTimer(resync.LinkStateUnclear, id)
	}
	l.startClaimTimers(changes, view)
	// A node's timer that is set already keeps its earlier time, and so may fire at once. Before the view
	// is published, that check would miss the changed name, and no other would follow.
	for id := range l.absentForwarders {
		l.timers.AddAfter(timerKey(timerNode, id), absentCheckDelay)
	}
	clear(l.absentForwarders)
}

// linkEndNodes returns the ids of the nodes at the ends of a changed link, before and after the change.
func linkEndNodes(change fsm.LinkChange, view *fsm.View) (ids []string) {
	after, _ := view.Link(change.LinkID)
	for _, link := range []*fsm.Link{change.Before, after} {
		if link != nil {
			ids = append(ids, link.SourceNode, link.DestNode)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// maxCachedForwarders is how many node ids and group names a forwarderCache may store before it is emptied.
const maxCachedForwarders = 100_000

// forwarderCache has the ids of the nodes that forward a name, for each class of names that share their
// paths. dispatchChanges resets it when a link, a tree or a node changes.
type forwarderCache struct {
	byClass map[fsm.Class][]string
	size    int
}

func (c *forwarderCache) forwarders(view *fsm.View, class fsm.Class) []string {
	ids, ok := c.byClass[class]
	if ok {
		return ids
	}
	for id := range view.Forwarders(view.Paths(class)) {
		ids = append(ids, id)
	}
	if c.byClass == nil || c.size >= maxCachedForwarders {
		*c = forwarderCache{byClass: map[fsm.Class][]string{}}
	}
	c.byClass[class] = ids
	c.size += 1 + len(class.Groups()) + len(ids)
	return ids
}

// syncDriver creates, replaces or stops the driver of a node, so that it belongs to the session through
// which the node gets its commands.
func (l *leadership) syncDriver(id string, view *fsm.View) {
	node, known := view.Node(id)
	session, wanted := fsm.Session{}, false
	if known && node.State == fsm.NodePresent {
		session, wanted = node.CommandSession()
	}
	old, had := l.driver(id)
	if had && wanted && old.session.Name == session.Name {
		return
	}
	var created *driver
	if wanted { // Create the new driver before the old one stops. Otherwise the node would not count as unread for a moment, and the pause of route deletions after a restore could end early.
		created = newDriver(l, node, session, view)
		if session.Continued {
			created.routes.ackedIndexAtStart = max(node.Acked, l.ackedIndexBeforeReplicaChange(id, old))
		}
	}
	var replaced fsm.SessionName
	if had {
		replaced = old.session.Name
		old.stop(ErrSessionOver)
		l.liveness.OnSessionEnded(old.session, old.knownRoutes)
	}
	warm := l.transferWarmStart(id, view, old)
	l.mu.Lock()
	delete(l.drivers, id)
	if wanted {
		created.lists.planFirstRead(view, node, warm)
		l.drivers[id] = created
	}
	l.mu.Unlock()
	if created != nil {
		l.liveness.OnRegistered(id, session.Name, replaced)
		created.start()
		l.wakeDiallers(node, view)
	}
}

// wakeDiallers queues the sources of the links to a node's group, which may wait for a connected node
// there (protocol C7). The view is not published yet, so their passes must wait for it: by the older
// view they would go on waiting, and nothing would wake them again.
func (l *leadership) wakeDiallers(node *fsm.Node, view *fsm.View) {
	for peer := range view.LinkedGroups(node.Group) {
		link, ok := view.LinkBetween(node.Group, peer)
		if !ok || link.DestGroup != node.Group {
			continue
		}
		if d, ok := l.driver(link.SourceNode); ok {
			d.requireView(view.Index())
			l.linkQueue.Add(d.id)
		}
	}
}

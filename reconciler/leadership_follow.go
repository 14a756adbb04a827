package reconciler

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// absentPause is how long changes of names gather before an absent gateway is checked.
const absentPause = time.Second

// follow hands the changes of the state to the drivers that they concern.
func (l *leadership) follow(ctx context.Context, feed *fsm.Feed) {
	for {
		changes, view, err := feed.Next(ctx)
		if err != nil {
			return
		}
		l.take(changes, view)
	}
}

// take hands one batch of changes over.
func (l *leadership) take(changes fsm.Changes, view *fsm.View) {
	for _, forgotten := range changes.Forgotten {
		if d, ok := l.driver(forgotten.NodeID); ok {
			d.routes.onWithdrawal(view.NameKey(forgotten.Name))
		}
	}
	pathsChanged := changes.All || changes.Trees || len(changes.Links) > 0
	former := l.forwarders
	if pathsChanged || len(changes.Nodes) > 0 { // a group comes with its first node
		l.forwarders = &forwarderCache{}
	}
	l.moves.Follow(changes, view)
	l.channels.Follow(changes, view)
	l.siblings.Changed(changes, view) // It must know a session before its driver reads a list.
	var marked map[string]struct{}
	if changes.All {
		marked = l.followAll(view)
	} else {
		marked = l.followSome(changes, view, former)
	}
	l.followWithdrawals(changes, view, former)
	l.releases.Follow(changes, view)
	l.inherited = nil
	if pathsChanged || len(changes.Names)+len(changes.Services) > 0 {
		l.changedAt.Store(view.Index()) // before the view is published: classSums relies on it
	}
	// Only now may a driver take the view for complete.
	l.current.Store(view)
	for id := range marked {
		if pathsChanged {
			l.links.Add(id)
		}
		l.routes.Add(id)
	}
	l.wake(changes, view)
	l.housekeeping.Follow(view)
	l.logLinks(changes, view)
}

// followAll makes every driver compare everything. It returns the ids of the
// nodes to be looked at.
func (l *leadership) followAll(view *fsm.View) map[string]struct{} {
	for node := range view.Nodes() {
		l.followNode(node.ID, view)
	}
	for _, d := range l.driversWhere(func(d *driver) bool { _, known := view.Node(d.id); return !known }) {
		l.followNode(d.id, view)
	}
	maps.DeleteFunc(l.heritages, func(id string, _ *heritage) bool { _, known := view.Node(id); return !known })
	l.mu.Lock()
	defer l.mu.Unlock()
	marked := make(map[string]struct{}, len(l.drivers))
	for id, d := range l.drivers {
		d.markAll(view.Index())
		marked[id] = struct{}{}
	}
	return marked
}

// followSome makes the drivers that changes concern compare what changed. It
// costs the change, not the fleet, and returns the ids of the nodes to be looked
// at. former is the cache for the view before.
func (l *leadership) followSome(changes fsm.Changes, view *fsm.View, former *forwarderCache) map[string]struct{} {
	for _, id := range changes.Nodes {
		l.followNode(id, view)
	}
	marked := map[string]struct{}{}
	if changes.Trees {
		for link := range view.Links() { // other nodes have no routes
			marked[link.SourceNode], marked[link.DestNode] = struct{}{}, struct{}{}
		}
	}
	for _, change := range changes.Links {
		l.followAcceptingEnd(change, view)
		for _, id := range ends(change, view) {
			marked[id] = struct{}{}
		}
	}
	for _, id := range owingConfirmation(changes.Links, view) {
		marked[id] = struct{}{}
	}
	for id := range marked {
		if d, ok := l.driver(id); ok {
			d.markAll(view.Index())
		}
	}
	l.followNames(changes, view, former, marked)
	return marked
}

// owingConfirmation returns the gateways that have to confirm their routes since a link has come up at a sibling
// (protocol B6). Neither their own links nor the paths need have changed with it.
func owingConfirmation(changes []fsm.LinkChange, view *fsm.View) (ids []string) {
	groups := map[string]struct{}{}
	for _, change := range changes {
		if link, ok := view.Link(change.LinkID); ok && link.Status == fsm.LinkApplied {
			groups[link.SourceGroup], groups[link.DestGroup] = struct{}{}, struct{}{}
		}
	}
	for group := range groups {
		for id := range view.ConnectedMembers(group) {
			if node, _ := view.Node(id); view.OwesConfirmation(node) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// followAcceptingEnd has the connections of a link's accepting end read when the source has let go
// of the link, since that end may not have.
func (l *leadership) followAcceptingEnd(change fsm.LinkChange, view *fsm.View) {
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
		d.reads.Request(resync.LinkLeft)
	}
}

// followNames marks each changed name in the drivers that forwarded it or are to forward it, and
// adds the nodes that have to be woken to marked.
func (l *leadership) followNames(changes fsm.Changes, view *fsm.View, former *forwarderCache, marked map[string]struct{}) {
	// Only the view before knows who forwarded a name to a group that has left since.
	before := l.view()
	mark := func(key fsm.NameKey, ids []string) {
		for _, id := range ids {
			if d, ok := l.driver(id); !ok {
				l.timers.AddAfter(timerKey(timerNode, id), absentPause) // Its link may have to move now.
			} else if d.mark(key, view.Index()) {
				marked[id] = struct{}{}
			}
		}
	}
	follow := func(name fsm.Name, except fsm.Class) {
		if record, ok := before.NameRecord(name); ok && before.ClassOf(record) != except {
			mark(record.Key, former.of(before, before.ClassOf(record)))
		}
		if record, ok := view.NameRecord(name); ok {
			mark(record.Key, l.forwarders.of(view, view.ClassOf(record)))
		}
	}
	for _, change := range changes.Names {
		var alone fsm.Class
		if len(change.GroupsBefore) > 0 {
			alone = before.ClassAlone(change.Name, change.GroupsBefore)
			mark(view.NameKey(change.Name), former.of(before, alone))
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

// wake starts what the changes ask for beside a comparison, once the view is in
// place.
func (l *leadership) wake(changes fsm.Changes, view *fsm.View) {
	l.liveness.Follow(changes, view)
	l.hubs.Follow(changes, view)
	l.queries.Follow(changes, view)
	l.followDrains(changes, view)
	l.keptOut.follow(changes, view)
	l.late.follow(changes, view)
	if len(changes.Names)+len(changes.Services) > 0 {
		l.followServices(view, changes)
	}
	if changes.Fleet { // it says how links are dialled and tested
		for link := range view.Links() {
			l.links.Add(link.SourceNode)
		}
	}
	for _, id := range changes.Resync {
		l.read(id, resync.LostRoute)
	}
	for _, id := range changes.Doubts {
		if l.read(id, resync.UnconfirmedWithdrawal) {
			l.timers.AddAfter(timerKey(timerDoubts, id), doubtInterval)
		}
	}
	for _, id := range changes.Disputes {
		l.readSubject(resync.LinkInDoubt, id)
	}
	l.scheduleLinks(changes, view)
}

// ends returns the nodes that hold or held an end of a changed link.
func ends(change fsm.LinkChange, view *fsm.View) (ids []string) {
	after, _ := view.Link(change.LinkID)
	for _, link := range []*fsm.Link{change.Before, after} {
		if link != nil {
			ids = append(ids, link.SourceNode, link.DestNode)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// maxCachedForwarders bounds a forwarderCache, in node ids and group names.
const maxCachedForwarders = 100_000

// forwarderCache remembers who forwards the names of a class. take resets it when a link, a tree
// or a node changes.
type forwarderCache struct {
	known map[fsm.Class][]string
	size  int
}

func (c *forwarderCache) of(view *fsm.View, class fsm.Class) []string {
	ids, ok := c.known[class]
	if ok {
		return ids
	}
	for id := range view.Forwarders(view.Paths(class)) {
		ids = append(ids, id)
	}
	if c.known == nil || c.size >= maxCachedForwarders {
		*c = forwarderCache{known: map[fsm.Class][]string{}}
	}
	c.known[class] = ids
	c.size += 1 + len(class.Groups()) + len(ids)
	return ids
}

// followNode makes, renews or ends the driver of a node, and looks after a node
// that lost its session.
func (l *leadership) followNode(id string, view *fsm.View) {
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
	if wanted { // The node must count as unread all the time, or a restore's hold could end between the two drivers.
		created = newDriver(l, node, session, view)
		if session.Continued {
			created.routes.ackedAtStart = max(node.Acked, l.ackedBeforeMove(id, old))
		}
	}
	var replaced fsm.SessionName
	if had {
		replaced = old.session.Name
		old.stop(ErrSessionOver)
		l.liveness.OnSessionEnded(old.session, old.lastRoutes)
	}
	left := l.passHeritage(id, view, old)
	l.mu.Lock()
	delete(l.drivers, id)
	if wanted {
		created.lists.planFirst(view, node, left)
		l.drivers[id] = created
	}
	l.mu.Unlock()
	if created != nil {
		l.liveness.OnRegistered(id, session.Name, replaced)
		created.start()
		l.wakePeers(node, view)
	}
}

// wakePeers looks again at links that wait for a connected node of the group
// (protocol C7).
func (l *leadership) wakePeers(node *fsm.Node, view *fsm.View) {
	for peer := range view.LinkedGroups(node.Group) {
		if link, ok := view.LinkBetween(node.Group, peer); ok && link.DestGroup == node.Group {
			l.links.Add(link.SourceNode)
		}
	}
}

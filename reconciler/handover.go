package reconciler

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// When a connection ends, its node tells its peers name by name, but not if a peer offers the
// name by then. A third node would then keep its route to the old gateway for good, and lose half
// of the messages. So in a group of three or more, a name waits for the node that last routed
// it over a lost link: until the route is deleted, its loss is reported, or the node has left
// (protocol C16).

const (
	// handoverNodes is the size of group from which on there is a third node.
	handoverNodes = 3
	// handoverLimit bounds the wait. A node without a keepalive gives a silent connection up after
	// 140 s, and a busy one waits up to 5 s for its peers at each name before it reports.
	handoverLimit = 150 * time.Second
	// anyLink stands for the links of a node whose routes are not known yet.
	anyLink = ""
)

// handover is the names that a node routed over a link that it has lost, or is about to.
type handover struct {
	from    *driver
	linkID  string
	until   time.Time
	timer   *time.Timer // ends it then
	names   []fsm.NameKey
	waiting map[string]struct{} // ids of the siblings that hold a route back
	// holders are the ids of the siblings that have yet to answer a recall, which lasts until
	// recallEnds. It is nil if the names were not recalled.
	holders    map[string]struct{}
	recallEnds time.Time
}

type groupName struct {
	group string
	name  fsm.NameKey
}

// handovers are those of a leadership. Its lock may be taken while a driver's is held.
type handovers struct {
	wake func(nodeID string)
	open atomic.Int64 // how many there are; mostly none

	mu     sync.Mutex
	byLink map[*driver]map[string]*handover
	byName map[groupName]*handover
	// recalls are the handovers whose source has to wait, by link.
	recalls map[string]*handover
}

func newHandovers(wake func(nodeID string)) *handovers {
	return &handovers{
		wake: wake, byLink: map[*driver]map[string]*handover{}, byName: map[groupName]*handover{}, recalls: map[string]*handover{},
	}
}

// followEnds tells the nodes at the ends of a changed link what has become of it. It runs
// before any driver sees the view.
func (l *leadership) followEnds(change fsm.LinkChange, view *fsm.View) {
	before := change.Before
	if before == nil || !before.Live() || before.DestNode == "" {
		return
	}
	link, known := view.Link(change.LinkID)
	for _, id := range []string{before.SourceNode, before.DestNode} {
		d, ok := l.driver(id)
		if !ok {
			continue
		}
		stays := known && link.Live() && link.End(d.group) == id
		d.mu.Lock()
		if id == before.DestNode && before.Status == fsm.LinkApplied && (!stays || link.DestRevision != before.DestRevision) {
			d.reading.wantConnections() // its source has let go of the connection, and it may not have
		}
		switch {
		case stays && link.Status == fsm.LinkApplied && !link.Avoided:
			l.handovers.end(d, before.ID)
		case !stays || before.Status == fsm.LinkApplied:
			d.handOver(view, before.ID)
		}
		if id == before.DestNode && (!known || !link.Live()) {
			d.recall(view, before.ID)
		}
		d.mu.Unlock()
	}
}

// holdForStale makes all names of the group wait for a node that kept stale routes under an earlier
// leader, until its list tells which these are. The zero key stands for every name.
func (d *driver) holdForStale(view *fsm.View, node *fsm.Node) {
	if len(node.StaleLinks) > 0 && hasThirdNode(view, d.group) {
		d.learning = unreadStale
		d.l.handovers.begin(d, anyLink, []fsm.NameKey{{}})
	}
}

// resumeHandovers ends that hold, and begins again what the earlier leader had begun. d.mu is held.
func (d *driver) resumeHandovers(view *fsm.View) {
	if d.learning != unreadStale {
		return
	}
	for id := range d.mirror.links {
		if link, ok := view.Link(id); !ok && view.OwnLinkID(id) || ok && (link.Status != fsm.LinkApplied || link.Avoided || link.End(d.group) != d.id) {
			d.handOver(view, id)
		}
	}
	d.learning = unread
	d.l.handovers.end(d, anyLink)
}

// handOverEnded begins a handover for each connection of the mirror that a list no longer shows.
// A loss that was reported while the list was on its way is not reported again, so it is kept.
func (d *driver) handOverEnded(view *fsm.View, fresh map[string]*heldLink) {
	for id, before := range d.mirror.links {
		if after, held := fresh[id]; !held {
			d.handOver(view, id)
		} else if d.flight != nil && !before.reported.Before(d.flight.since) {
			after.reported = before.reported
		}
	}
}

// handOver makes the node's siblings wait for the names that it routes over a link. d.mu is held.
func (d *driver) handOver(view *fsm.View, linkID string) {
	held, ok := d.mirror.links[linkID]
	if ok && !held.reported.IsZero() || d.stopped != nil || !hasThirdNode(view, d.group) {
		return
	}
	var names []fsm.NameKey
	if ok { // the mirror learns of an incoming link with its first route
		names = slices.Collect(maps.Keys(held.routes))
	}
	if d.flight != nil {
		for _, route := range d.flight.sets {
			if route.linkID == linkID {
				names = append(names, route.name)
			}
		}
	}
	if len(names) > 0 {
		d.l.handovers.begin(d, linkID, names)
	}
}

// withdrawFirst deletes routes over connections that the node is about to end, and reports whether
// there were any. A sibling may have got their names before the handover began.
func (d *driver) withdrawFirst(view *fsm.View, linkIDs []string) bool {
	if len(linkIDs) == 0 || !hasThirdNode(view, d.group) {
		return false
	}
	var routes []routeKey
	size := 0
	for _, id := range linkIDs {
		for name, route := range d.mirror.routesOver(id) {
			if size += push.RouteSize(name, id); size > push.MaxBytes || len(routes) == push.MaxRoutes {
				break
			}
			if !route.undeletable {
				routes = append(routes, routeKey{linkID: id, name: name})
			}
		}
	}
	if len(routes) == 0 {
		return false
	}
	d.sendRoutes(routes, nil, func(ackOf) {
		d.l.links.Add(d.id)
		d.release()
	})
	return true
}

func hasThirdNode(view *fsm.View, name string) bool {
	group, ok := view.Group(name)
	return ok && group.Present >= handoverNodes
}

// begin opens a handover, unless the node has one of that link.
func (h *handovers) begin(d *driver, linkID string, names []fsm.NameKey) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byLink[d][linkID] != nil {
		return
	}
	begun := &handover{from: d, linkID: linkID, until: time.Now().Add(handoverLimit), names: names, waiting: map[string]struct{}{}}
	for _, name := range names {
		h.byName[groupName{d.group, name}] = begun
	}
	if h.byLink[d] == nil {
		h.byLink[d] = map[string]*handover{}
	}
	h.byLink[d][linkID] = begun
	h.open.Add(1)
	begun.timer = time.AfterFunc(handoverLimit, func() {
		h.locked(func() {
			if len(begun.waiting) > 0 {
				d.logger.Warn("node has not given up the routes of a lost link; its siblings get theirs all the same", "link", linkID)
			}
			h.remove(begun)
		})
	})
}

// locked runs a function under the lock, unless there is no handover at all.
func (h *handovers) locked(run func()) {
	if h.open.Load() > 0 {
		h.mu.Lock()
		defer h.mu.Unlock()
		run()
	}
}

// wait returns how long at most a node has to hold its route of a name back; 0 if it need not.
// The node is woken when that changes.
func (h *handovers) wait(d *driver, name fsm.NameKey) (wait time.Duration) {
	h.locked(func() {
		if other := cmp.Or(h.byName[groupName{d.group, name}], h.byName[groupName{group: d.group}]); other != nil && other.from != d {
			other.waiting[d.id] = struct{}{}
			wait = time.Until(other.until)
		}
	})
	return wait
}

// linksOf returns the ids of the links of which a node has a handover.
func (h *handovers) linksOf(d *driver) (ids []string) {
	h.locked(func() { ids = slices.Collect(maps.Keys(h.byLink[d])) })
	return ids
}

// reported takes a node's withdrawal of a name. A node reports a lost link only after it has
// told its peers of all its names, so one withdrawal ends the handover.
func (h *handovers) reported(d *driver, name fsm.NameKey) {
	h.locked(func() {
		if own := h.byName[groupName{d.group, name}]; own != nil && own.from == d {
			h.remove(own)
		}
	})
}

// deleted frees the names whose routes a node has deleted.
func (h *handovers) deleted(d *driver, routes []routeKey) {
	h.locked(func() {
		for _, route := range routes {
			key := groupName{d.group, route.name}
			if own := h.byName[key]; own != nil && own.from == d && own.linkID == route.linkID {
				delete(h.byName, key)
				h.wakeWaiting(own)
			}
		}
	})
}

// end ends the handover of a link that stands again at the same node.
func (h *handovers) end(d *driver, linkID string) {
	h.locked(func() { h.remove(h.byLink[d][linkID]) })
}

// endAll ends the handovers of a node whose session is over.
func (h *handovers) endAll(d *driver) {
	h.locked(func() {
		for _, own := range h.byLink[d] {
			h.remove(own)
		}
	})
}

// remove takes nil, and a handover that has ended already. h.mu is held.
func (h *handovers) remove(over *handover) {
	if over == nil || h.byLink[over.from][over.linkID] != over {
		return
	}
	for _, name := range over.names {
		if key := (groupName{over.from.group, name}); h.byName[key] == over {
			delete(h.byName, key)
		}
	}
	if h.recalls[over.linkID] == over {
		delete(h.recalls, over.linkID)
	}
	if delete(h.byLink[over.from], over.linkID); len(h.byLink[over.from]) == 0 {
		delete(h.byLink, over.from)
	}
	over.timer.Stop()
	h.open.Add(-1)
	h.wakeWaiting(over)
}

func (h *handovers) wakeWaiting(of *handover) {
	for id := range of.waiting {
		h.wake(id)
	}
	clear(of.waiting)
}

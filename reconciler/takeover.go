package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	// verifyAfter is when the first assumed mirror is compared with its node's list, and
	// verifySpread over how many seconds the others follow. What waited for a leader goes first.
	verifyAfter  = 2 * time.Second
	verifySpread = 8
	// maxUnconfirmedBytes bounds the names that a request for a digest has.
	maxUnconfirmedBytes = 256 << 10
	// recentRegistration is how old a session is at most of which a predecessor may
	// not have read the lists yet (protocol N8). The clock is the state's.
	recentRegistration = 2 * time.Minute
	// readLaterSpread is over how many seconds such nodes are read, behind those with
	// links: all of a fleet may have registered anew just before.
	readLaterSpread = 30
)

// planFirstLists decides whether a new driver can begin with the node's connections alone
// (protocol C15, N8). Every node lists every name of the fleet, so reading all route lists
// costs nodes times names.
func (d *driver) planFirstLists(view *fsm.View, node *fsm.Node) {
	_, found := d.l.found[d.session.Name]
	long, linked := view.NameCount() >= d.l.LongList, d.holdsLinks(view)
	switch {
	case d.l.deletionsWait(view) > 0 || d.hasDoubts(view) || node.MayHoldOldRoutes():
		return
	case linked && found && long && d.l.inherited != nil:
		d.inherited = d.l.inherited
	case !linked && long && d.l.ReconcilePeriod > 0:
		d.replayed = true
	case !linked && found:
		if view.Clock().Sub(d.session.RegisteredAt) < recentRegistration {
			d.readLater = time.Duration(1+spread(d.id, readLaterSpread)) * time.Second
		}
	default:
		return
	}
	d.reading = readConnectionsFirst
}

// checkReplay has the lists read if the state has a name of the node that it has not
// announced again in this session. A node tells all its names when it registers, but not
// those that ended while it had no stream.
func (d *driver) checkReplay(view *fsm.View) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.replayed {
		return
	}
	if wait := time.Until(d.created.Add(laterAfter)); wait > 0 { // the timer of an earlier session
		d.l.timers.AddAfter(timerKey(timerReplay, d.id), wait)
		return
	}
	suspect := d.session.Resumed // its names may have gone with the session before
	for name := range view.NamesOf(d.id) {
		announcer, _ := announcerOf(view, d.id, name)
		if suspect = announcer.Epoch != d.session.Epoch; suspect {
			break
		}
	}
	if suspect {
		d.reading.wantBoth()
		d.l.links.Add(d.id)
	}
}

// takeOver fills the mirror with what the node has confirmed to earlier leaders, so that
// changes go on before its routes are listed. The list follows in any case. d.mu is held.
func (d *driver) takeOver(connections []*controllerpb.ConnectionEntry) {
	assumed, ok := d.confirmed(d.inherited, connections)
	d.inherited = nil
	if !ok {
		d.needLists()
		return
	}
	d.mirror = assumed
	d.reading.assume()
	if len(assumed.unconfirmed) > 0 {
		d.reading.wantBoth()
	}
	d.l.timers.AddAfter(timerKey(timerVerify, d.id), verifyAfter+time.Duration(spread(d.id, verifySpread*1000))*time.Millisecond)
}

// verify has the lists read unless that was done since the takeover.
func (d *driver) verify() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mirror.assumed {
		d.reading.wantBoth()
	}
}

// confirmed returns the mirror of a node by a view. It is false unless the node holds exactly
// the links that it has confirmed, has refused no route, and was not silent.
func (d *driver) confirmed(view *fsm.View, connections []*controllerpb.ConnectionEntry) (*mirror, bool) {
	node, ok := view.Node(d.id)
	if !ok || node.Silent || len(node.Failures) > 0 {
		return nil, false
	}
	m := &mirror{assumed: true, unconfirmed: map[fsm.NameKey]struct{}{}}
	m.links = m.loadConnections(connections, d.knowledge(view))
	if session, _ := node.CommandSession(); session.Name != d.session.Name || !d.linksConfirmed(view, node, m) {
		return nil, false
	}
	room := maxUnconfirmedBytes
	unconfirmed := func(name fsm.NameKey) (fits bool) {
		m.unconfirmed[name] = struct{}{}
		room -= len(name.Encoded())
		return room >= 0
	}
	for tombstone := range view.Tombstones() {
		if tombstone.Revision > node.Acked && !unconfirmed(tombstone.Name.Key()) {
			return nil, false
		}
	}
	forwarding := view.ForwardingLinks(d.id)
	for record := range view.Names() {
		if revision := view.NameRevision(record); revision > node.Acked {
			// A second announcer or another instance may have taken a route away. Any other loss
			// leaves a tombstone.
			concerned := len(record.Announcers) > 1 || revision != record.Announcers[0].First.Index || len(forwarding.Links(record)) > 0
			if concerned && !unconfirmed(record.Key) {
				return nil, false
			}
			continue
		}
		for _, link := range forwarding.Links(record) {
			held := m.links[link.ID]
			held.routes[record.Key] = heldRoute{found: true, doubtful: !held.outgoing && !d.keptRoutes() && d.predatesSession(link, record)}
		}
	}
	return m, true
}

// linksConfirmed reports whether the node's connections are its links in a view, and neither
// these nor the trees have changed since it confirmed its routes.
func (d *driver) linksConfirmed(view *fsm.View, node *fsm.Node, m *mirror) bool {
	known, live := d.knowledge(view), 0
	for link := range view.LinksOf(d.id) {
		if !link.Live() {
			continue
		}
		live++
		held, ok := m.links[link.ID]
		if !ok || held.duplicate || held.outgoing != (link.SourceNode == d.id) || held.peer != known.peer(link.ID) ||
			link.Status != fsm.LinkApplied || view.RouteRevision(link, d.id, &fsm.NameRecord{}) > node.Acked {
			return false
		}
	}
	return live == len(m.links)
}

// dialsRecorded reports whether none of the links of a first command waits for its outcome.
func (d *driver) dialsRecorded(links []*fsm.Link) bool {
	return !slices.ContainsFunc(links, func(pushed *fsm.Link) bool {
		link, ok := d.inherited.Link(pushed.ID)
		return ok && link.Status == fsm.LinkPending
	})
}

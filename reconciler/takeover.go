package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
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

// planFirst decides whether a new driver can begin with the node's connections alone
// (protocol C15, N8). Every node lists every name of the fleet, so reading all route lists
// costs nodes times names.
func (d *listDriver) planFirst(view *fsm.View, node *fsm.Node) {
	_, found := d.l.found[d.session.Name]
	long, linked := view.NameCount() >= d.l.LongList, d.holdsLinks(view)
	first := resync.ShortStart
	switch {
	case d.l.deletionsWait(view).Left > 0 || d.hasDoubts(view) || node.MayHoldOldRoutes():
		first = resync.NewSession
	case linked && found && long && d.l.inherited != nil:
		d.inherited = d.l.inherited
	case !linked && long && d.l.ReconcilePeriod > 0:
		d.replayed = true
		d.reads.RequestAt(resync.NamesNotRepeated, d.created.Add(laterAfter))
	case !linked && found:
		if view.Clock().Sub(d.session.RegisteredAt) < recentRegistration {
			d.reads.RequestAt(resync.RecentRegistration, d.created.Add(time.Duration(1+spread(d.id, readLaterSpread))*time.Second))
		}
	default:
		first = resync.NewSession
	}
	d.reads.Request(first)
}

// planAfter asks for the lists that the beginning of the node's stream calls for.
func (d *listDriver) planAfter(first southbound.First) {
	if first.Burst && d.inherited == nil {
		// Nobody knows whether a predecessor has read the lists since the burst. A takeover reads them anyway.
		d.reads.Request(resync.NewSession)
	}
	if first.Continued && d.replayed {
		// The node knows of no new session, and announces nothing again (protocol S5).
		d.reads.Request(resync.NewSession)
	}
}

// startAfresh drops what earlier leaders knew, and has the lists read in its place.
func (d *listDriver) startAfresh() {
	d.inherited = nil
	d.reads.Request(resync.NewSession)
}

// hasUnrepeatedName reports whether the state has a name of the node that it has not announced again in
// this session. A node tells all its names when it registers, but not those that ended while it had no stream.
func (d *listDriver) hasUnrepeatedName(view *fsm.View) bool {
	hasNames := false
	for name := range view.NamesOf(d.id) {
		if announcer, _ := desired.AnnouncerOf(view, d.id, name); announcer.Epoch != d.session.Epoch {
			return true
		}
		hasNames = true
	}
	return d.session.Resumed && !hasNames // Its names may have gone with the session before.
}

// takeOver fills the mirror with what the node has confirmed to earlier leaders, so that
// changes go on before its routes are listed. The list follows in any case. d.mu is held.
func (d *listDriver) takeOver(connections []*controllerpb.ConnectionEntry) {
	assumed, ok := d.confirmed(d.inherited, connections)
	if !ok {
		d.startAfresh()
		return
	}
	d.inherited = nil
	d.mirror = assumed
	d.reads.Assume()
	if len(assumed.Unconfirmed) > 0 {
		d.reads.Request(resync.AssumedRoutes)
	}
	d.readAfter(resync.AssumedRoutes, verifyAfter+time.Duration(spread(d.id, verifySpread*1000))*time.Millisecond)
}

// confirmed returns the mirror of a node by a view. It is false unless the node holds exactly
// the links that it has confirmed, has refused no route, and was not silent.
func (d *listDriver) confirmed(view *fsm.View, connections []*controllerpb.ConnectionEntry) (*mirror.Mirror, bool) {
	node, ok := view.Node(d.id)
	if !ok || node.Silent || len(node.Failures) > 0 {
		return nil, false
	}
	m := mirror.Assume(connections, d.knowledge(view))
	if session, _ := node.CommandSession(); session.Name != d.session.Name || !d.linksConfirmed(view, node, m) {
		return nil, false
	}
	room := maxUnconfirmedBytes
	unconfirmed := func(name fsm.NameKey) (fits bool) {
		m.Unconfirmed[name] = struct{}{}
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
			held := m.Add(link.ID)
			held.Routes[record.Key] = mirror.Route{Found: true, Doubtful: !held.Outgoing && !d.keptRoutes() && d.predatesSession(link, record)}
		}
	}
	return m, true
}

// linksConfirmed reports whether the node's connections are its links in a view, and neither
// these nor the trees have changed since it confirmed its routes.
func (d *listDriver) linksConfirmed(view *fsm.View, node *fsm.Node, m *mirror.Mirror) bool {
	known, live := d.knowledge(view), 0
	for link := range view.LinksOf(d.id) {
		if !link.Live() {
			continue
		}
		live++
		held, ok := m.Link(link.ID)
		sameConnection := ok && !held.Duplicate && held.Outgoing == (link.SourceNode == d.id) && held.Peer == known.Peer(link.ID)
		if !sameConnection || link.Status != fsm.LinkApplied || view.RouteRevision(link, d.id, &fsm.NameRecord{}) > node.Acked {
			return false
		}
	}
	return live == m.LinkCount()
}

// inheritsDials reports whether earlier leaders have recorded the outcome of each dial of a first command.
func (d *listDriver) inheritsDials(links []*fsm.Link) bool {
	return d.inherited != nil && !slices.ContainsFunc(links, func(pushed *fsm.Link) bool {
		link, ok := d.inherited.Link(pushed.ID)
		return ok && link.Status == fsm.LinkPending
	})
}

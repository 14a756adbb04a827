package reconciler

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// maxUnconfirmedBytes bounds the encoded names whose routes a new driver is unsure of, and therefore
// asks about one by one when it requests checksums or queries the sidecar's ledger.
const maxUnconfirmedBytes = 256 << 10

// warmStart is what was known of a node's routes before its driver began (protocol C15). Either view or
// mirror is set, and nobody changes them.
type warmStart struct {
	// view is the last state that earlier leaders can have acted on. It has the log index up to which
	// the node had confirmed its routes.
	view *fsm.View
	// mirror is the mirror of the node's previous driver under this leader.
	mirror *mirror.Mirror
	// pendingReadReasons are the reasons for which the previous driver still wanted to read the node's
	// route list.
	pendingReadReasons []resync.Reason
}

// transferWarmStart returns what is known of a node's routes for its new session, or nil. If the node
// is cut off, it stores that knowledge until the node returns. stopped is the node's previous driver,
// or nil. Only the goroutine that follows the state calls it.
//
// A node whose sidecar moves to another replica keeps its routes. Its new session may replace the old one
// directly, or follow after any time without one.
func (l *leadership) transferWarmStart(id string, view *fsm.View, stopped *driver) *warmStart {
	warm := l.warmStarts[id]
	delete(l.warmStarts, id)
	switch {
	case stopped != nil:
		warm = stopped.exportWarmStart()
	case l.inheritedView != nil:
		warm = &warmStart{view: l.inheritedView}
	}
	node, ok := view.Node(id)
	if !ok || node.State != fsm.NodePresent || warm == nil {
		return nil
	}
	session, connected := node.CommandSession()
	if !connected {
		if node.HasSidecar() {
			l.warmStarts[id] = warm
		}
		return nil
	}
	_, found := l.sessionsAtStart[session.Name]
	newLeader, moved := found && l.inheritedView != nil, session.Continued && !session.Resumed
	if newLeader || moved {
		return warm
	}
	return nil
}

// ackedIndexBeforeReplicaChange returns the log index up to which a node had confirmed its routes
// before its sidecar moved to another replica. The state forgets that index with the new session, but
// the node keeps its routes and their pins. The former driver may be nil.
func (l *leadership) ackedIndexBeforeReplicaChange(id string, former *driver) (acked uint64) {
	if former != nil {
		acked = former.routes.ackedIndexAtStart // safe without the lock: it never changes
	}
	for _, before := range []*fsm.View{l.inheritedView, l.view()} {
		if before == nil {
			continue
		}
		if node, ok := before.Node(id); ok {
			acked = max(acked, node.Acked)
		}
	}
	return acked
}

// exportWarmStart returns what a stopped driver knew of its node's routes, or nil.
func (d *driver) exportWarmStart() *warmStart {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mirror.ListsWereRead || d.mirror.RoutesAreGuessed {
		return &warmStart{mirror: d.mirror, pendingReadReasons: d.readSchedule.ReasonsNeedingRouteList()}
	}
	return d.lists.warmStart
}

// guessRoutes returns a mirror with the routes that the node probably has according to a warm start. It
// returns nil if the routes of too many names are uncertain.
func (d *listDriver) guessRoutes(from *warmStart) *mirror.Mirror {
	if from.mirror == nil {
		return d.guessFromConfirmedRoutes(from.view)
	}
	guess, remaining := from.mirror.GuessForNextSession(), maxUnconfirmedBytes
	for name := range guess.UncertainNames {
		if remaining -= len(name.Encoded()); remaining < 0 {
			return nil
		}
	}
	return guess
}

// guessFromConfirmedRoutes returns a guessed mirror with the routes that the node had confirmed in a
// view. It returns nil if too many names have changed since that confirmation.
func (d *listDriver) guessFromConfirmedRoutes(view *fsm.View) *mirror.Mirror {
	node, ok := view.Node(d.id)
	if !ok {
		return nil
	}
	guess, remaining := mirror.NewGuess(), maxUnconfirmedBytes
	unconfirmed := func(name fsm.NameKey) (fits bool) {
		guess.UncertainNames[name] = struct{}{}
		remaining -= len(name.Encoded())
		return remaining >= 0
	}
	for tombstone := range view.Tombstones() {
		if tombstone.Revision > node.Acked && !unconfirmed(tombstone.Name.Key()) {
			return nil
		}
	}
	forwarding := view.ForwardingLinks(d.id)
	for record := range view.Names() {
		if revision := view.NameRevision(record); revision > node.Acked {
			// The name has changed since the node last confirmed its routes. Its routes at this node
			// are uncertain if one is wanted now, or if a second announcer or another instance may have
			// made one unwanted. In any other case where a route became unwanted, there is a tombstone.
			concerned := len(record.Announcers) > 1 || revision != record.Announcers[0].First.Index || len(forwarding.Links(record)) > 0
			if concerned && !unconfirmed(record.Key) {
				return nil
			}
			continue
		}
		for _, link := range forwarding.Links(record) {
			age := mirror.SetInStream
			if link.SourceNode != d.id && !d.streamPredatesSession() {
				age = d.routeAgeByState(node, link, record)
			}
			guess.AddGuessedRoute(mirror.Key{LinkID: link.ID, Name: record.Key}, age)
		}
	}
	return guess
}

// mayTrustGuess reports whether the driver may send commands based on routes that it has guessed from a
// view, before it has read the node's route list. For that the node must be in the same session, have
// exactly the links that it has confirmed, have refused no route, and not have been silent.
func (d *listDriver) mayTrustGuess(view *fsm.View, assumed *mirror.Mirror) bool {
	if view == nil {
		return false
	}
	node, _ := view.Node(d.id) // The view has the node, or no routes would have been guessed from it.
	session, _ := node.CommandSession()
	return session.Name == d.session.Name && !node.Silent && len(node.Failures) == 0 && d.linksMatchConfirmed(view, node, assumed)
}

// linksMatchConfirmed reports whether the connections in m are exactly the node's links in a view, and
// neither these links nor the routing trees have changed since the node confirmed its routes.
func (d *listDriver) linksMatchConfirmed(view *fsm.View, node *fsm.Node, m *mirror.Mirror) bool {
	known, live := d.stateLookups(view), 0
	for link := range view.LinksOf(d.id) {
		if !link.Live() {
			continue
		}
		live++
		installed, ok := m.Link(link.ID)
		sameConnection := ok && !installed.HasTwoConnections && installed.Outgoing == (link.SourceNode == d.id) && installed.Peer == known.ExpectedPeer(link.ID)
		if !sameConnection || link.Status != fsm.LinkApplied || view.RouteRevision(link, d.id, &fsm.NameRecord{}) > node.Acked {
			return false
		}
	}
	return live == m.LinkCount()
}

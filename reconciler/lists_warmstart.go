package reconciler

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// maxUnconfirmedBytes bounds the names that a request for a digest or a recall has.
const maxUnconfirmedBytes = 256 << 10

// heritage is what was known of a node's routes before its driver began (protocol C15). Either view or
// mirror is set, and nobody changes them.
type heritage struct {
	// view has all that earlier leaders can have acted on, and what the node has confirmed to them.
	view *fsm.View
	// mirror is that of the node's last driver under this leader, and unanswered the routes of its last command.
	mirror     *mirror.Mirror
	unanswered []mirror.Key
	// doubts are the reasons for which that driver still wanted the node's route list.
	doubts []resync.Reason
}

// passHeritage follows a change of a node, and returns the heritage of its new session, or nil. The driver
// that has just been stopped may be nil. Only the goroutine that follows the state calls it.
//
// A node whose sidecar moves to another replica keeps its routes. Its new session may replace the old one
// directly, or follow after any time without one.
func (l *leadership) passHeritage(id string, view *fsm.View, stopped *driver) *heritage {
	left := l.heritages[id]
	delete(l.heritages, id)
	switch {
	case stopped != nil:
		left = stopped.bequeath()
	case l.inherited != nil:
		left = &heritage{view: l.inherited}
	}
	node, ok := view.Node(id)
	if !ok || node.State != fsm.NodePresent || left == nil {
		return nil
	}
	session, connected := node.CommandSession()
	if !connected {
		if node.HasSidecar() {
			l.heritages[id] = left
		}
		return nil
	}
	_, found := l.found[session.Name]
	newLeader, moved := found && l.inherited != nil, session.Continued && !session.Resumed
	if newLeader || moved {
		return left
	}
	return nil
}

// ackedBeforeMove returns the index that a node had confirmed before its sidecar moved to another replica. The state
// forgets that with the new session, but the node keeps its routes and their pins. The former driver may be nil.
func (l *leadership) ackedBeforeMove(id string, former *driver) (acked uint64) {
	if former != nil {
		acked = former.routes.ackedAtStart // It never changes.
	}
	for _, before := range []*fsm.View{l.inherited, l.view()} {
		if before == nil {
			continue
		}
		if node, ok := before.Node(id); ok {
			acked = max(acked, node.Acked)
		}
	}
	return acked
}

// bequeath returns what a stopped driver knew, or nil.
func (d *driver) bequeath() *heritage {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mirror.Listed || d.mirror.Assumed {
		return &heritage{mirror: d.mirror, unanswered: d.routes.unanswered, doubts: d.reads.Doubts()}
	}
	return d.lists.inherited
}

// guessRoutes returns nil if too many names are unconfirmed.
func (d *listDriver) guessRoutes(from *heritage) *mirror.Mirror {
	if from.mirror == nil {
		return d.confirmedRoutes(from.view)
	}
	guess, room := from.mirror.HandOn(from.unanswered), maxUnconfirmedBytes
	for name := range guess.Unconfirmed {
		if room -= len(name.Encoded()); room < 0 {
			return nil
		}
	}
	return guess
}

// confirmedRoutes guesses that the node holds what it has confirmed in a view.
func (d *listDriver) confirmedRoutes(view *fsm.View) *mirror.Mirror {
	node, ok := view.Node(d.id)
	if !ok {
		return nil
	}
	guess, room := mirror.NewGuess(), maxUnconfirmedBytes
	unconfirmed := func(name fsm.NameKey) (fits bool) {
		guess.Unconfirmed[name] = struct{}{}
		room -= len(name.Encoded())
		return room >= 0
	}
	for tombstone := range view.Tombstones() {
		if tombstone.Revision > node.Acked && !unconfirmed(tombstone.Name.Key()) {
			return nil
		}
	}
	forwarding := view.ForwardingLinks(d.id)
	for record := range view.Names() {
		if revision := view.NameRevision(record); revision > node.Acked {
			// A second announcer or another instance may have taken a route away. Any other loss
			// leaves a tombstone.
			concerned := len(record.Announcers) > 1 || revision != record.Announcers[0].First.Index || len(forwarding.Links(record)) > 0
			if concerned && !unconfirmed(record.Key) {
				return nil
			}
			continue
		}
		for _, link := range forwarding.Links(record) {
			doubtful := link.SourceNode != d.id && !d.keptRoutes() && d.predatesSession(link, record)
			guess.Add(link.ID).Routes[record.Key] = mirror.Route{Found: true, Doubtful: doubtful}
		}
	}
	return guess
}

// mayAssume reports whether a guess from a view needs no check before commands go on. For that the node must be
// in the same session, hold exactly the links that it has confirmed, have refused no route, and not have been silent.
func (d *listDriver) mayAssume(view *fsm.View, assumed *mirror.Mirror) bool {
	if view == nil {
		return false
	}
	node, _ := view.Node(d.id) // There is no guess without it.
	session, _ := node.CommandSession()
	return session.Name == d.session.Name && !node.Silent && len(node.Failures) == 0 && d.linksConfirmed(view, node, assumed)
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

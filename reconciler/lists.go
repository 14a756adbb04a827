package reconciler

import (
	"errors"
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// slowLists is how long lists may take before commands get as long a turn after them. Others may ask
// for a node's lists each second, so a slow node would be listed for ever and told nothing.
const slowLists = 500 * time.Millisecond

// listPair gathers the two answers to a pair of list requests.
type listPair struct {
	flight *flight
	// asked is the view when the lists were asked for: what changed since is not
	// in them.
	asked *fsm.View
	// connectionsOnly: the routes were not asked for.
	connectionsOnly bool
	seed            uint64 // of the digest

	// The driver's lock guards the following fields.
	connections, routes *southbound.Answer
}

// gotList keeps one answer in its field of a pair, and takes the lists once all have come.
func (d *driver) gotList(p *listPair, field **southbound.Answer, answer southbound.Answer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*field = &answer
	if d.stopped != nil || d.flight != p.flight || p.connections == nil || p.routes == nil && !p.connectionsOnly {
		return
	}
	d.endList()
	if time.Since(p.flight.since) > slowLists {
		d.commandsUntil = time.Now().Add(slowLists)
	}
	err := p.connections.Err
	if p.routes != nil {
		err = errors.Join(err, p.routes.Err)
	}
	switch {
	case !d.succeeded(err):
	case p.connectionsOnly:
		d.connectionsListed(p.asked, p.connections.Connections)
	default:
		d.listed(p.asked, p.connections.Connections, p.routes, p.seed)
	}
}

// listsTurn reports whether lists are wanted and have their turn: those under way are
// bounded over the whole fleet.
func (d *driver) listsTurn(view *fsm.View) bool {
	if d.reading == readNothing {
		return false
	}
	if wait := time.Until(d.commandsUntil); wait > 0 && !d.reading.first() {
		d.l.links.AddAfter(d.id, wait)
		return false
	}
	bytes := connectionListBytes
	if d.reading.both() {
		bytes += view.NameCount() * nameBytes
	}
	return d.l.lists.acquire(d, d.holdsLinks(view), bytes)
}

// holdsLinks reports whether the node is an end of a link.
func (d *driver) holdsLinks(view *fsm.View) bool {
	for link := range view.LinksOf(d.id) {
		if link.Live() {
			return true
		}
	}
	return false
}

// endList gives the place of a list back that was read, or is not waited for. d.mu is held.
func (d *driver) endList() {
	if d.flight != nil && d.flight.phase == flightListing {
		d.flight.phase = flightAsking
		d.l.lists.leave(d)
	}
}

// yieldList gives a turn back that the driver cannot use now. d.mu is held.
func (d *driver) yieldList() {
	if d.flight == nil || d.flight.phase != flightListing {
		d.l.lists.yield(d)
	}
}

// askLists reads what the node holds.
func (d *driver) askLists() {
	flight := d.occupy()
	flight.phase = flightListing
	d.requestLists(flight, 0, d.reading.ask(d.inherited != nil))
}

// knowledge is what a view says of the links in the node's lists.
func (d *driver) knowledge(view *fsm.View) knowledge {
	known := knowledge{forgotten: func(linkID string, name fsm.Name) bool { return d.forgotten(view, linkID, name) }}
	known.key = view.NameKey
	known.revision = func(linkID string) uint64 {
		if link, ok := view.Link(linkID); ok {
			return link.RevisionAt(d.id)
		}
		return 0
	}
	known.keepalive = func(linkID string) bool {
		link, ok := view.Link(linkID)
		return ok && push.Enforced(view, link).GetKeepalive() != nil
	}
	known.peer = func(linkID string) string {
		if link, ok := view.Link(linkID); ok {
			if peer, ok := view.Node(link.PeerOf(d.id)); ok {
				return peer.LocalID
			}
		}
		return ""
	}
	return known
}

// forgotten judges a route over an incoming connection that is there when the
// node is first listed: set before the stream began, it can no longer be deleted
// (protocol N6). A session that this leadership found may have set some itself:
// those that were not wanted before it began. Where this errs the node tells when
// it is asked to delete the route.
func (d *driver) forgotten(view *fsm.View, linkID string, name fsm.Name) bool {
	if d.keptRoutes() {
		return false
	}
	// Stamps of the state do not tell: they may be of a clock that runs ahead of
	// this leader's (protocol D6).
	if _, found := d.l.found[d.session.Name]; !found {
		return true
	}
	link, linked := view.Link(linkID)
	record, announced := view.NameRecord(name)
	return linked && announced && d.predatesSession(link, record)
}

func (d *driver) predatesSession(link *fsm.Link, record *fsm.NameRecord) bool {
	return max(link.RevisionAt(d.id), record.Revision) < d.session.Epoch
}

// connectionsListed takes the node's connections alone: enough to see which
// links stand. If they are not those that the mirror knows, the routes are
// listed too.
func (d *driver) connectionsListed(view *fsm.View, connections []*controllerpb.ConnectionEntry) {
	d.linksNoted = true
	switch {
	case d.inherited != nil:
		d.takeOver(connections)
	case d.mirror.differs(connections, d.knowledge(view)):
		d.needLists()
	case !d.mirror.assumed:
		d.mirror.listed = true // without links there are no routes
		d.mirrorChanged(false)
	}
	d.release()
}

// noteRead notes that the state has what the node's lists say of it, in the view of the
// look and in all later ones. Until then names that are newer than a backup may look as
// if nobody announced them.
func (d *driver) noteRead() {
	if !d.learned && d.mirror.listed && !d.reading.first() && d.auditing == 0 {
		d.learned = true
		d.l.deletions.unread.Add(-1)
		d.l.late.done(d.id)
	}
}

// audited takes the outcome of a part of an audit that nothing else waits for.
func (d *driver) audited(result fsm.Result, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.auditing--
	if d.stopped == nil && err == nil {
		d.minIndex = max(d.minIndex, result.Index)
	} else {
		d.l.timers.AddAfter(timerKey(timerRecent, d.id), proposeRetryDelay)
	}
	d.l.links.Add(d.id)
}

// listed takes the node's lists: they replace the mirror, and what they say of
// the node's own links and names goes to the log.
func (d *driver) listed(view *fsm.View, connections []*controllerpb.ConnectionEntry, list *southbound.Answer, seed uint64) {
	fresh := d.mirror.read(connections, list.Routes, d.knowledge(view))
	switch {
	case list.Digest == nil:
		d.l.counters.routeLists.WithLabelValues(resultDecoded).Inc()
	case d.mirror.matches(fresh, list.Digest, seed):
		d.l.counters.routeLists.WithLabelValues(resultMatched).Inc()
		d.mirror.complete(fresh, list.Digest)
	default:
		d.l.counters.routeLists.WithLabelValues(resultDiffered).Inc()
		d.mirror.mismatched = true
		d.needLists()
		d.release()
		return
	}
	d.watchDuplicates(view, fresh)
	d.noteEndedLinks(view, fresh)
	drifted := d.mirror.load(fresh)
	d.inherited, d.replayed = nil, false
	d.forgetLinks(view)
	d.askSources(view)
	d.batch.markAll()
	d.batch.trySums = d.batch.trySums || list.Digest != nil
	d.linksNoted, d.routesNoted = true, true
	if peers := d.orphanLinks(view); len(peers) > 0 {
		wait := time.Until(d.orphansSearched.Add(orphanSearchInterval))
		if wait <= 0 {
			d.orphansSearched = time.Now()
		}
		for _, peer := range peers {
			d.l.timers.AddAfter(timerKey(timerOrphanLink, peer), wait)
		}
	}
	observed := &slimcppb.Observed{Links: d.observe(view), DriftedLinks: d.standing(view, drifted)}
	audits := d.audit(view, list.Routes)
	if len(observed.Links)+len(observed.DriftedLinks)+len(audits) == 0 {
		d.release()
		return
	}
	d.repairs()
	for _, audit := range audits[min(1, len(audits)):] {
		d.auditing++
		d.l.outbox.send(outgoing{command: d.observed(&slimcppb.Observed{Audit: audit}), done: d.audited})
	}
	if len(audits) > 0 {
		observed.Audit = audits[0]
	}
	d.propose(d.observed(observed))
}

// askSources has the lists of the sources read of links that end at the node by the
// state and not by its own list: whether they stand only their sources know (protocol L2).
func (d *driver) askSources(view *fsm.View) {
	for link := range view.LinksOf(d.id) {
		held, ok := d.mirror.links[link.ID]
		if link.Status == fsm.LinkApplied && link.DestNode == d.id && (!ok || held.outgoing) {
			d.l.timers.Add(timerKey(timerSource, link.ID))
		}
	}
}

// forgetLinks drops what is remembered of links that are gone: links come and go while
// a session lasts.
func (d *driver) forgetLinks(view *fsm.View) {
	gone := func(id string) bool {
		_, held := d.mirror.links[id]
		link, ok := view.Link(id)
		return !held && (!ok || !link.Live())
	}
	d.clocks.forget(gone)
	maps.DeleteFunc(d.retries, func(id string, _ retry) bool { return gone(id) })
	maps.DeleteFunc(d.missing, func(id string, _ int) bool { return gone(id) })
	maps.DeleteFunc(d.tests, func(id, _ string) bool { return gone(id) })
	maps.DeleteFunc(d.held, func(id string, _ hold) bool { return gone(id) })
}

// observe compares the links that the node dialled with its connection list,
// which is the truth about them (protocol L2).
func (d *driver) observe(view *fsm.View) (observed []*slimcppb.LinkObservation) {
	for link := range view.LinksOf(d.id) {
		if link.SourceNode != d.id && !d.onlyWitnessOfLoss(view, link) || !link.Live() {
			continue
		}
		seen := &slimcppb.LinkObservation{LinkId: link.ID, Revision: link.SourceRevision}
		held, listed := d.mirror.links[link.ID]
		switch live := listed && held.outgoing; {
		case !live && (link.Status == fsm.LinkApplied || link.Status == fsm.LinkConnecting):
			seen.Seen = &slimcppb.LinkObservation_Down{Down: "the source no longer holds the connection"}
		case live && held.peer != "" && d.differs(view, link, held):
			seen.Seen = &slimcppb.LinkObservation_Up{Up: held.peer}
		default:
			continue
		}
		observed = append(observed, seen)
	}
	return observed
}

// differs reports whether the source's list tells more about a link that stands
// than the state knows.
func (d *driver) differs(view *fsm.View, link *fsm.Link, held *heldLink) bool {
	destination := fsm.NodeID(link.DestGroup, held.peer)
	_, known := view.Node(destination)
	otherEnd := link.Status == fsm.LinkApplied && (link.DestNode != destination || link.DisputedBy != "")
	return known && (link.Status == fsm.LinkConnecting || otherEnd) // In any other status it is dialled first.
}

// orphanSearchInterval is the least time between two searches for the sources of orphan
// connections: a closed one stays in its ends' lists for moments.
const orphanSearchInterval = time.Second

// orphanLinks returns the own ids of nodes that hold the other end of a connection
// with an id of this cluster which no link has any more (protocol L4).
func (d *driver) orphanLinks(view *fsm.View) (peers []string) {
	for id, held := range d.mirror.links {
		if link, ok := view.Link(id); !held.outgoing && d.manages(view, id) && (!ok || !link.Live()) {
			peers = append(peers, held.peer)
		}
	}
	return peers
}

const (
	// duplicateWait is the time between two looks whether the older of two connections has ended. It
	// counts from the first look, so that the round trips of the looks do not lengthen the outage.
	duplicateWait = time.Second
	// duplicateLimit is how long it may take to end. One that was closed goes in moments; one that
	// fell silent stays for minutes.
	duplicateLimit = 2 * time.Second
)

// watchDuplicates gives a link a new id if the node goes on listing its old connection beside
// the new one. Every route that it set under that id would go to the old one (protocol C12).
func (d *driver) watchDuplicates(view *fsm.View, fresh map[string]*heldLink) {
	for id, held := range fresh {
		link, ok := view.Link(id)
		if !held.duplicate || !ok || !link.Live() {
			continue
		}
		held.duplicateSince = time.Now()
		if before, ok := d.mirror.links[id]; ok && before.duplicate {
			held.duplicateSince = before.duplicateSince
		}
		if time.Since(held.duplicateSince) >= duplicateLimit {
			d.l.replaceLink(link, "node "+d.id+" still holds a dead connection with its id", timerKey(timerDuplicate, d.id))
		}
		d.l.timers.AddAfter(timerKey(timerDuplicate, d.id), duplicateWait-time.Since(held.duplicateSince)%duplicateWait)
	}
}

// standing returns those of the links over which routes are wanted. Routes that
// went without a word are pending until they are set again (protocol C15).
func (d *driver) standing(view *fsm.View, ids []string) (standing []string) {
	for _, id := range ids {
		if link, ok := view.Link(id); ok && link.Status == fsm.LinkApplied {
			d.logger.Warn("node lost routes without reporting it", "link", id)
			standing = append(standing, id)
		}
	}
	return standing
}

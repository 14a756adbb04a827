package reconciler

import (
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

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
	d.reads.End(p.flight.since, time.Now())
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
	if !d.reads.Wanted() {
		return false
	}
	if wait := d.reads.Delay(time.Now()); wait > 0 {
		d.l.links.AddAfter(d.id, wait)
		return false
	}
	return d.l.lists.Acquire(d.reader(), d.reads.Rank(d.holdsLinks(view)), d.reads.Bytes(view.NameCount()))
}

func (d *driver) reader() resync.Reader { return resync.Reader{NodeID: d.id, Session: d.session.Name} }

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
		d.l.lists.Leave(d.reader())
	}
}

// yieldList gives a turn back that the driver cannot use now. d.mu is held.
func (d *driver) yieldList() {
	if d.flight == nil || d.flight.phase != flightListing {
		d.l.lists.Yield(d.reader())
	}
}

// askLists reads what the node holds.
func (d *driver) askLists() {
	flight := d.occupy()
	flight.phase = flightListing
	connectionsOnly, why := d.reads.Begin(d.inherited != nil)
	d.l.countRead(d.id, why...)
	d.requestLists(flight, 0, connectionsOnly)
}

// requestLists asks for both lists, or for the connections alone, on behalf of a flight.
func (d *driver) requestLists(flight *flight, timeout time.Duration, connectionsOnly bool) {
	pair := &listPair{flight: flight, asked: d.l.view(), connectionsOnly: connectionsOnly}
	call := southbound.Call{NodeID: d.id, Session: d.session.Name, Term: d.l.term, Timeout: timeout, Brief: true}
	call.Late = func() { d.lateAnswer(flight) }
	call.Silent = func() { d.unanswered(flight) }
	connections, routes := call, call
	connections.ListConnections, routes.ListRoutes = true, true
	d.l.Nodes.Call(connections, func(answer southbound.Answer) { d.gotList(pair, &pair.connections, answer) })
	if !connectionsOnly {
		routes.Digest = d.mirror.DigestRequest()
		pair.seed = routes.Digest.GetSeed()
		routes.PeerSeed = d.l.siblings.Seed()
		d.l.Nodes.Call(routes, func(answer southbound.Answer) {
			d.gotList(pair, &pair.routes, answer)
			d.l.siblings.Listed(d.id, answer.PeerSums)
		})
	}
}

// knowledge is what a view says of the links in the node's lists.
func (d *driver) knowledge(view *fsm.View) mirror.Knowledge {
	known := mirror.Knowledge{Forgotten: func(linkID string, name fsm.Name) bool { return d.forgotten(view, linkID, name) }}
	known.Key = view.NameKey
	known.Revision = func(linkID string) uint64 {
		if link, ok := view.Link(linkID); ok {
			return link.RevisionAt(d.id)
		}
		return 0
	}
	known.Keepalive = func(linkID string) bool {
		link, ok := view.Link(linkID)
		return ok && push.Enforced(view, link).GetKeepalive() != nil
	}
	known.Peer = func(linkID string) string {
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
	case d.mirror.Differs(connections, d.knowledge(view)):
		d.reads.Request(resync.ConnectionsDiffer)
	case !d.mirror.Assumed:
		d.mirror.Listed = true // without links there are no routes
		d.mirrorChanged(false)
	}
	d.freeSlot()
}

// noteRead notes that the state has what the node's lists say of it, in the view of the
// look and in all later ones. Until then names that are newer than a backup may look as
// if nobody announced them.
func (d *driver) noteRead() {
	if !d.learned && d.mirror.Listed && !d.reads.BlocksCommands() && d.auditing == 0 {
		d.learned = true
		d.l.deletions.Unread.Add(-1)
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
		d.l.timers.AddAfter(readTimer(resync.AuditNotRecorded, d.id), proposeRetryDelay) // It may reach the node's next driver.
	}
	d.l.links.Add(d.id)
}

// listed takes the node's lists: they replace the mirror, and what they say of
// the node's own links and names goes to the log.
func (d *driver) listed(view *fsm.View, connections []*controllerpb.ConnectionEntry, list *southbound.Answer, seed uint64) {
	fresh := d.mirror.Read(connections, list.Routes, d.knowledge(view))
	switch {
	case list.Digest == nil:
		d.l.counters.routeLists.WithLabelValues(resultDecoded).Inc()
	case d.mirror.Matches(fresh, list.Digest, seed):
		d.l.counters.routeLists.WithLabelValues(resultMatched).Inc()
		d.mirror.Complete(fresh, list.Digest)
	default:
		d.l.counters.routeLists.WithLabelValues(resultDiffered).Inc()
		d.mirror.Mismatched = true
		d.reads.Request(resync.DigestDiffers)
		d.freeSlot()
		return
	}
	d.watchDuplicates(view, fresh)
	d.noteEndedLinks(view, fresh)
	drifted := d.mirror.Load(fresh)
	d.inherited, d.replayed = nil, false
	d.forgetLinks(view)
	d.askSources(view)
	d.batch.markAll()
	d.batch.trySums = d.batch.trySums || list.Digest != nil
	d.linksNoted, d.routesNoted = true, true
	if peers := d.orphanLinks(view); len(peers) > 0 {
		if since := time.Since(d.orphanSearchAt); since >= 0 { // Otherwise a search is planned already.
			d.orphanSearchAt = time.Now().Add(max(orphanSearchInterval-since, 0))
		}
		for _, peer := range peers {
			d.l.timers.AddAfter(readTimer(resync.OrphanLink, peer), time.Until(d.orphanSearchAt))
		}
	}
	observed := &slimcppb.Observed{Links: d.observe(view), DriftedLinks: d.standing(view, drifted)}
	audits := d.audit(view, list.Routes)
	if len(observed.Links)+len(observed.DriftedLinks)+len(audits) == 0 {
		d.freeSlot()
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
		held, ok := d.mirror.Link(link.ID)
		if link.Status == fsm.LinkApplied && link.DestNode == d.id && (!ok || held.Outgoing) {
			d.l.timers.Add(readTimer(resync.LinkInDoubt, link.ID))
		}
	}
}

// forgetLinks drops what is remembered of links that are gone: links come and go while
// a session lasts.
func (d *driver) forgetLinks(view *fsm.View) {
	gone := func(id string) bool {
		_, held := d.mirror.Link(id)
		link, ok := view.Link(id)
		return !held && (!ok || !link.Live())
	}
	d.linkStates.Forget(gone)
}

// onlyWitnessOfLoss reports whether the node has refused a route for lack of a link's connection and
// lists none, or lists only another node's, while the link's source cannot say so (protocol L5).
// As long as such a link counts as applied, its routes keep the node from confirming any others. d.mu is held.
func (d *driver) onlyWitnessOfLoss(view *fsm.View, link *fsm.Link) bool {
	refused := !d.linkStates.Of(link.ID).RouteBackoff.Since.IsZero()
	held, listed := d.mirror.Link(link.ID)
	// A former source's dial may have ended late.
	foreign := listed && held.Peer != "" && held.Peer != d.knowledge(view).Peer(link.ID)
	return (refused && !listed || foreign) && view.SpeaksForSource(link, d.id)
}

// observe compares the links that the node dialled with its connection list,
// which is the truth about them (protocol L2).
func (d *driver) observe(view *fsm.View) (observed []*slimcppb.LinkObservation) {
	for link := range view.LinksOf(d.id) {
		if link.SourceNode != d.id && !d.onlyWitnessOfLoss(view, link) || !link.Live() {
			continue
		}
		seen := &slimcppb.LinkObservation{LinkId: link.ID, Revision: link.SourceRevision}
		held, listed := d.mirror.Link(link.ID)
		switch live := listed && held.Outgoing; {
		case !live && (link.Status == fsm.LinkApplied || link.Status == fsm.LinkConnecting):
			seen.Seen = &slimcppb.LinkObservation_Down{Down: "the source no longer holds the connection"}
		case live && held.Peer != "" && d.differs(view, link, held):
			seen.Seen = &slimcppb.LinkObservation_Up{Up: held.Peer}
		default:
			continue
		}
		observed = append(observed, seen)
	}
	return observed
}

// differs reports whether the source's list tells more about a link that stands
// than the state knows.
func (d *driver) differs(view *fsm.View, link *fsm.Link, held *mirror.Link) bool {
	destination := fsm.NodeID(link.DestGroup, held.Peer)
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
	for id, held := range d.mirror.Links() {
		if link, ok := view.Link(id); !held.Outgoing && d.manages(view, id) && (!ok || !link.Live()) {
			peers = append(peers, held.Peer)
		}
	}
	return peers
}

// duplicateLimit is how long the older of two connections may take to end. One that was closed goes in
// moments; one that fell silent stays for minutes.
const duplicateLimit = 2 * time.Second

// watchDuplicates gives a link a new id if the node goes on listing its old connection beside
// the new one. Every route that it set under that id would go to the old one (protocol C12).
func (d *driver) watchDuplicates(view *fsm.View, fresh map[string]*mirror.Link) {
	for id, held := range fresh {
		link, ok := view.Link(id)
		if !held.Duplicate || !ok || !link.Live() {
			continue
		}
		held.DuplicateSince = time.Now()
		if before, ok := d.mirror.Link(id); ok && before.Duplicate {
			held.DuplicateSince = before.DuplicateSince
		}
		if time.Since(held.DuplicateSince) >= duplicateLimit {
			d.l.replaceLink(link, "node "+d.id+" still holds a dead connection with its id", timerKey(timerReads, d.id))
		}
		// The reads keep their beat, so that their round trips do not lengthen the outage.
		d.readAfter(resync.DuplicateConnection, release.DuplicateWait-time.Since(held.DuplicateSince)%release.DuplicateWait)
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

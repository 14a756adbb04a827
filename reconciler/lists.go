package reconciler

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/batch"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// listDriver is the part of a driver that reads the node's lists, and makes the mirror of them.
type listDriver struct {
	*target
	// batch is marked whenever a list replaces the mirror.
	batch *batch.Batch

	// inherited is what earlier drivers knew, until the node's first answer or a list has come.
	inherited *heritage
	// guess is made of that, and lasts until there is a mirror or its digest has differed.
	guess *mirror.Mirror
	// recalled says that the mirror comes from the sidecar's ledger, and that no list has checked it.
	recalled bool
	// afterBurst says that the node may have dropped announcements before this driver began.
	afterBurst bool
	// replayed says that the node's own announcements stand in for its route list, until one is read. It is
	// never set together with inherited.
	replayed bool

	// auditing counts the parts of an audit that are on their way to the log.
	auditing int
	// learned says that the state has what the node's lists say. RestoreHold.Unread counts the drivers without that.
	learned bool

	// doubts are the node's doubted withdrawals, as they were when they were last looked through.
	doubts map[fsm.Name]doubt
	// settling counts the proposals under way that let withdrawals stand.
	settling int

	// orphanSearchAt is when the sources of orphan connections were last read, or will be.
	orphanSearchAt time.Time
	// requests are those of operators and siblings that wait for the slot.
	requests []*listRequest
}

// probeTimeout is how long the lists that probe an overdue node may take. The node is wedged in a dial. It
// answers when that dial ends, or its stream does.
const probeTimeout = 24 * time.Hour

// stop gives up the lists that are wanted, and fails the requests that wait.
func (d *listDriver) stop(why error) {
	if d.stopped == nil && !d.learned {
		d.l.deletions.Unread.Add(-1)
	}
	d.leaveLimiter()
	for _, request := range d.requests {
		request.finish(why)
	}
	d.requests = nil
}

// takeTurn reports whether lists are wanted and have their turn. The lists under way are bounded over the
// whole fleet.
func (d *listDriver) takeTurn(view *fsm.View) bool {
	if !d.reads.Wanted() {
		return false
	}
	if d.prepareGuess(); d.inherited != nil {
		return true // The bound is not for these: they are only a gateway's connections, and each new name waits for them.
	}
	if wait := d.reads.Delay(time.Now()); wait > 0 {
		d.l.links.AddAfter(d.id, wait)
		return false
	}
	return d.l.lists.Acquire(d.reader(), d.reads.Rank(d.holdsLinks(view)), d.listBytes(view))
}

// listBytes estimates what is decoded of the lists that are wanted. A digest stands for all routes over links,
// which leaves the node's own names and those that the digest excepts.
func (d *listDriver) listBytes(view *fsm.View) int {
	names := 0
	switch expected := d.expected(); {
	case !d.reads.WantsRoutes():
	case expected.TakesDigest():
		names = len(expected.Unconfirmed)
		for range view.NamesOf(d.id) {
			names++
		}
	default:
		names = view.NameCount()
	}
	return resync.ConnectionListBytes + names*resync.BriefRouteBytes
}

func (d *listDriver) reader() resync.Reader {
	return resync.Reader{NodeID: d.id, Session: d.session.Name}
}

func (d *listDriver) leaveLimiter() { d.l.lists.Leave(d.reader()) }

// yieldTurn gives a turn back that the driver cannot use now.
func (d *listDriver) yieldTurn() {
	if !d.slot.Listing() {
		d.l.lists.Yield(d.reader())
	}
}

// askLists reads what the node holds.
func (d *listDriver) askLists() slot.Next {
	connectionsOnly, why := d.reads.Begin(d.inherited != nil)
	d.l.countRead(d.id, why...)
	if connectionsOnly {
		return slot.Ask(d.connectionsRequest())
	}
	return slot.Ask(d.bothListsRequest(0))
}

// probe returns the request for an overdue node, whose answer tells what the node holds (protocol C9).
func (d *listDriver) probe() slot.Request {
	d.l.countRead(d.id, resync.Overdue)
	return d.bothListsRequest(probeTimeout)
}

func (d *listDriver) connectionsRequest() slot.Request {
	asked := d.l.view() // What changes after this view is not in the list.
	return slot.Request{
		Lists:  true,
		Calls:  []southbound.Call{{ListConnections: true, Brief: true, Recall: d.recallRequest()}},
		Handle: func(answers []southbound.Answer) slot.Next { return d.connectionsListed(asked, &answers[0]) },
	}
}

func (d *listDriver) bothListsRequest(timeout time.Duration) slot.Request {
	asked := d.l.view() // What changes after this view is not in the lists.
	digest := d.expected().DigestRequest()
	var recall *slimcppb.RecallRequest
	if d.session.Held && !d.mirror.Listed {
		recall = &slimcppb.RecallRequest{Pins: true}
	}
	return slot.Request{
		Lists: true,
		Calls: []southbound.Call{
			{ListConnections: true, Brief: true, Timeout: timeout, Recall: recall},
			{ListRoutes: true, Brief: true, Timeout: timeout, Digest: digest, PeerSeed: d.l.siblings.Seed()},
		},
		Handle: func(answers []southbound.Answer) slot.Next {
			d.keepRecalledPins(answers[0].Recall)
			return d.listed(asked, answers[0].Connections, &answers[1], digest.GetSeed())
		},
	}
}

// expected returns what the node's next list is compared with.
func (d *listDriver) expected() *mirror.Mirror { return cmp.Or(d.guess, d.mirror) }

// connectionsListed takes the node's connections alone: enough to see which
// links stand. If they are not those that the mirror knows, the routes are
// listed too.
func (d *listDriver) connectionsListed(view *fsm.View, answer *southbound.Answer) slot.Next {
	d.keepRecalledPins(answer.Recall)
	if d.inherited != nil {
		return d.takeOver(view, answer)
	}
	if answer.Recall.GetResumed() {
		d.replayed = false // The state has the node's names, although this session has not announced them.
	}
	switch {
	case d.mirror.Differs(answer.Connections, d.knowledge(view)):
		d.reads.Request(resync.ConnectionsDiffer)
	case !d.mirror.Assumed:
		d.mirror.Listed = true // without links there are no routes
		d.mirrorChanged(false)
	}
	return slot.Done(slot.Links)
}

// noteRead notes that the state has what the node's lists say of it, in the view of the
// look and in all later ones. Until then names that are newer than a backup may look as
// if nobody announced them.
func (d *listDriver) noteRead() {
	fromList := d.mirror.Listed && !d.recalled
	settled := !d.reads.BlocksCommands() && d.auditing == 0
	if !d.learned && fromList && settled {
		d.learned = true
		d.l.deletions.Unread.Add(-1)
		d.l.late.done(d.id)
	}
}

// audited takes the outcome of a part of an audit that nothing else waits for.
func (d *listDriver) audited(result fsm.Result, err error) {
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
func (d *listDriver) listed(view *fsm.View, connections []*controllerpb.ConnectionEntry, list *southbound.Answer, seed uint64) slot.Next {
	expected := d.expected()
	d.guess = nil
	fresh := expected.Read(connections, list.Routes, d.knowledge(view))
	switch {
	case list.Digest == nil:
		d.l.counters.routeLists.WithLabelValues(resultDecoded).Inc()
	case expected.Matches(fresh, list.Digest, seed):
		d.l.counters.routeLists.WithLabelValues(resultMatched).Inc()
		expected.Complete(fresh, list.Digest)
	default:
		d.l.counters.routeLists.WithLabelValues(resultDiffered).Inc()
		expected.Mismatched = true
		d.reads.Request(resync.DigestDiffers)
		return slot.Done(slot.Nothing)
	}
	d.reads.Listed()
	d.checkPins(fresh, list)
	drifted := d.load(view, fresh, list.Digest != nil)
	return d.report(view, drifted, d.audit(view, list.Routes))
}

// load replaces the mirror, and has all names compared. It returns the ids of the links that have lost routes.
func (d *listDriver) load(view *fsm.View, fresh map[string]*mirror.Link, asExpected bool) (drifted []string) {
	d.watchDuplicates(view, fresh)
	d.noteEndedLinks(view, fresh)
	first := !d.mirror.Listed
	if drifted = d.mirror.Load(fresh); len(drifted) > 0 {
		d.driftedAt = time.Now()
	}
	if first {
		d.noteInheritedRefusals()
	}
	d.inherited, d.guess = nil, nil
	d.replayed, d.recalled = false, false
	d.forgetLinks(view)
	d.askSources(view)
	if asExpected {
		d.batch.MarkAllAsUnchanged()
	} else {
		d.batch.MarkAll()
	}
	d.searchOrphans(view)
	return drifted
}

// noteInheritedRefusals treats the routes that the node has refused an earlier driver like those refused now.
func (d *listDriver) noteInheritedRefusals() {
	for id, held := range d.mirror.Links() {
		for range held.Names(true) {
			d.releasing().OnDeletionRefused(id)
			d.mirrorChanged(true)
			break
		}
	}
}

// report tells the log what a new mirror says of the node's links, and what its list has said of its names.
func (d *listDriver) report(view *fsm.View, drifted []string, audits []*slimcppb.Audit) slot.Next {
	observed := &slimcppb.Observed{Links: d.observe(view), DriftedLinks: d.standing(view, drifted)}
	if len(observed.Links)+len(observed.DriftedLinks)+len(audits) == 0 {
		return slot.Done(slot.Links | slot.Routes)
	}
	d.repairs()
	for _, audit := range audits[min(1, len(audits)):] {
		d.auditing++
		d.l.outbox.send(outgoing{command: d.observed(&slimcppb.Observed{Audit: audit}), done: d.audited})
	}
	if len(audits) > 0 {
		observed.Audit = audits[0]
	}
	return slot.Propose(d.observed(observed), slot.Links|slot.Routes)
}

// searchOrphans has the lists of the nodes read that may have dialled the node's orphan connections.
func (d *listDriver) searchOrphans(view *fsm.View) {
	peers := d.orphanLinks(view)
	if len(peers) == 0 {
		return
	}
	if since := time.Since(d.orphanSearchAt); since >= 0 { // Otherwise a search is planned already.
		d.orphanSearchAt = time.Now().Add(max(orphanSearchInterval-since, 0))
	}
	for _, peer := range peers {
		d.l.timers.AddAfter(readTimer(resync.OrphanLink, peer), time.Until(d.orphanSearchAt))
	}
}

// askSources has the lists of the sources read of links that end at the node by the
// state and not by its own list: whether they stand only their sources know (protocol L2).
func (d *listDriver) askSources(view *fsm.View) {
	for link := range view.LinksOf(d.id) {
		held, ok := d.mirror.Link(link.ID)
		if link.Status == fsm.LinkApplied && link.DestNode == d.id && (!ok || held.Outgoing) {
			d.l.timers.Add(readTimer(resync.LinkInDoubt, link.ID))
		}
	}
}

// forgetLinks drops what is remembered of links that are gone: links come and go while
// a session lasts.
func (d *listDriver) forgetLinks(view *fsm.View) {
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
func (d *listDriver) onlyWitnessOfLoss(view *fsm.View, link *fsm.Link) bool {
	refused := !d.linkStates.Of(link.ID).RouteBackoff.Since.IsZero()
	held, listed := d.mirror.Link(link.ID)
	// A former source's dial may have ended late.
	foreign := listed && held.Peer != "" && held.Peer != d.knowledge(view).Peer(link.ID)
	return (refused && !listed || foreign) && view.SpeaksForSource(link, d.id)
}

// observe compares the links that the node dialled with its connection list,
// which is the truth about them (protocol L2).
func (d *listDriver) observe(view *fsm.View) (observed []*slimcppb.LinkObservation) {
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
func (d *listDriver) differs(view *fsm.View, link *fsm.Link, held *mirror.Link) bool {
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
func (d *listDriver) orphanLinks(view *fsm.View) (peers []string) {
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
func (d *listDriver) watchDuplicates(view *fsm.View, fresh map[string]*mirror.Link) {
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
func (d *listDriver) standing(view *fsm.View, ids []string) (standing []string) {
	for _, id := range ids {
		if link, ok := view.Link(id); ok && link.Status == fsm.LinkApplied {
			d.logger.Warn("node lost routes without reporting it", "link", id)
			standing = append(standing, id)
		}
	}
	return standing
}

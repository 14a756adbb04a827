package reconciler

import (
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/shorten"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/batch"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// routeDriver is the part of a driver that brings the node's routes to those that the view wants.
type routeDriver struct {
	*target
	batch *batch.Batch
	churn churn

	// failures are the routes that the node has refused, and attempts counts the batches in a row that had some.
	failures map[mirror.Key]fsm.RouteFailure
	attempts int
	// withdrawn are those routes of the request in flight whose name the node has withdrawn meanwhile (protocol N6).
	withdrawn []mirror.Key
	// unanswered are the routes of the last command, until the node has answered it.
	unanswered []mirror.Key
	// lingering has the routes of withdrawn names that stay for now (protocol H15).
	lingering map[fsm.NameKey]lingeringRoute
	// peersAnswered is an index at which the node had no dead peer. It is 0 if none is known.
	peersAnswered uint64
	// sentLostPin is true if the last step had nothing but a route that lostPin has chosen.
	sentLostPin bool
	// ackedAtStart is the index that the node had confirmed when the driver began, or before its sidecar moved.
	ackedAtStart uint64
	// passedAt is when the driver last proposed that another process get the commands (protocol S8).
	passedAt time.Time
}

// atRest reports whether no route waits or has failed.
func (d *routeDriver) atRest() bool {
	return d.batch.AtRest() && len(d.failures) == 0 && len(d.lingering) == 0
}

// onWithdrawal records that the node may be unable to delete this name's routes. The withdrawal may be that of a
// lost route, and not of an application, so the node's list is read. Before schema 6, the state doubts a
// withdrawal only while the name has another announcer (protocol N7).
func (d *routeDriver) onWithdrawal(name fsm.NameKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mirror.RoutesName(name) || time.Since(d.endedAt) < release.KeepaliveLimit {
		d.readAfter(resync.LostRoute, doubtInterval) // One list serves a second's withdrawals.
	}
	d.mirror.OnWithdrawal(name)
	for _, route := range d.slot.Setting() {
		if route.Name == name {
			d.mirror.Add(route.LinkID).Reported = time.Now()
			d.withdrawn = append(d.withdrawn, route)
		}
	}
	if d.releasing().OnWithdrawal(name) {
		d.after(timerMark, 0) // The node's own routes may have waited for the report.
	}
	d.mirrorChanged(false)
}

// openBatch starts a batch of what is marked, unless one is open.
func (d *routeDriver) openBatch(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) {
	if d.batch.IsOpen() {
		return
	}
	d.forgetMarkedLingering()
	d.batch.Start(view, d.mirror.RouteCount(), func(trySums bool) batch.Pass {
		d.l.harmless.forget(d.id) // The pass finds these routes again.
		d.l.unproven.forget(d.id) // The paths may have changed.
		d.reviewUnproven(view)
		pass := d.differing(view, node, forwarding, trySums)
		if recalled := d.l.releases.Plan(d.group).RecalledFrom(view, d.id, d.mirror.CanDelete); len(recalled) > 0 {
			pass.Names = slices.Compact(slices.SortedFunc(slices.Values(append(pass.Names, recalled...)), desired.Compare))
		}
		pass.Relevant = pass.Relevant || view.OwesConfirmation(node)
		d.comparedAt = 0
		if len(pass.Names) == 0 && !pass.Relevant {
			d.comparedAt = view.Index()
		}
		return pass
	})
}

// takeStep sends a step, or ends the batch if the step has nothing to send.
func (d *routeDriver) takeStep(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks, next step) slot.Next {
	switch {
	case next.isEmpty():
		return d.confirm(view, node, forwarding)
	case d.mirror.Assumed && push.SiblingMayBeDead(view, d.id, d.peersAnswered):
		return d.listFirst(resync.FullState) // The step goes out as a full state, which removes what it does not name.
	case d.mayFindLinkEnded(view, next):
		return d.deleteFirst(view, node, next)
	}
	pin, goesAlone := d.lostPin(next)
	if d.sentLostPin = goesAlone; goesAlone {
		alone := []mirror.Key{pin}
		next = step{changes: changes{sets: alone, pinnedSets: alone}} // It ends no name of the batch.
	}
	return d.sendStep(view, node, next)
}

// mayFindLinkEnded reports whether a step takes routes from a failed link of a node with peers, which reports
// the end of a link late (protocol C16).
func (d *routeDriver) mayFindLinkEnded(view *fsm.View, next step) bool {
	if group, ok := view.Group(d.group); !ok || group.Present < 2 || len(next.sets) == 0 {
		return false
	}
	return slices.ContainsFunc(next.deletes, func(route mirror.Key) bool {
		link, ok := view.Link(route.LinkID)
		return !ok || link.Status != fsm.LinkApplied || link.Avoided || !hasSession(view, link.PeerOf(d.id))
	})
}

// deleteFirst sends the sets of a step only when its deletions have shown that their connection is still there.
// Otherwise the names are compared again, and wait for the node's report.
func (d *routeDriver) deleteFirst(view *fsm.View, node *fsm.Node, next step) slot.Next {
	endedAt := d.endedAt
	return d.sendRoutes(slot.Routes, changes{deletes: next.deletes, bulk: next.bulk}, func(ackOf) slot.Next {
		refused := slices.ContainsFunc(next.deletes, func(route mirror.Key) bool { return d.mirror.Holds(route.LinkID, route.Name) })
		if refused || !d.endedAt.Equal(endedAt) || d.l.releases.Plan(d.group).Waits() {
			return slot.Done(slot.Routes)
		}
		next.deletes = nil
		return d.sendStep(view, node, next)
	})
}

// listFirst has the node's lists read, and the routes compared after them.
func (d *routeDriver) listFirst(why resync.Reason) slot.Next {
	d.read(why)
	return slot.Idle().Then(slot.Routes)
}

// staleMirror reports whether a link over which the node holds routes was made again
// since they were known, or one whose old connection it may still have: then its lists must be
// read before a route is set (protocol L1, C12). It brings the others up to date.
func (d *routeDriver) staleMirror(view *fsm.View) bool {
	for id, held := range d.mirror.Links() {
		link, ok := view.Link(id)
		if !ok || !link.Live() {
			continue
		}
		revision := link.RevisionAt(d.id)
		if revision == held.Revision {
			continue
		}
		if len(held.Routes) > 0 || !held.Outgoing {
			return true
		}
		held.Revision = revision
	}
	return false
}

// manyMissing is how many missing routes suggest that a node lacks nearly all. Their list then grows once.
const manyMissing = 256

// differing passes over all names. With trySums it first tries to show by sums that none differs.
func (d *routeDriver) differing(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks, trySums bool) batch.Pass {
	held := d.mirror.RouteCount()
	if forwarding.Empty() && held == 0 {
		return batch.Pass{}
	}
	var withdrawn []*fsm.Tombstone
	for tombstone := range view.Tombstones() {
		if tombstone.Revision > node.Acked {
			withdrawn = append(withdrawn, tombstone)
		}
	}
	stamped := view.RulesRevision() > node.Acked || len(withdrawn) > 0
	if trySums {
		if settled, unconfirmed := d.settledBySums(view, node, forwarding); settled {
			return batch.Pass{Relevant: stamped || unconfirmed}
		}
	}
	var names []desired.Name
	var last *fsm.Link // most nodes have one link
	var routes map[fsm.NameKey]mirror.Route
	for link, record := range view.NodeRoutes(node.ID) {
		if link != last {
			last, routes = link, d.mirror.RoutesOver(link.ID)
		}
		stamped = stamped || view.RouteRevision(link, node.ID, record) > node.Acked
		_, holds := routes[record.Key]
		if holds {
			held--
		}
		differs := !holds && link.Status == fsm.LinkApplied || d.lacksPin(view, link, record)
		if differs && (len(names) == 0 || names[len(names)-1].Key != record.Key) {
			if len(names) == manyMissing {
				names = slices.Grow(names, max(0, view.NameCount()-d.mirror.RouteCount()-len(names)))
			}
			names = append(names, desired.Of(record))
		}
	}
	if held > 0 && held > d.moving(forwarding, names) {
		names = append(names, d.surplus(view, forwarding, withdrawn, held)...)
		slices.SortFunc(names, desired.Compare)
		names = slices.Compact(names)
	}
	return batch.Pass{Names: names, Relevant: stamped, NoSurplus: held == 0}
}

// fewLinks is as many as a site has. Beyond that, looking for a name at each link costs more than it saves.
const fewLinks = 4

// moving counts unwanted routes of names that lack another route. When a site moves to another hub these are
// all its unwanted routes, so that none has to be searched for.
func (d *routeDriver) moving(forwarding fsm.ForwardingLinks, lacking []desired.Name) (count int) {
	if d.mirror.LinkCount() > fewLinks {
		return 0
	}
	for id, held := range d.mirror.Links() {
		for _, name := range lacking {
			if _, holds := held.Routes[name.Key]; holds && !desired.Over(forwarding, id, name) {
				count++
			}
		}
	}
	return count
}

// surplus returns the name of each route that the node holds and should not, of which there are so many at
// most. To look up all its routes costs several passes. So those come first that nearly always are the
// surplus: the routes of withdrawn names, and those that the node cannot delete.
func (d *routeDriver) surplus(view *fsm.View, forwarding fsm.ForwardingLinks, withdrawn []*fsm.Tombstone, most int) (names []desired.Name) {
	isWithdrawn := make(map[fsm.NameKey]bool, len(withdrawn))
	for _, tombstone := range withdrawn {
		isWithdrawn[tombstone.Name.Key()] = true
	}
	for _, likely := range []bool{true, false} {
		for id, held := range d.mirror.Links() {
			for key, route := range held.Routes {
				if (route.Undeletable || isWithdrawn[key]) != likely {
					continue
				}
				if name := desired.LookUp(view, key); !desired.Over(forwarding, id, name) {
					names = append(names, name)
				}
			}
		}
		if len(names) >= most {
			break
		}
	}
	return names
}

// lacks reports whether a route is to be set that the node should hold: while its link
// is not applied it waits (protocol L5).
func (d *routeDriver) lacks(link *fsm.Link, name fsm.NameKey) bool {
	return link.Status == fsm.LinkApplied && !d.mirror.Holds(link.ID, name)
}

// sendStep sends the deletions and the sets of a step, as two commands with no wait between
// them, and then deletes the routes that the new ones have replaced (protocol C4).
func (d *routeDriver) sendStep(view *fsm.View, node *fsm.Node, next step) slot.Next {
	d.repairs()
	return d.sendRoutes(slot.Routes, next.changes, func(of ackOf) slot.Next {
		missing := map[string]struct{}{}
		unset := map[fsm.NameKey]bool{}
		for _, key := range next.sets {
			ack := of(key)
			if !ack.GetSuccess() {
				unset[key.Name] = true
			}
			if connectionMissing(ack.GetErrorMsg()) {
				missing[key.LinkID] = struct{}{}
				continue
			}
			d.set(view, node, key, ack, next.sets)
		}
		for linkID := range missing {
			d.connectionMissing(view, linkID)
			d.batch.Block()
		}
		d.batch.Advance(next.names, next.again)
		replaced := slices.DeleteFunc(next.replaced, func(key mirror.Key) bool { return unset[key.Name] })
		if len(replaced) > 0 {
			return d.deleteRoutes(slot.Routes, changes{deletes: replaced})
		}
		return slot.Done(slot.Routes)
	})
}

// deleteRoutes sends one command that deletes routes, for some work that then goes on.
func (d *routeDriver) deleteRoutes(work slot.Work, c changes) slot.Next {
	return d.sendRoutes(work, c, func(ackOf) slot.Next { return slot.Done(slot.Nothing) }).Then(work)
}

// notMentioned stands in for the error of a route without an acknowledgement.
const notMentioned = "the node's answer does not mention the route"

// ackOf returns what a node answered about a route; nil if it did not mention the route.
type ackOf func(mirror.Key) *controllerpb.RouteAck

// sendRoutes sends changes, and takes the answers to the deletions and the pins. The handler gets those to the sets.
func (d *routeDriver) sendRoutes(work slot.Work, c changes, handle func(ackOf) slot.Next) slot.Next {
	return d.callRoutes(work, c, func(answers []southbound.Answer) slot.Next {
		var ofDeletes, ofSets ackOf
		if len(c.deletes) > 0 {
			c.deletes = d.takeKept(c, answers[0])
			ofDeletes, answers = d.readAcks(push.RoutesToDelete, c.deletes, answers[0]), answers[1:]
		}
		if len(c.sets) > 0 {
			ofSets, answers = d.readAcks(push.RoutesToSet, c.sets, answers[0]), answers[1:]
		}
		return d.deleteByOtherText(c, ofDeletes, func(ofDeletes ackOf) slot.Next {
			d.unanswered = nil
			for _, key := range c.deletes {
				d.deleted(key, ofDeletes(key))
			}
			next := handle(ofSets)
			if len(c.pins) > 0 { // The mirror has the new routes only now.
				d.takePinAnswer(c.pins, answers[len(answers)-1])
			}
			d.takePeerPinAnswers(c, ofSets, answers)
			return next
		})
	})
}

// routeCall sets or deletes routes, each by the text that the node is to know it by. A sidecar may keep the
// refusable ones.
func (d *routeDriver) routeCall(section push.Section, routes []mirror.Key, refusable map[mirror.Key]uint64) southbound.Call {
	command := make([]byte, 0, commandSize(routes))
	for _, route := range routes {
		text := textOf(d.isPinnedIn(section, route))
		if _, mayRefuse := refusable[route]; mayRefuse && text == plainText {
			command = appendRefusable(command, route)
		} else {
			command = appendRoute(command, section, route, text)
		}
	}
	return southbound.Call{Encoded: command, Brief: true}
}

func (d *routeDriver) isPinnedIn(section push.Section, route mirror.Key) bool {
	if section == push.RoutesToSet {
		return d.mirror.IsSettingPinned(route)
	}
	return d.mirror.Route(route).Pinned
}

// readAcks counts the answer to a command with routes, and returns what it says of each.
func (d *routeDriver) readAcks(section push.Section, routes []mirror.Key, answer southbound.Answer) ackOf {
	of := acksOf(answer)
	d.l.counters.acknowledged(section, routes, of, answer.AllRoutesDone)
	return of
}

// acksOf returns what an answer says of each route.
func acksOf(answer southbound.Answer) ackOf {
	success, acks := &controllerpb.RouteAck{Success: true}, routeAcks(answer.Ack)
	return func(key mirror.Key) *controllerpb.RouteAck {
		if answer.AllRoutesDone {
			return success
		}
		return acks[key]
	}
}

// routeAcks reads an answer. Acks without a link are of routes that the node
// dropped by itself.
func routeAcks(ack *controllerpb.ConfigurationCommandAck) map[mirror.Key]*controllerpb.RouteAck {
	acks := map[mirror.Key]*controllerpb.RouteAck{}
	for _, status := range ack.GetRoutesStatus() {
		name, err := fsm.ParseName(status.GetRoute().GetName())
		if err != nil || status.GetRoute().GetLinkId() == "" {
			continue
		}
		acks[mirror.Key{LinkID: status.GetRoute().GetLinkId(), Name: name.Key()}] = status
	}
	return acks
}

// needsProof reports whether commands must wait for a list that shows a deleted route gone. A route that
// was set during a takeover needs that only if its name moves, or is a channel's, since channels leave
// routes behind. Otherwise each agent that started then would stop all gateways when it ends.
func (d *routeDriver) needsProof(name fsm.NameKey, route mirror.Route) bool {
	if route.Repeated || route.Doubtful && !route.Pinned {
		return true
	}
	return route.SetUnread && (desired.LookUp(d.l.view(), name).Record != nil || d.l.channels.Knows(name.Name()))
}

// deleted takes the answer to a deletion; nil if the node did not mention it.
func (d *routeDriver) deleted(key mirror.Key, ack *controllerpb.RouteAck) {
	held, ok := d.mirror.Link(key.LinkID)
	if !ok {
		return
	}
	text := ack.GetErrorMsg()
	if ack == nil {
		text = notMentioned
	}
	missing := connectionMissing(text)
	if ack.GetSuccess() || missing {
		if route := held.Routes[key.Name]; missing || d.needsProof(key.Name, route) {
			d.reads.Request(resync.DeletionUnproven) // the answer proves nothing if the node set it twice
		} else if route.Found || route.SetUnread {
			d.checkInherited(d.l.view(), key)
		}
		if missing {
			d.noteEnded(key.LinkID, slices.Values([]fsm.NameKey{key.Name}))
		}
		held.Remove(key.Name)
		return
	}
	// The node will not delete it: only the end of the connection will. The lists tell
	// whether that has come already.
	d.reads.Request(resync.DeletionUnproven)
	d.batch.Block()
	d.l.counters.undeletable.Add(1)
	held.Routes[key.Name] = mirror.Route{Undeletable: true}
	d.releasing().OnDeletionRefused(key.LinkID)
	d.mirrorChanged(true)
	// Channels leave thousands of such routes, and each new leader tries them all. One that does harm is logged
	// when its link is replaced.
	d.logger.Debug("node cannot delete a route", "route", key.Name.Name(), "link", key.LinkID, "error", text)
}

// expectedRoutes estimates how many routes a site's link gets in this batch, by its share of one step's sets.
// So the mirror's table need not grow again and again.
func (d *routeDriver) expectedRoutes(linkID string, sets []mirror.Key) int {
	if d.mirror.LinkCount() > fewLinks {
		return 0
	}
	share := 0
	for _, route := range sets {
		if route.LinkID == linkID {
			share++
		}
	}
	return len(d.batch.Rest()) * share / len(sets)
}

// set takes the answer to one of a step's sets; nil if the node did not mention it.
func (d *routeDriver) set(view *fsm.View, node *fsm.Node, key mirror.Key, ack *controllerpb.RouteAck, sets []mirror.Key) {
	switch text := ack.GetErrorMsg(); {
	case ack.GetSuccess():
		held := d.mirror.Add(key.LinkID)
		if len(held.Routes) == 0 {
			held.Revision = d.knowledge(view).Revision(key.LinkID)
			held.Routes = make(map[fsm.NameKey]mirror.Route, d.expectedRoutes(key.LinkID, sets))
		}
		withdrawn := slices.Contains(d.withdrawn, key)
		_, mayHaveStayed := d.mirror.Unproven[key]
		delete(d.mirror.Unproven, key) // No list can tell the old route from the new one.
		held.Routes[key.Name] = mirror.Route{
			SetUnread: d.mirror.Assumed || mayHaveStayed,
			Doubtful:  withdrawn, Withdrawn: withdrawn, Pinned: d.mirror.IsSettingPinned(key),
		}
		delete(d.failures, key)
		d.linkStates.Of(key.LinkID).Missing = 0
	case ack == nil:
		d.routeFailed(view, node, key, notMentioned)
	default:
		d.routeFailed(view, node, key, text)
	}
}

// connectionMissing reports whether a node's text says that it has no connection
// with the link's id. The texts differ by release and by kind of command. One about a
// subscription says that the connection is there.
func connectionMissing(text string) bool {
	text = strings.ToLower(text)
	return !strings.Contains(text, "subscription") && (strings.Contains(text, "no such connection") ||
		strings.Contains(text, "connection") && strings.Contains(text, "not found"))
}

// maxRefusalBytes bounds a node's text, so that a hundred refusals of the longest names fit into one command.
const maxRefusalBytes = 1000

// routeFailed remembers a refused route and tries it again later.
func (d *routeDriver) routeFailed(view *fsm.View, node *fsm.Node, key mirror.Key, text string) {
	link, linked := view.Link(key.LinkID)
	record, announced := view.NameRecord(key.Name.Name())
	if !linked || !announced {
		return
	}
	text = shorten.Text(text, maxRefusalBytes, "...")
	d.failures[key] = fsm.RouteFailure{
		LinkID: key.LinkID, Name: key.Name.Name(), Error: text,
		Revision: view.RouteRevision(link, node.ID, record),
	}
	d.batch.NoteRefusal()
	d.logger.Warn("node refused a route", "route", key.Name.Name(), "link", key.LinkID, "error", text)
}

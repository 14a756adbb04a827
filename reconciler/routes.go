package reconciler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// reconcileRoutes sends the next difference between what the node holds and what
// it should hold. Called with the lock held and the slot free.
func (d *driver) reconcileRoutes(view *fsm.View, node *fsm.Node) {
	d.releasing().ResumeLinks(view)
	if d.staleMirror(view) {
		d.listBeforeRoutes(resync.LinkRedialled)
		return
	}
	if !d.batch.open && !d.batch.waiting() {
		return
	}
	forwarding := view.ForwardingLinks(d.id)
	if !d.batch.open {
		d.batch.start(view, func() ([]desired.Name, bool) {
			d.l.undeletable.forget(d.id)
			names, stamped := d.differing(view, node, forwarding)
			if recalled := d.l.releases.Plan(d.group).RecalledFrom(view, d.id, d.mirror.CanDelete); len(recalled) > 0 {
				names = slices.Compact(slices.SortedFunc(slices.Values(append(names, recalled...)), desired.Compare))
			}
			d.comparedAt = 0
			if len(names) == 0 && !stamped {
				d.comparedAt = view.Index()
			}
			return names, stamped
		})
	}
	next := d.nextStep(view, node, forwarding)
	d.applyEffects(view, next.effects, routeWork)
	switch {
	case len(next.sets) > 0 && len(d.superfluous(view, &effects{})) > 0:
		// The routes over those connections go only with them, and no name may have two (E15).
		d.routesNoted = true
		d.reconcileLinks(view)
	case len(next.deletes)+len(next.sets) == 0:
		d.confirm(view, node, forwarding)
	case d.mirror.Assumed && push.SiblingMayBeDead(view, d.id, d.peersAnswered):
		d.listBeforeRoutes(resync.FullState) // The step goes out as a full state, which removes what it does not name.
	default:
		d.sendStep(view, node, next)
	}
}

func (d *driver) listBeforeRoutes(why resync.Reason) {
	d.routesNoted = true
	d.read(why)
}

// staleMirror reports whether a link over which the node holds routes was made again
// since they were known, or one whose old connection it may still have: then its lists must be
// read before a route is set (protocol L1, C12). It brings the others up to date.
func (d *driver) staleMirror(view *fsm.View) bool {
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

// differing returns every name of which the node holds too many or too few
// routes, and whether something was stamped since the node's last confirmation.
func (d *driver) differing(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) (names []desired.Name, stamped bool) {
	held := d.mirror.RouteCount()
	if forwarding.Empty() && held == 0 {
		return nil, false
	}
	stamped = view.RulesRevision() > node.Acked
	for tombstone := range view.Tombstones() {
		stamped = stamped || tombstone.Revision > node.Acked
	}
	if d.batch.trySums && d.settledBySums(view, node, forwarding) {
		return nil, stamped
	}
	var last *fsm.Link // most nodes have one link
	var routes map[fsm.NameKey]mirror.Route
	for link, record := range view.NodeRoutes(node.ID) {
		if link != last {
			last, routes = link, d.mirror.RoutesOver(link.ID)
		}
		stamped = stamped || view.RouteRevision(link, node.ID, record) > node.Acked
		switch _, holds := routes[record.Key]; {
		case holds:
			held--
		case link.Status == fsm.LinkApplied && (len(names) == 0 || names[len(names)-1].Key != record.Key):
			names = append(names, desired.Of(record))
		}
	}
	if held > 0 {
		names = d.withSurplus(view, forwarding, names)
	}
	return names, stamped
}

// withSurplus adds the names of which the node holds a route that it should not.
func (d *driver) withSurplus(view *fsm.View, forwarding fsm.ForwardingLinks, names []desired.Name) []desired.Name {
	for id, held := range d.mirror.Links() {
		for key := range held.Routes {
			if name := desired.LookUp(view, key); !desired.Over(forwarding, id, name) {
				names = append(names, name)
			}
		}
	}
	slices.SortFunc(names, desired.Compare)
	return slices.Compact(names)
}

// lacks reports whether a route is to be set that the node should hold: while its link
// is not applied it waits (protocol L5).
func (d *driver) lacks(link *fsm.Link, name fsm.NameKey) bool {
	return link.Status == fsm.LinkApplied && !d.mirror.Holds(link.ID, name)
}

// sendStep sends the deletions and the sets of a step, as two commands with no wait between
// them, and then deletes the routes that the new ones have replaced (protocol C4).
func (d *driver) sendStep(view *fsm.View, node *fsm.Node, next step) {
	d.repairs()
	d.sendRoutes(next.deletes, next.sets, func(of ackOf) {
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
			d.set(view, node, key, ack)
		}
		for linkID := range missing {
			d.connectionMissing(view, linkID)
			d.batch.blocked = true
		}
		d.batch.at, d.routesNoted = next.upTo, true
		for _, name := range next.again {
			d.batch.mark(name)
			d.batch.unfinished = true
		}
		if replaced := slices.DeleteFunc(next.replaced, func(key mirror.Key) bool { return unset[key.Name] }); len(replaced) > 0 {
			d.sendRoutes(replaced, nil, func(ackOf) { d.freeSlot() })
		} else {
			d.freeSlot()
		}
	})
}

// ackOf returns what a node answered about a route; nil if it did not mention the route.
type ackOf func(mirror.Key) *controllerpb.RouteAck

// sendRoutes sends a command for each list that is not empty, and takes the answers to the
// deletions. handle is as in call, and gets the answers to the sets.
func (d *driver) sendRoutes(deletes, sets []mirror.Key, handle func(ackOf)) {
	var calls []southbound.Call
	if len(deletes) > 0 {
		calls = append(calls, routeCall(push.RoutesToDelete, deletes))
	}
	if len(sets) > 0 {
		calls = append(calls, routeCall(push.RoutesToSet, sets))
	}
	d.callRoutes(calls, deletes, sets, func(answers []southbound.Answer) {
		var of ackOf
		if len(deletes) > 0 {
			of = d.readAcks(push.RoutesToDelete, deletes, answers[0])
			for _, key := range deletes {
				d.deleted(key, of(key))
			}
		}
		if len(sets) > 0 {
			of = d.readAcks(push.RoutesToSet, sets, answers[len(answers)-1])
		}
		handle(of)
	})
	d.flight.sets = sets
}

func routeCall(section push.Section, routes []mirror.Key) southbound.Call {
	command := make([]byte, 0, commandSize(routes))
	for _, route := range routes {
		command = push.AppendRoute(command, section, route.Name, route.LinkID)
	}
	return southbound.Call{Encoded: command, Brief: true}
}

// readAcks counts the answer to a command with routes, and returns what it says of each.
func (d *driver) readAcks(section push.Section, routes []mirror.Key, answer southbound.Answer) ackOf {
	success, acks := &controllerpb.RouteAck{Success: true}, routeAcks(answer.Ack)
	of := func(key mirror.Key) *controllerpb.RouteAck {
		if answer.AllRoutesDone {
			return success
		}
		return acks[key]
	}
	d.l.counters.acknowledged(section, routes, of, answer.AllRoutesDone)
	return of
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

// checkInherited plans a list after the deletion of a route that an earlier leader may have set twice.
// The route of a name that moves loses messages at once. A long list must serve many deletions.
func (d *driver) checkInherited(view *fsm.View, name fsm.NameKey) {
	if moves, short := desired.LookUp(view, name).Record != nil, view.NameCount() < d.l.LongList; moves && short {
		d.readAfter(resync.InheritedRoute, doubtInterval)
	} else if moves || short {
		d.readAfter(resync.InheritedRoute, 15*time.Second)
	}
}

// deleted takes the answer to a deletion; nil if the node did not mention it.
func (d *driver) deleted(key mirror.Key, ack *controllerpb.RouteAck) {
	held, ok := d.mirror.Link(key.LinkID)
	if !ok {
		return
	}
	text := ack.GetErrorMsg()
	missing := connectionMissing(text)
	if ack.GetSuccess() || missing {
		if route := held.Routes[key.Name]; missing || route.Repeated || route.Doubtful {
			d.reads.Request(resync.DeletionUnproven) // the answer proves nothing if the node set it twice
		} else if route.Found {
			d.checkInherited(d.l.view(), key.Name)
		}
		if missing {
			d.noteEnded(key.LinkID, slices.Values([]fsm.NameKey{key.Name}))
		}
		delete(held.Routes, key.Name)
		return
	}
	// The node will not delete it: only the end of the connection will. The lists tell
	// whether that has come already.
	d.reads.Request(resync.DeletionUnproven)
	d.batch.blocked = true
	d.l.counters.undeletable.Add(1)
	held.Routes[key.Name] = mirror.Route{Undeletable: true}
	d.releasing().OnDeletionRefused(key.LinkID)
	d.mirrorChanged(true)
	log := d.logger.Info
	if d.l.channels.Knows(key.Name.Name()) {
		log = d.logger.Debug // Nearly every channel ends so.
	}
	log("node cannot delete a route", "route", key.Name.Name(), "link", key.LinkID, "error", text)
}

// set takes the answer to a route that was set; nil if the node did not mention
// it.
func (d *driver) set(view *fsm.View, node *fsm.Node, key mirror.Key, ack *controllerpb.RouteAck) {
	switch text := ack.GetErrorMsg(); {
	case ack.GetSuccess():
		held := d.mirror.Add(key.LinkID)
		if len(held.Routes) == 0 {
			held.Revision = d.knowledge(view).Revision(key.LinkID)
		}
		held.Routes[key.Name] = mirror.Route{Repeated: d.mirror.Assumed, Doubtful: slices.Contains(d.flight.withdrawn, key)}
		delete(d.failures, key)
		d.linkStates.Of(key.LinkID).Missing = 0
	case ack == nil:
		d.routeFailed(view, node, key, "the node's answer does not mention the route")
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

// routeFailed remembers a refused route and tries it again later.
func (d *driver) routeFailed(view *fsm.View, node *fsm.Node, key mirror.Key, text string) {
	link, linked := view.Link(key.LinkID)
	record, announced := view.NameRecord(key.Name.Name())
	if !linked || !announced {
		return
	}
	d.failures[key] = fsm.RouteFailure{
		LinkID: key.LinkID, Name: key.Name.Name(), Error: text,
		Revision: view.RouteRevision(link, node.ID, record),
	}
	d.batch.refused = true
	d.logger.Warn("node refused a route", "route", key.Name.Name(), "link", key.LinkID, "error", text)
}

// confirm ends a batch: the node holds everything that the view wanted when the
// batch was opened, apart from what it refused.
func (d *driver) confirm(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) {
	index, relevant, refused := d.batch.index, d.batch.relevant, d.batch.refused
	if d.batch.blocked || d.batch.unfinished || len(d.mirror.Unconfirmed) > 0 {
		index = 0
	}
	d.batch.close()
	d.routesNoted = d.routesNoted || d.batch.waiting()
	failed := d.currentFailures(view, forwarding)
	switch {
	case refused && len(failed) > 0:
		d.retryFailures()
	case len(failed) == 0:
		d.routeAttempts = 0
	}
	if len(failed) > fsm.MaxFailures {
		index, failed = 0, failed[:fsm.MaxFailures] // too many to tell one by one
	}
	stale, wait := d.staleLinks(view), d.batch.reportedWait(view)
	if (index == 0 || !relevant) && slices.EqualFunc(node.Failures, failed, sameFailure) && slices.Equal(node.StaleLinks, stale) && node.Wait == wait {
		d.queueNotedRoutes()
		return // a write that changes nothing would only wake others
	}
	d.propose(&slimcppb.Command{Payload: &slimcppb.Command_NodeReconciled{NodeReconciled: &slimcppb.NodeReconciled{
		NodeId: d.id, Session: d.session.Name.Proto(), Index: index, Failures: failed, StaleLinks: stale, Wait: wait.Proto(),
	}}})
}

// currentFailures are the refused routes that are still wanted, for the state to
// keep, by link and name.
func (d *driver) currentFailures(view *fsm.View, forwarding fsm.ForwardingLinks) []*slimcppb.RouteFailure {
	var current []fsm.RouteFailure
	for key, failure := range d.failures {
		if !desired.Over(forwarding, key.LinkID, desired.LookUp(view, key.Name)) {
			delete(d.failures, key)
			continue
		}
		current = append(current, failure)
	}
	slices.SortFunc(current, func(a, b fsm.RouteFailure) int {
		return cmp.Or(strings.Compare(a.LinkID, b.LinkID), a.Name.Compare(b.Name))
	})
	var failed []*slimcppb.RouteFailure
	for _, failure := range current {
		failed = append(failed, &slimcppb.RouteFailure{
			Name: failure.Name.Proto(), LinkId: failure.LinkID, Revision: failure.Revision, Error: failure.Error,
		})
	}
	return failed
}

func sameFailure(known fsm.RouteFailure, failed *slimcppb.RouteFailure) bool {
	return known.LinkID == failed.GetLinkId() && known.Revision == failed.GetRevision() && known.Error == failed.GetError()
}

// retryFailures tries refused routes again after a back-off, until the attempts
// are used up.
func (d *driver) retryFailures() {
	d.routeAttempts++
	if d.routeAttempts > d.l.MaxRequeues {
		d.logger.Warn("gave up on refused routes until the node's next event", "attempts", d.routeAttempts-1)
		d.routeAttempts = 0
		return
	}
	d.after(timerFailures, retryDelay(d.l.BaseRetryDelay, d.routeAttempts))
}

// markFailures makes the driver try the refused routes again.
func (d *driver) markFailures() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweeping = false
	for key := range d.failures {
		d.batch.mark(key.Name)
	}
}

// propose commits what an answer told; the slot stays taken until it is applied
// here, so that the next look sees its effect (protocol C1).
func (d *driver) propose(command *slimcppb.Command) {
	if d.flight == nil {
		d.occupy()
	}
	flight := d.flight
	flight.phase = flightProposing
	d.l.outbox.send(outgoing{command: command, done: func(result fsm.Result, err error) {
		d.proposed(flight, result, err)
	}})
}

func (d *driver) proposed(flight *flight, result fsm.Result, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped != nil || d.flight != flight {
		return
	}
	if err != nil {
		d.l.counters.records.WithLabelValues(resultError).Inc()
		// Not the node's failure: no attempt is counted.
		d.logger.Debug("outcome was not recorded", "error", err)
		d.reads.Request(resync.OutcomeNotRecorded)
		d.flight = nil
		d.l.links.AddAfter(d.id, proposeRetryDelay)
		return
	}
	d.l.counters.records.WithLabelValues(resultDone).Inc()
	d.minIndex = max(d.minIndex, result.Index)
	d.freeSlot()
}

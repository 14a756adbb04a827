package reconciler

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file is the driver's part of protocol C16: what its mirror says to the plan of its group.

// endedLink is a connection that a node has lost without saying so yet. A node reports a lost link
// only after it has told its siblings of each name, which can take seconds.
type endedLink struct {
	names map[fsm.NameKey]struct{}
	since time.Time
}

// releases implements holder.
func (d *driver) releases(view *fsm.View) (found []release, read bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	node, ok := view.Node(d.id)
	if !ok || limitIn(view, node, briefLimit) == 0 {
		return nil, true
	}
	forwarding := view.ForwardingLinks(d.id)
	add := func(reason slimcppb.WaitReason, linkID string, names iter.Seq[fsm.NameKey], until func() time.Time) (some bool) {
		r := release{RouteWait: fsm.RouteWait{Reason: reason, NodeID: d.id, LinkID: linkID}, names: map[fsm.NameKey]struct{}{}}
		for key := range names {
			if name := lookUp(view, key); name.record != nil && !wanted(forwarding, linkID, name) && !d.keepsSurplus(view, linkID, key) {
				r.names[key] = struct{}{}
			}
		}
		if len(r.names) == 0 {
			return false
		}
		if r.until = until(); time.Now().Before(r.until) {
			found = append(found, r)
		}
		return true
	}
	for id, held := range d.withFlight() {
		link, known := view.Link(id)
		kind, limit := clockReleasing, keepaliveLimit
		if known && link.UsedBy(d.id) {
			if kind = clockStuck; !d.clocks.started(id, kind) {
				continue
			}
		} else if !held.outgoing {
			limit = releaseLimit
		}
		if !held.reported.IsZero() || !known && !d.manages(view, id) {
			continue
		}
		until := func() time.Time { return d.clocks.start(id, kind).Add(limitIn(view, node, limit)) }
		some := add(slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, id, held.names(true), until)
		if kind == clockReleasing && !add(slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE, id, held.names(false), until) && !some {
			d.clocks.stop(id, kind)
		} else if kind == clockStuck && !some { // The routes mislead nothing now, but may in an hour.
			d.clocks.rewind(id, kind)
		}
	}
	for id, ended := range d.ended {
		until := ended.since.Add(limitIn(view, node, keepaliveLimit))
		if add(slimcppb.WaitReason_WAIT_REASON_REPORT, id, maps.Keys(ended.names), func() time.Time { return until }); !time.Now().Before(until) {
			delete(d.ended, id)
		}
	}
	slices.SortStableFunc(found, func(a, b release) int { return strings.Compare(a.LinkID, b.LinkID) })
	return found, d.mirror.listed || d.mirror.assumed
}

// keepsSurplus reports whether a route is of a channel, over a link that stays. Nothing waits for the
// end of such a route (protocol N13).
func (d *driver) keepsSurplus(view *fsm.View, linkID string, name fsm.NameKey) bool {
	link, ok := view.Link(linkID)
	return ok && link.UsedBy(d.id) && d.l.channels.Knows(name.Name())
}

// withFlight returns the mirror's links as they will be if the routes that are being set succeed.
func (d *driver) withFlight() map[string]*heldLink {
	if d.flight == nil || len(d.flight.sets) == 0 {
		return d.mirror.links
	}
	links, copied := maps.Clone(d.mirror.links), map[string]bool{}
	for _, route := range d.flight.sets {
		if !copied[route.linkID] {
			held := heldLink{routes: map[fsm.NameKey]heldRoute{}}
			if before, ok := links[route.linkID]; ok {
				held, held.routes = *before, maps.Clone(before.routes)
			}
			links[route.linkID], copied[route.linkID] = &held, true
		}
		links[route.linkID].routes[route.name] = heldRoute{}
	}
	return links
}

// offers implements holder.
func (d *driver) offers(name fsm.NameKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mirror.canDelete(name) || d.flight != nil && slices.ContainsFunc(d.flight.sets, func(route routeKey) bool { return route.name == name })
}

// peerRoutes implements holder.
func (d *driver) peerRoutes(sibling *fsm.Node, done func(map[fsm.NameKey]struct{}, error)) {
	toSibling := func(over *controllerpb.ConnectionEntry) bool {
		return over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && over.GetPeerNodeId() == sibling.LocalID
	}
	err := d.ask(&listRequest{deliver: func(answer southbound.Answer) {
		names := map[fsm.NameKey]struct{}{}
		for _, entry := range answer.Routes {
			if name, err := fsm.ParseName(entry.GetName()); err == nil && slices.ContainsFunc(entry.GetConnections(), toSibling) {
				names[name.Key()] = struct{}{}
			}
		}
		done(names, answer.Err)
	}})
	if err != nil {
		done(nil, err)
	}
}

// mirrorChanged has the plan of the group made anew, if the mirror can matter to it. d.mu is held.
func (d *driver) mirrorChanged(oldRoutes bool) {
	if oldRoutes || d.l.releases.plan(d.group).waits() {
		d.l.timers.Add(timerKey(timerRelease, d.group))
	}
}

// noteEnded notes that routes have gone with their connection, unless the node has reported that.
func (d *driver) noteEnded(linkID string, names iter.Seq[fsm.NameKey]) {
	d.endedAt = time.Now()
	if group, ok := d.l.view().Group(d.group); !ok || group.Present < 2 || !d.mirror.links[linkID].reported.IsZero() {
		return
	}
	// A link keeps its id when it heals, so each loss starts a wait of its own.
	ended := &endedLink{names: map[fsm.NameKey]struct{}{}, since: time.Now()}
	for name := range names {
		ended.names[name] = struct{}{}
	}
	if len(ended.names) == 0 {
		return
	}
	if before := d.ended[linkID]; before != nil && time.Since(before.since) < keepaliveLimit {
		maps.Copy(ended.names, before.names)
	}
	d.ended[linkID] = ended
	d.mirrorChanged(true)
}

// noteEndedLinks takes the connections of the mirror that a list no longer shows. A loss that was
// reported while the list was on its way is not reported again, so it is kept.
func (d *driver) noteEndedLinks(view *fsm.View, fresh map[string]*heldLink) {
	for id, before := range d.mirror.links {
		switch after, held := fresh[id]; {
		case !held:
			if d.noteEnded(id, maps.Keys(before.routes)); len(before.routes) > 0 {
				d.l.siblings.RoutesEnded(d.group)
			}
		case before.number != 0 && before.number != after.number:
			// The report was about the connection before this one. The number is 0 until a list has shown it.
		case d.flight != nil && !before.reported.Before(d.flight.since):
			after.reported = before.reported
		}
	}
	unused := false
	for id, held := range fresh {
		link, known := view.Link(id)
		unused = unused || len(held.routes) > 0 && (!known || !link.UsedBy(d.id))
	}
	d.mirrorChanged(unused)
}

// ownWait returns how long at most the node holds a name back because it still has an old route of
// it. A node offers a name to its siblings under the id of its first route, and withdraws it under
// that of its last. With two routes at once, the siblings would keep theirs for good (E15).
func (d *driver) ownWait(with *comparison, name markedName) (longest routeWait) {
	if !with.hasPeers {
		return routeWait{}
	}
	limit := limitIn(with.view, with.node, keepaliveLimit)
	add := func(reason slimcppb.WaitReason, linkID string, since time.Time) {
		longest = longest.orLonger(routeWait{fsm.RouteWait{Reason: reason, NodeID: d.id, LinkID: linkID}, time.Until(since.Add(limit))})
	}
	for id, ended := range d.ended {
		if _, had := ended.names[name.key]; had {
			add(slimcppb.WaitReason_WAIT_REASON_REPORT, id, ended.since)
		}
	}
	for id := range d.clocks[clockStuck] {
		if held, ok := d.mirror.links[id]; ok && held.routes[name.key].undeletable && !wanted(with.forwarding, id, name) && !d.keepsSurplus(with.view, id, name.key) {
			add(slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, id, d.clocks.start(id, clockStuck))
		}
	}
	return longest
}

// routesToWithdraw returns routes over connections that the node is about to end. A sibling may
// offer their names already, so a node with siblings deletes them first.
func (d *driver) routesToWithdraw(view *fsm.View, linkIDs []string) (routes []routeKey) {
	if group, ok := view.Group(d.group); !ok || group.Present < 2 {
		return nil
	}
	size := 0
	for _, id := range linkIDs {
		for name := range d.mirror.link(id).names(false) {
			if size += push.RouteSize(name, id); size > push.MaxBytes || len(routes) == push.MaxRoutes {
				return routes
			}
			routes = append(routes, routeKey{linkID: id, name: name})
		}
	}
	return routes
}

// farEndWait returns how long at most the node keeps connections for the group at their other end.
func (d *driver) farEndWait(view *fsm.View, linkIDs []string) (longest time.Duration) {
	for _, id := range linkIDs {
		if link, ok := view.Link(id); ok && d.l.releases.plan(link.DestGroup).keeps(link) {
			longest = max(longest, time.Until(d.clocks.start(id, clockClosing).Add(briefLimit)))
		}
	}
	return longest
}

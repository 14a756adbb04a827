package reconciler

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Within a group, a name moves to another node only after the first node has released it, that is,
// deleted its route (protocol C16). This file gives package release the facts that it needs for that
// from the driver's mirror.

// releaseState returns the node's mirror and link states, from which package release decides when a
// name may move between the nodes of the group. d.mu is held.
func (d *driverState) releaseState() release.Node {
	return release.Node{ID: d.id, Group: d.group, Mirror: d.mirror, LinkStates: d.linkStates, Channels: d.l.channels}
}

// Pending returns the node's old routes, which must go before another route of their names is set in
// the group. It implements release.Member.
func (d *driver) Pending(view *fsm.View) (found []release.Pending, routesKnown bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.releaseState().PendingReleases(view, d.slot.RoutesBeingSet(), func(linkID string) bool { return d.managesLink(view, linkID) })
}

// Offers reports whether the node has a deletable route of a name, or is setting one, so that its
// siblings may send that name's messages to it. It implements release.Member.
func (d *driver) Offers(name fsm.NameKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mirror.HasDeletableRoute(name) || slices.ContainsFunc(d.slot.RoutesBeingSet(), func(route mirror.Key) bool { return route.Name == name })
}

// PeerRoutes reads the node's route list, and passes done the names that the node routes to a sibling.
// It implements release.Member.
func (d *driver) PeerRoutes(sibling *fsm.Node, done func(map[fsm.NameKey]struct{}, error)) {
	toSibling := func(over *controllerpb.ConnectionEntry) bool {
		return over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && over.GetPeerNodeId() == sibling.LocalID
	}
	err := d.lists.enqueue(&listRequest{why: resync.PeerQuery, deliver: func(answer southbound.Answer) {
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

// onMirrorChanged makes the leadership work out again which old routes the nodes of this group must
// delete before their names may move. It does so if this node may have old routes, or the group is
// waiting for such a deletion. d.mu is held.
func (d *driverState) onMirrorChanged(oldRoutes bool) {
	if oldRoutes || d.l.releases.Plan(d.group).HasPendingReleases() {
		d.l.timers.Add(timerKey(timerRelease, d.group))
	}
}

// recordLostRoutes records that the routes of some names have gone with their connection. Unless the
// node has reported that loss, new routes of these names wait for its report.
func (d *driverState) recordLostRoutes(linkID string, names iter.Seq[fsm.NameKey]) {
	d.linkEndedAt = time.Now()
	if d.releaseState().OnLinkEnded(d.l.view(), linkID, names) {
		d.onMirrorChanged(true)
	}
}

// recordEndedLinks records the connections of the mirror that a fresh list no longer shows. It carries
// over a loss that was reported while the list was in flight, since the node does not report it again.
func (d *listDriver) recordEndedLinks(view *fsm.View, fresh map[string]*mirror.Link) {
	requestedAt, listing := d.slot.TakenSince()
	for id, before := range d.mirror.Links() {
		switch after, installed := fresh[id]; {
		case !installed:
			d.recordLostRoutes(id, maps.Keys(before.Routes))
			if len(before.Routes) > 0 {
				d.l.siblings.OnRoutesLost(d.group)
			}
		case before.Number != 0 && before.Number != after.Number:
			// This is a new connection, so do not carry over the loss that was reported for the
			// previous one. A connection's number is 0 until a list has shown it.
		case listing && !before.LossReportedAt.Before(requestedAt):
			after.LossReportedAt = before.LossReportedAt
		}
	}
	unused := false
	for id, installed := range fresh {
		link, known := view.Link(id)
		unused = unused || len(installed.Routes) > 0 && (!known || !link.UsedBy(d.id))
	}
	d.onMirrorChanged(unused)
}

// routesToDeleteFirst returns the routes to delete before the node ends the connections of linkIDs.
// Only a node with siblings has any: if a sibling offers their names already, the end of a connection
// would not withdraw them from the other peers.
func (d *linkDriver) routesToDeleteFirst(view *fsm.View, linkIDs []string) (c routeChanges) {
	if group, ok := view.Group(d.group); !ok || group.Present < 2 {
		return routeChanges{}
	}
	for _, id := range linkIDs {
		for name := range d.mirror.GetOrAddLink(id).RoutedNames(false) {
			c.deletes = append(c.deletes, mirror.Key{LinkID: id, Name: name})
		}
	}
	if c.asFullState = d.routes.shouldSendAsFullState(view, c); c.asFullState {
		return c
	}
	size := 0
	for i, route := range c.deletes {
		if size += push.RouteSize(route.Name, route.LinkID); size > push.MaxBytes || i == push.MaxRoutes {
			return routeChanges{deletes: slices.Clone(c.deletes[:i])}
		}
	}
	return c
}

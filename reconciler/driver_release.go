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

// This file is the driver's part of protocol C16: what its mirror says to the plan of its group.

// releasing returns what package release needs to know of the node. d.mu is held.
func (d *target) releasing() release.Node {
	return release.Node{ID: d.id, Group: d.group, Mirror: d.mirror, Links: d.linkStates, Channels: d.l.channels}
}

// Pending implements release.Member.
func (d *driver) Pending(view *fsm.View) (found []release.Pending, read bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.releasing().Pending(view, d.slot.Setting(), func(linkID string) bool { return d.manages(view, linkID) })
}

// Offers implements release.Member.
func (d *driver) Offers(name fsm.NameKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mirror.CanDelete(name) || slices.ContainsFunc(d.slot.Setting(), func(route mirror.Key) bool { return route.Name == name })
}

// PeerRoutes implements release.Member.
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

// mirrorChanged has the plan of the group made anew, if the mirror can matter to it. d.mu is held.
func (d *target) mirrorChanged(oldRoutes bool) {
	if oldRoutes || d.l.releases.Plan(d.group).Waits() {
		d.l.timers.Add(timerKey(timerRelease, d.group))
	}
}

// noteEnded notes that routes have gone with their connection, unless the node has reported that.
func (d *target) noteEnded(linkID string, names iter.Seq[fsm.NameKey]) {
	d.endedAt = time.Now()
	if d.releasing().OnLinkEnded(d.l.view(), linkID, names) {
		d.mirrorChanged(true)
	}
}

// noteEndedLinks takes the connections of the mirror that a list no longer shows. A loss that was
// reported while the list was on its way is not reported again, so it is kept.
func (d *listDriver) noteEndedLinks(view *fsm.View, fresh map[string]*mirror.Link) {
	asked, listing := d.slot.Since()
	for id, before := range d.mirror.Links() {
		switch after, held := fresh[id]; {
		case !held:
			d.noteEnded(id, maps.Keys(before.Routes))
			if len(before.Routes) > 0 {
				d.l.siblings.RoutesEnded(d.group)
			}
		case before.Number != 0 && before.Number != after.Number:
			// The report was about the connection before this one. The number is 0 until a list has shown it.
		case listing && !before.Reported.Before(asked):
			after.Reported = before.Reported
		}
	}
	unused := false
	for id, held := range fresh {
		link, known := view.Link(id)
		unused = unused || len(held.Routes) > 0 && (!known || !link.UsedBy(d.id))
	}
	d.mirrorChanged(unused)
}

// routesToWithdraw returns routes over connections that the node is about to end. A sibling may
// offer their names already, so a node with siblings deletes them first.
func (d *linkDriver) routesToWithdraw(view *fsm.View, linkIDs []string) (c changes) {
	if group, ok := view.Group(d.group); !ok || group.Present < 2 {
		return changes{}
	}
	for _, id := range linkIDs {
		for name := range d.mirror.Add(id).Names(false) {
			c.deletes = append(c.deletes, mirror.Key{LinkID: id, Name: name})
		}
	}
	if c.bulk = d.routes.isBulk(view, c); c.bulk {
		return c
	}
	size := 0
	for i, route := range c.deletes {
		if size += push.RouteSize(route.Name, route.LinkID); size > push.MaxBytes || i == push.MaxRoutes {
			return changes{deletes: slices.Clone(c.deletes[:i])}
		}
	}
	return c
}

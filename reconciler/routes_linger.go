package reconciler

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linger"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// This file ties package linger to the drivers (protocol H15). A lingering route is not held back as others are, since
// that would keep its node from confirming any index, and would end with a pass over all names.

// lingeringRoute is a route of a withdrawn name that the node is not to delete yet.
type lingeringRoute struct {
	// revision is that of the withdrawal.
	revision uint64
	// keptUntil is when the deletion is repeated that the node's sidecar has refused. It is zero if the route
	// waits for other nodes.
	keptUntil time.Time
	// isMarked says that the wait is over, and that the next batch compares the name.
	isMarked bool
}

func (l *leadership) newLingerBoard() *linger.Board {
	return linger.New(func(nodeID string) { l.timers.Add(timerKey(timerLinger, nodeID)) })
}

// followWithdrawals gives the board a batch of changes. former is the cache for the view before.
func (l *leadership) followWithdrawals(changes fsm.Changes, view *fsm.View, former *forwarderCache) {
	before := l.view()
	l.withdrawals.Follow(changes, view, linger.Options{
		IsChannel: l.channels.Knows,
		Forwarders: func(name fsm.Name) []string {
			if record, ok := before.NameRecord(name); ok {
				return former.of(before, before.ClassOf(record))
			}
			return nil
		},
	})
}

// lingers reports whether the route of a withdrawn name stays for now, and notes that in the step. A hub's route
// stays only if its sidecar has kept it. Another node's stays unless it could take sessions from another instance.
func (d *routeDriver) lingers(with *comparison, name fsm.NameKey, next *step) bool {
	withdrawal, ok := d.l.withdrawals.Lookup(name)
	if !ok {
		return false
	}
	route, link := d.workingRoute(with, name)
	switch {
	case link == nil:
		return false
	case d.session.Held && link.DestNode == d.id:
		if time.Now().Before(d.lingering[name].keptUntil) {
			return true
		}
		next.offer(route, withdrawal.Revision)
		return false
	case misleads(with, route):
		return false
	}
	next.lingering = append(next.lingering, lingeringName{name, withdrawal.Revision})
	return true
}

// workingRoute returns a name's route with its link, if the node has just one and that carries messages.
func (d *routeDriver) workingRoute(with *comparison, name fsm.NameKey) (key mirror.Key, link *fsm.Link) {
	for id, held := range d.mirror.Links() {
		route, holds := held.Routes[name]
		if !holds {
			continue
		}
		over, known := with.link(id)
		isSecondRoute := link != nil
		linkWorks := known && over.End(d.group) == d.id && carriesMessages(over, held)
		if isSecondRoute || route.Undeletable || !linkWorks {
			return mirror.Key{}, nil
		}
		key, link = mirror.Key{LinkID: id, Name: name}, over
	}
	return key, link
}

// lingeringName is a name whose route a step leaves in place, with the revision of its withdrawal.
type lingeringName struct {
	name     fsm.NameKey
	revision uint64
}

// offer lets the node's sidecar refuse the deletion of a route.
func (c *changes) offer(route mirror.Key, revision uint64) {
	if c.refusable == nil {
		c.refusable = map[mirror.Key]uint64{}
	}
	c.refusable[route] = revision
}

// appendRefusable adds such a deletion to an encoded command. A node and an older sidecar pass over its note.
func appendRefusable(command []byte, route mirror.Key) []byte {
	deletion := note.Attach(push.Route(route.Name.Name(), route.LinkID), &slimcppb.SidecarNote{MayKeepRoute: true})
	part := &controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{deletion}}
	command, _ = proto.MarshalOptions{}.MarshalAppend(command, part) // Only a text that is not UTF-8 fails, and the state has none.
	return command
}

func (d *routeDriver) noteLingering(names []lingeringName) {
	for _, n := range names {
		d.lingering[n.name] = lingeringRoute{revision: n.revision}
	}
	if len(names) > 0 {
		d.after(timerLinger, 0) // It learns how long to wait.
	}
}

// takeKept returns the deletions of a command without those that the sidecar has refused. These linger.
func (d *routeDriver) takeKept(c changes, answer southbound.Answer) []mirror.Key {
	if len(c.refusable) == 0 || answer.AllRoutesDone {
		return c.deletes
	}
	acks := routeAcks(answer.Ack)
	return slices.DeleteFunc(slices.Clone(c.deletes), func(route mirror.Key) bool {
		revision, mayRefuse := c.refusable[route]
		if !mayRefuse || acks[route].GetErrorMsg() != note.RouteKept {
			return false
		}
		d.lingering[route.Name] = lingeringRoute{revision: revision, keptUntil: time.Now().Add(linger.ReturnTime)}
		d.after(timerLinger, 0)
		return true
	})
}

// reviewLingering has the names compared whose routes have stopped lingering, and waits for the others.
func (d *routeDriver) reviewLingering() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.lingering) == 0 {
		return
	}
	d.l.withdrawals.Watch(d.id)
	var wait nextLook
	for name, route := range d.lingering {
		withdrawal, lingers := d.l.withdrawals.Lookup(name)
		if !route.keptUntil.IsZero() {
			withdrawal.Left = min(withdrawal.Left, time.Until(route.keptUntil))
		}
		if route.isMarked || lingers && wait.after(withdrawal.Left) {
			continue
		}
		route.isMarked = true
		d.lingering[name] = route
		d.batch.Mark(name)
		d.sweeping = false
		d.l.routes.Add(d.id)
	}
	if wait.lookAgain > 0 {
		d.after(timerLinger, wait.lookAgain)
	}
}

// forgetMarkedLingering is for the start of a batch, which has those names.
func (d *routeDriver) forgetMarkedLingering() {
	if len(d.lingering) == 0 {
		return
	}
	maps.DeleteFunc(d.lingering, func(_ fsm.NameKey, route lingeringRoute) bool { return route.isMarked })
	if len(d.lingering) == 0 {
		d.lingering = map[fsm.NameKey]lingeringRoute{} // A map never shrinks.
	}
}

// beforeLingering lowers an index to one that precedes the withdrawals whose routes linger. A new leader takes the
// route of a confirmed withdrawal for gone (protocol C15).
func (d *routeDriver) beforeLingering(index uint64) uint64 {
	for name, route := range d.lingering {
		if route.revision <= index && d.mirror.CanDelete(name) { // A pass over all names may have deleted it.
			index = route.revision - 1
		}
	}
	return index
}

// mayRouteOverAcceptedLink reports whether the node may have a deletable route of a name over a link that it has accepted.
func (d *routeDriver) mayRouteOverAcceptedLink(name fsm.NameKey) bool {
	if _, isUnknown := d.mirror.Unconfirmed[name]; isUnknown {
		return true
	}
	for _, held := range d.mirror.Links() {
		if route, holds := held.Routes[name]; holds && !held.Outgoing && !route.Undeletable {
			return true
		}
	}
	return false
}

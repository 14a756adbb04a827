package reconciler

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/pin"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A member that leaves a channel makes its node forget how to delete the channel's routes, and so does the end of
// any link that has one of them (protocol N6). So the routes of an id are pinned if the node announces it itself, or
// routes it over several links (protocol N14). One command does that:
//
//	set     shop/rooms/r1 (pinned by slim-cp)    over link 7
//	delete  shop/rooms/r1                        over link 7
//
// The node does the sets of a command first, so it is never without the route. It lists a name by the text of its
// first route, so the plain one must have been there, and no list shows a pin.
//
// So a route that an earlier driver has set may have either text. To set that text again would leave a route behind
// (E4). A command ahead therefore moves such a route to a third text, and deletes both others.

// These are what the last component of a route's name can end in.
const (
	plainText   = ""
	pinnedText  = pin.Mark
	interimText = pin.Mark + pin.Mark
)

func textOf(isPinned bool) string {
	if isPinned {
		return pinnedText
	}
	return plainText
}

// pinnedBytes is the most that a pin adds to a route in a command: the mark, and a byte for each of four lengths.
const pinnedBytes = len(pin.Mark) + 4

// wantsPins reports whether the node's routes of a name should be pinned.
func (d *routeDriver) wantsPins(view *fsm.View, record *fsm.NameRecord) bool {
	if len(record.Announcers) < 2 {
		return false
	}
	isOwn := slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == d.id })
	return (isOwn || len(view.Paths(view.ClassOf(record)).Hops(d.group)) > 1) && d.takesPins(view)
}

func (d *routeDriver) takesPins(view *fsm.View) bool {
	if view.ActiveSchema() < fsm.RouteWaitSchema || d.pinCheck.failed {
		return false
	}
	// Peers know a route by the id of its first subscription (E15).
	group, known := view.Group(d.group)
	return known && group.Present == 1 && !push.SiblingMayBeDead(view, d.id, d.peersAnswered)
}

// lacksPin reports whether a route that the node holds is to be pinned.
func (d *routeDriver) lacksPin(view *fsm.View, link *fsm.Link, record *fsm.NameRecord) bool {
	if len(record.Announcers) < 2 { // That is nearly every name of a pass.
		return false
	}
	route, held := d.mirror.RoutesOver(link.ID)[record.Key]
	canBePinned := held && !route.Pinned && !route.Undeletable
	if !canBePinned || link.Status != fsm.LinkApplied || !d.wantsPins(view, record) {
		return false
	}
	// An earlier leader has pinned the routes that the node had confirmed, so an election costs no command.
	return !route.Found || record.Revision > d.ackedAtStart
}

// pinsOf returns the routes of a name to pin, among those that the node holds and those that it is about to set.
func (d *routeDriver) pinsOf(view *fsm.View, name desired.Name, wanted []*fsm.Link, sets []mirror.Key) (pins []mirror.Key) {
	if !d.wantsPins(view, name.Record) {
		return nil
	}
	for _, link := range wanted {
		if key := (mirror.Key{LinkID: link.ID, Name: name.Key}); slices.Contains(sets, key) || d.lacksPin(view, link, name.Record) {
			pins = append(pins, key)
		}
	}
	return pins
}

// pinSize returns the most bytes of a command that pins routes.
func pinSize(routes []mirror.Key) int { return 3 * (commandSize(routes) + len(routes)*pinnedBytes) }

// pinCalls counts the routes as pinned from now on. If the answer is lost, a second pin would leave a route behind.
func (d *routeDriver) pinCalls(routes []mirror.Key) (calls []southbound.Call) {
	var ahead, sets, deletes []byte
	for _, route := range routes {
		former := plainText
		if d.mirror.Route(route).Found {
			former = interimText
			ahead = appendRoute(ahead, push.RoutesToSet, route, interimText)
			ahead = appendRoute(ahead, push.RoutesToDelete, route, plainText)
			ahead = appendRoute(ahead, push.RoutesToDelete, route, pinnedText)
		}
		sets = appendRoute(sets, push.RoutesToSet, route, pinnedText)
		deletes = appendRoute(deletes, push.RoutesToDelete, route, former)
		d.mirror.NotePin(route, false)
	}
	if len(ahead) > 0 {
		calls = append(calls, southbound.Call{Encoded: ahead})
	}
	return append(calls, southbound.Call{Encoded: slices.Concat(sets, deletes), Brief: true})
}

// appendRoute adds a route to an encoded command, under one of its texts.
func appendRoute(command []byte, section push.Section, route mirror.Key, text string) []byte {
	if text == plainText {
		return push.AppendRoute(command, section, route.Name, route.LinkID)
	}
	marked := []*controllerpb.Route{push.Route(route.Name.Name(), route.LinkID)}
	marked[0].Name.StrName.StrComponent_2 += text
	part := &controllerpb.ConfigurationCommand{RoutesToSet: marked}
	if section == push.RoutesToDelete {
		part = &controllerpb.ConfigurationCommand{RoutesToDelete: marked}
	}
	encoded, _ := proto.Marshal(part) // Only a text that is not UTF-8 fails, and the state has none.
	return append(command, encoded...)
}

// pinFoundCalls returns what has to go ahead of a full state. That must repeat each route under its present text, or
// the node deletes the route and sets it anew. So those are pinned that an earlier driver may have pinned, as far as
// they fit into one command.
func (d *routeDriver) pinFoundCalls(view *fsm.View, kept func(id string, held *mirror.Link) bool) []southbound.Call {
	if !d.takesPins(view) {
		return nil
	}
	var routes []mirror.Key
	room := push.MaxBytes
	for id, held := range d.mirror.Links() {
		if !kept(id, held) {
			continue
		}
		for name, route := range d.mirror.RoutesOver(id) {
			if !route.Found || route.Pinned || route.IsForgotten() || !hasBeenShared(desired.LookUp(view, name).Record) {
				continue
			}
			key := mirror.Key{LinkID: id, Name: name}
			if room -= pinSize([]mirror.Key{key}); room >= 0 && len(routes) < routesPerCommand(view) {
				routes = append(routes, key)
			}
		}
	}
	if len(routes) == 0 {
		return nil
	}
	return d.pinCalls(routes)
}

// hasBeenShared reports whether a name may have had several announcers: it has changed since its oldest one came.
func hasBeenShared(record *fsm.NameRecord) bool {
	return record != nil && (len(record.Announcers) > 1 || record.Revision != record.Announcers[0].First.Index)
}

// deleteByOtherText tries the refused deletions again whose route the node may know by its other text. It then hands
// on the last answer about each deletion.
func (d *routeDriver) deleteByOtherText(c changes, first ackOf, handle func(ackOf) slot.Next) slot.Next {
	var again []mirror.Key
	var command []byte
	for _, key := range c.deletes {
		if ack := first(key); ack == nil || ack.GetSuccess() || connectionMissing(ack.GetErrorMsg()) {
			continue
		}
		if route := d.mirror.Route(key); route.Found || route.Repeated {
			again, command = append(again, key), appendRoute(command, push.RoutesToDelete, key, textOf(!route.Pinned))
		}
	}
	if len(again) == 0 {
		return handle(first)
	}
	calls := []southbound.Call{{Encoded: command, Brief: true}}
	return d.ask(slot.Request{Calls: calls, Sets: c.sets, Handle: func(answers []southbound.Answer) slot.Next {
		second, acks := d.readAcks(push.RoutesToDelete, again, answers[0]), map[mirror.Key]*controllerpb.RouteAck{}
		for _, key := range again {
			acks[key] = second(key)
		}
		return handle(func(key mirror.Key) *controllerpb.RouteAck { return cmp.Or(acks[key], first(key)) })
	}})
}

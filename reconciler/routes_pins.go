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
//
// A node with peers needs another order, which routes_peerpins.go has.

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
	if len(record.Announcers) < 2 || !d.takesPins(view) {
		return false
	}
	isOwn := slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == d.id })
	if isOwn && view.ActiveSchema() >= fsm.PeerPinSchema {
		return true
	}
	return (isOwn || len(view.Paths(view.ClassOf(record)).Hops(d.group)) > 1) && !d.mayHavePeers(view)
}

func (d *routeDriver) takesPins(view *fsm.View) bool {
	return view.ActiveSchema() >= fsm.RouteWaitSchema && !d.pinCheck.failed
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

// addPins adds to a step the pins of a name: of the routes that the node holds, and of the sets from firstSet on.
func (d *routeDriver) addPins(view *fsm.View, name desired.Name, wanted []*fsm.Link, firstSet int, next *step) {
	if !d.wantsPins(view, name.Record) {
		return
	}
	var held []mirror.Key
	for _, link := range wanted {
		key := mirror.Key{LinkID: link.ID, Name: name.Key}
		if d.lacksPin(view, link, name.Record) && !slices.Contains(next.deletes, key) {
			held = append(held, key)
		}
	}
	if d.mayHavePeers(view) {
		next.addPeerPins(name, held, firstSet)
	} else {
		next.pins = append(append(next.pins, held...), next.sets[firstSet:]...)
	}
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

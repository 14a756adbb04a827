package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A node tells its peers of each route, and waits 5 s for one that has lost power. Under Kubernetes
// discovery that lasts until the pod is removed. With 20 names an increment takes 100 s, one route
// after the other. A full state deletes all its routes at once and then sets all at once, so it waits
// twice at most, and keeps the order of a step (protocol C5).
//
// A full state costs all routes of the node and a list. So they end once one is answered without that
// wait, as after a sibling has stopped in good order.

// deadPeerWait is how long a node waits for a peer, less a margin for the two clocks.
const deadPeerWait = 4 * time.Second

// callRoutes sends the increments that delete and set routes. While a sibling may be dead it
// sends one full state in their place, and handle gets an answer for each increment all the same.
func (d *routeDriver) callRoutes(work slot.Work, increments []southbound.Call, deletes, sets []mirror.Key, handle slot.Handler) slot.Next {
	view, sent := d.l.view(), time.Now()
	var command []byte
	cut := 0
	if d.needsFullState(deletes, sets) {
		if !d.takeRoom(work, d.fullStateBytes(len(sets))) {
			d.batch.MarkAll() // The batch may count these names as done already.
			return slot.Idle()
		}
		command, cut = d.fullState(func(string, *mirror.Link) bool { return true }, deletes, sets)
	}
	d.withdrawn, d.unanswered = nil, slices.Concat(deletes, sets)
	if command == nil || cut > 0 {
		return d.ask(slot.Request{Calls: increments, Sets: sets, Handle: func(answers []southbound.Answer) slot.Next {
			if time.Since(sent) >= deadPeerWait {
				d.peersAnswered = 0 // A sibling without a stream may have died since.
			}
			return handle(answers)
		}})
	}
	// The node tells its peers only of a name that it did not offer yet.
	told := slices.IndexFunc(sets, func(route mirror.Key) bool {
		_, own := desired.AnnouncerOf(view, d.id, route.Name.Name())
		return !own && !d.mirror.RoutesName(route.Name)
	})
	return d.ask(slot.Request{Calls: []southbound.Call{{Encoded: command}}, Sets: sets, Room: true, Handle: func(whole []southbound.Answer) slot.Next {
		answer := whole[0]
		if told >= 0 && time.Since(sent) < deadPeerWait && routeAcks(answer.Ack)[sets[told]].GetSuccess() {
			d.peersAnswered = view.Index()
		}
		d.reads.Request(resync.FullState) // They show a route that the mirror took for forgotten, and that has now gone.
		answers := []southbound.Answer{{Ack: deletionAcks(answer.Ack, deletes)}, answer}
		if len(sets) == 0 {
			answers = answers[:1]
		}
		return handle(answers[len(answers)-len(increments):])
	}})
}

// needsFullState returns false if increments are to be sent.
func (d *routeDriver) needsFullState(deletes, sets []mirror.Key) bool {
	if len(deletes) <= 1 && len(sets) <= 1 || d.mirror.Assumed || !push.SiblingMayBeDead(d.l.view(), d.id, d.peersAnswered) {
		return false
	}
	// A full state cannot delete a route and set it again.
	return !slices.ContainsFunc(sets, func(route mirror.Key) bool { return d.mirror.Holds(route.LinkID, route.Name) })
}

// deletionAcks returns what a full state's answer says of deleted routes, in the form of an
// increment's. The node names no link there, and does not mention a route that it has forgotten.
func deletionAcks(ack *controllerpb.ConfigurationCommandAck, deletes []mirror.Key) *controllerpb.ConfigurationCommandAck {
	removed := map[fsm.NameKey]int{}
	for _, status := range ack.GetRoutesStatus() {
		if name, err := fsm.ParseName(status.GetRoute().GetName()); err == nil && status.GetSuccess() && status.GetRoute().GetLinkId() == "" {
			removed[name.Key()]++
		}
	}
	acks := &controllerpb.ConfigurationCommandAck{}
	for _, route := range deletes {
		if removed[route.Name]--; removed[route.Name] >= 0 {
			acks.RoutesStatus = append(acks.RoutesStatus, &controllerpb.RouteAck{Route: push.Route(route.Name.Name(), route.LinkID), Success: true})
		}
	}
	return acks
}

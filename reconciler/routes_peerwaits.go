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

// A node tells its peers of each route of an increment, and waits for their answers before it takes the next.
// A full state deletes all its routes at once and then sets all at once, so it waits twice at most, and keeps the
// order of a step. But it costs all routes of the node and a list. So it is sent in two cases (protocol C5):
//
//   - A peer may be dead. The node waits 5 s for one that has lost power, so 20 names take 100 s. Under Kubernetes
//     discovery that lasts until the pod is removed. The full states end once one is answered without that wait,
//     as after a sibling has stopped in good order.
//   - The step is a bulk step: it changes many of a site's routes. While messages pass between the peers, an
//     answer takes up to 40 ms (E18). So deleting 1,000 routes and setting their successors takes over a minute.

const (
	// deadPeerWait is how long a node waits for a peer, less a margin for the two clocks.
	deadPeerWait = 4 * time.Second
	// minBulk is the least number of changes in a bulk step. Fewer take about as long as the list after a full state.
	minBulk = 8
	// maxBulkNames is about as many names as fit into a full state twice, with their old and their new route.
	maxBulkNames = 12_000
	// afterDrift is how long a node gets increments once a list has lacked routes that it had acknowledged. Until a
	// node has reported a lost link, it takes that link's routes for set over a new connection with the same number.
	// It then passes over them in a full state, but not in an increment.
	afterDrift = time.Minute
)

// changes are routes that one request deletes, then sets, and then pins.
type changes struct {
	deletes, sets, pins []mirror.Key
	// refusable are the deletions that the node's sidecar may refuse, with the revisions of their withdrawals
	// (protocol H15). It may have routes that are not among the deletes.
	refusable map[mirror.Key]uint64
	// pinnedSets and repins take the place of pins at a node with peers. The former are those of the sets that have
	// the pinned text at once. The latter are routes that the node holds, which are deleted and set with that text.
	pinnedSets, repins []mirror.Key
	// bulk says that they go out as a full state. They may be too many for increments.
	bulk bool
}

func (c changes) isEmpty() bool { return len(c.deletes)+len(c.sets)+len(c.pins)+len(c.repins) == 0 }

// mayTakeBulk reports whether a full state would pay for so many changes. It must be no more than thrice as large
// as the increments, and without a sidecar the list after it would fill the site's uplink. A node that accepts
// links gets none, since the mirror can only guess which routes over those the node has forgotten (protocol C6).
func (d *routeDriver) mayTakeBulk(view *fsm.View, count int) bool {
	node, known := view.Node(d.id)
	if count < minBulk || !known || !node.HasSidecar() || d.mirror.Assumed || time.Since(d.driftedAt) < afterDrift {
		return false
	}
	if group, ok := view.Group(d.group); !ok || group.Present < 2 {
		return false
	}
	for _, held := range d.mirror.Links() {
		if !held.Outgoing || held.Duplicate {
			return false
		}
	}
	held := d.mirror.RouteCount()
	return held <= min(2*count, maxBulkNames)
}

// isBulk reports whether changes are worth a full state, and fit into one. The deleted routes count, since the
// node's answer has them too.
func (d *routeDriver) isBulk(view *fsm.View, c changes) bool {
	if !d.mayTakeBulk(view, len(c.deletes)+len(c.sets)) || d.setsAgain(c) || d.stepBytes(c) > resync.Budget(view) {
		return false
	}
	size := commandSize(c.sets) + (len(c.pinnedSets)+len(c.repins))*pinnedBytes
	for id, held := range d.mirror.Links() {
		size += len(id) + keptLinkBytes
		for name, route := range held.Routes {
			if size += push.RouteSize(name, id); route.Pinned {
				size += pinnedBytes
			}
		}
	}
	return size <= maxFullState
}

// stepBytes estimates a full state together with its answer. That comes whole from a sidecar of 0.5.0, or if
// anything has failed.
func (d *routeDriver) stepBytes(c changes) int {
	return (d.mirror.RouteCount() + len(c.sets)) * (resync.EncodedRouteBytes + resync.AckedRouteBytes)
}

// setsAgain reports whether a route is deleted and set again, which a full state cannot do.
func (d *routeDriver) setsAgain(c changes) bool {
	return slices.ContainsFunc(c.sets, func(route mirror.Key) bool { return d.mirror.Holds(route.LinkID, route.Name) })
}

// mayMeetDeadPeer reports whether changes go out as a full state because a sibling may be dead.
func (d *routeDriver) mayMeetDeadPeer(c changes) bool {
	isLone := max(len(c.deletes), len(c.sets))+len(c.repins) <= 1
	return !isLone && !d.mirror.Assumed && push.SiblingMayBeDead(d.l.view(), d.id, d.peersAnswered) && !d.setsAgain(c)
}

// lostPin returns a pinned route that is to be set alone, by an increment, ahead of a step that would be a full state.
//
// A node reports a lost link only by the listed texts. So it takes its pinned routes for set over the link's next
// connection, and passes over them in every full state, as a list then shows (see afterDrift). An increment sets
// such a route, but waits 5 s for a dead peer. So while other names wait, these routes alternate with full states.
func (d *routeDriver) lostPin(next step) (_ mirror.Key, found bool) {
	if time.Since(d.driftedAt) >= afterDrift || !d.mayMeetDeadPeer(next.changes) {
		return mirror.Key{}, false
	}
	othersWait := d.batch.Waiting() || len(next.deletes)+len(next.repins) > 0 || len(next.sets) > len(next.pinnedSets)
	if d.sentLostPin && othersWait {
		return mirror.Key{}, false
	}
	for _, route := range next.pinnedSets {
		// A name's old route must go before its new one is set (E15), and a refused route has its own retries.
		if _, refused := d.failures[route]; !refused && !d.mirror.RoutesName(route.Name) {
			return route, true
		}
	}
	return mirror.Key{}, false
}

// callRoutes sends changes as increments, or as one full state. In either case handle gets an answer for the
// deletions and one for the sets, if there are any. Those for the pins follow, but not after a full state.
func (d *routeDriver) callRoutes(work slot.Work, c changes, handle slot.Handler) slot.Next {
	var state fullState
	d.mirror.SettingPinned(c.pinnedSets)
	if len(c.pins) == 0 && (c.bulk || d.mayMeetDeadPeer(c)) {
		if !d.takeRoom(work, min(d.stepBytes(c), resync.Budget(d.l.view()))) {
			d.batch.MarkAll() // The batch may count these names as done already.
			return slot.Idle()
		}
		d.pinInFullState(c)
		state = d.fullState(keepsAll, c.deletes, c.sets)
	}
	d.withdrawn, d.unanswered = nil, slices.Concat(c.deletes, c.sets, c.pins, c.repins)
	if state.encoded == nil || state.cut > 0 {
		return d.callIncrements(c, handle)
	}
	return d.callFullState(state, c, handle)
}

func keepsAll(string, *mirror.Link) bool { return true }

func (d *routeDriver) callIncrements(c changes, handle slot.Handler) slot.Next {
	var calls []southbound.Call
	if len(c.deletes) > 0 {
		calls = append(calls, d.routeCall(push.RoutesToDelete, c.deletes, c.refusable))
	}
	if len(c.sets) > 0 {
		calls = append(calls, d.routeCall(push.RoutesToSet, c.sets, nil))
	}
	if len(c.pins) > 0 {
		calls = append(calls, d.pinCalls(c.pins)...)
	}
	calls = append(calls, d.repinCalls(c.repins)...)
	sent := time.Now()
	return d.ask(slot.Request{Calls: calls, Sets: c.sets, Handle: func(answers []southbound.Answer) slot.Next {
		if time.Since(sent) >= deadPeerWait {
			d.peersAnswered = 0 // A sibling without a stream may have died since.
		}
		return handle(answers)
	}})
}

func (d *routeDriver) callFullState(state fullState, c changes, handle slot.Handler) slot.Next {
	view, sent := d.l.view(), time.Now()
	// The node tells its peers only of a name that it did not offer yet.
	told := slices.IndexFunc(c.sets, func(route mirror.Key) bool {
		_, own := desired.AnnouncerOf(view, d.id, route.Name.Name())
		return !own && !d.mirror.RoutesName(route.Name)
	})
	call := southbound.Call{Encoded: state.encoded, RouteAcks: uint32(state.routes + len(c.deletes) + len(c.repins))}
	return d.ask(slot.Request{Calls: []southbound.Call{call}, Sets: c.sets, Room: true, Handle: func(whole []southbound.Answer) slot.Next {
		answer := whole[0]
		if told >= 0 && time.Since(sent) < deadPeerWait && (answer.AllRoutesDone || routeAcks(answer.Ack)[c.sets[told]].GetSuccess()) {
			d.peersAnswered = view.Index()
		}
		d.reads.Request(resync.FullState) // They show a route that the mirror took for forgotten, and that has now gone.
		var answers []southbound.Answer
		if len(c.deletes) > 0 {
			answers = append(answers, answerToDeletions(answer, c.deletes))
		}
		if len(c.sets) > 0 {
			answers = append(answers, answer)
		}
		return handle(answers)
	}})
}

// answerToDeletions returns what a full state's answer says of deleted routes, in the form of an increment's.
// The node names no link there, and does not mention a route that it has forgotten. It also calls the deletion of a
// route a success if the connection has ended, which shows only in its refusal to keep the link.
func answerToDeletions(answer southbound.Answer, deletes []mirror.Key) southbound.Answer {
	ended := map[string]bool{}
	for _, status := range answer.Ack.GetConnectionsStatus() {
		if !status.GetSuccess() {
			ended[status.GetLinkId()] = true
		}
	}
	if answer.AllRoutesDone && len(ended) == 0 {
		return answer
	}
	removed := map[fsm.NameKey]int{}
	for _, status := range answer.Ack.GetRoutesStatus() {
		if name, err := fsm.ParseName(status.GetRoute().GetName()); err == nil && status.GetSuccess() && status.GetRoute().GetLinkId() == "" {
			removed[name.Key()]++
		}
	}
	acks := &controllerpb.ConfigurationCommandAck{}
	for _, route := range deletes {
		status := &controllerpb.RouteAck{Route: push.Route(route.Name.Name(), route.LinkID)}
		switch removed[route.Name]--; {
		case ended[route.LinkID]:
			status.ErrorMsg = "connection not found"
		case answer.AllRoutesDone || removed[route.Name] >= 0:
			status.Success = true
		default:
			continue
		}
		acks.RoutesStatus = append(acks.RoutesStatus, status)
	}
	return southbound.Answer{Ack: acks}
}

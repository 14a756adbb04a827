package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/pins"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A node notifies its peers of each route of a delta (an incremental command), and waits for their
// answers before it processes the next. A full state deletes all its routes at once and then sets all
// at once, so it waits twice at most, and keeps the order of a step. But it has to carry all routes of
// the node, and a route list must follow. So the route changes of a step are sent as a full state in
// two cases (protocol C5):
//
//   - A peer may be dead. The node waits 5 s for a peer that has lost power, so 20 names take 100 s.
//     Under Kubernetes discovery that lasts until the pod is removed. The full states end once one is
//     answered without that wait, as after a sibling has stopped in good order.
//   - The step is a full sync: it changes many of a site's routes. While messages pass between the
//     peers, an answer takes up to 40 ms (E18). So deleting 1,000 routes and setting their successors
//     by deltas takes over a minute.

const (
	// deadPeerWait is the response time that shows that a node has waited for a dead peer: its timeout
	// of 5 s, less a margin for the difference of the two clocks.
	deadPeerWait = 4 * time.Second
	// minFullSyncChanges is the least number of route changes that are sent as one full state to save
	// time. Fewer changes, sent one by one, take about as long as the route list that follows a full
	// state.
	minFullSyncChanges = 8
	// maxFullSyncNames is about as many names as fit into a full state twice, with their old and their new route.
	maxFullSyncNames = 12_000
	// deltasOnlyAfterRouteLoss is how long large route changes are not sent as a full state, after the
	// node's route list has lacked routes that it had acknowledged. Until a node has reported a lost
	// link, it believes that link's routes to be set over a new connection with the same number. It
	// then skips them in a full state, but not in a delta.
	deltasOnlyAfterRouteLoss = time.Minute
)

// routeChanges are the routes that one request deletes, then sets, and then pins.
type routeChanges struct {
	deletes, sets, pins []mirror.Key
	// refusableDeletes are the deletions that the node's sidecar may refuse, each with the log index of
	// its name's withdrawal (protocol H15). The map may have routes that are not in deletes.
	refusableDeletes map[mirror.Key]uint64
	// A node with peers uses pinnedSets and routesToRepin instead of pins. pinnedSets are the routes in
	// sets that are pinned from the start. routesToRepin are installed routes, which are deleted and
	// then set again as pinned.
	pinnedSets, routesToRepin []mirror.Key
	// asFullState is true if the changes are sent as one full state. They may be too many for deltas.
	asFullState bool
}

func (c routeChanges) isEmpty() bool {
	return len(c.deletes)+len(c.sets)+len(c.pins)+len(c.routesToRepin) == 0
}

// routeAnswers are a node's answers to routeChanges. Each call stores its own.
type routeAnswers struct {
	deletions, sets southbound.Answer
	// pins are the results of routeChanges.pins and routesToRepin.
	pins []pins.Result
}

func (a *routeAnswers) addPin(result pins.Result) { a.pins = append(a.pins, result) }

// pinsAtNodeWithPeers returns the routes that are set with the pin's suffix while they have no plain form.
func (c routeChanges) pinsAtNodeWithPeers() []mirror.Key {
	return slices.Concat(c.pinnedSets, c.routesToRepin)
}

// fullStateMayPayOff reports whether count route changes may be worth sending as one full state instead
// of deltas. The full state must be at most three times as large as the deltas. The node needs a
// sidecar, or the route list that follows would fill the site's uplink. And it must accept no links,
// since the mirror can only guess which routes over such links the node has forgotten (protocol C6).
func (d *routeDriver) fullStateMayPayOff(view *fsm.View, count int) bool {
	node, known := view.Node(d.id)
	if count < minFullSyncChanges || !known || !node.HasSidecar() || d.mirror.RoutesAreGuessed || time.Since(d.routesFoundMissingAt) < deltasOnlyAfterRouteLoss {
		return false
	}
	if group, ok := view.Group(d.group); !ok || group.Present < 2 {
		return false
	}
	for _, installed := range d.mirror.Links() {
		if !installed.Outgoing || installed.HasTwoConnections {
			return false
		}
	}
	installed := d.mirror.RouteCount()
	return installed <= min(2*count, maxFullSyncNames)
}

// shouldSendAsFullState reports whether route changes are worth sending as one full state, and fit into
// one. The deleted routes count towards its size, since the node's answer has them too.
func (d *routeDriver) shouldSendAsFullState(view *fsm.View, c routeChanges) bool {
	if !d.fullStateMayPayOff(view, len(c.deletes)+len(c.sets)) || d.setsInstalledRoute(c) || d.fullStateAndAnswerBytes(c) > resync.MemoryBudget(view) {
		return false
	}
	size := commandSize(c.sets) + (len(c.pinnedSets)+len(c.routesToRepin))*pins.ExtraBytes
	for id, installed := range d.mirror.Links() {
		size += len(id) + keptLinkBytes
		for name, route := range installed.Routes {
			if size += push.RouteSize(name, id); route.IsPinned() {
				size += pins.ExtraBytes
			}
		}
	}
	return size <= maxFullStateBytes
}

// fullStateAndAnswerBytes estimates the memory of a full state together with the node's whole answer. A
// sidecar usually shortens that answer, but not if anything has failed.
func (d *routeDriver) fullStateAndAnswerBytes(c routeChanges) int {
	return (d.mirror.RouteCount() + len(c.sets)) * (resync.EncodedRouteBytes + resync.AckedRouteBytes)
}

// setsInstalledRoute reports whether the changes set a route that the node has now, that is, delete it
// and set it again. A full state cannot do that.
func (d *routeDriver) setsInstalledRoute(c routeChanges) bool {
	return slices.ContainsFunc(c.sets, func(route mirror.Key) bool { return d.mirror.HasRoute(route.LinkID, route.Name) })
}

// needsFullStateForDeadPeer reports whether route changes go out as one full state because a sibling
// may be dead, for which the node would wait after each route of a delta.
func (d *routeDriver) needsFullStateForDeadPeer(c routeChanges) bool {
	isLone := max(len(c.deletes), len(c.sets))+len(c.routesToRepin) <= 1
	return !isLone && !d.mirror.RoutesAreGuessed && push.SiblingMayBeDead(d.l.view(), d.id, d.noDeadPeerAtIndex) && !d.setsInstalledRoute(c)
}

// sendDeltasOrFullState sends route changes as deltas (incremental commands), or as one full state. In
// either case handle gets one answer for the deletions and one for the new routes. Only deltas have
// answers about pins.
func (d *routeDriver) sendDeltasOrFullState(work slot.Work, c routeChanges, handle func(*routeAnswers) slot.Next) slot.Next {
	var states stepStates
	d.mirror.RecordPinnedSets(c.pinnedSets)
	if len(c.pins) == 0 && (c.asFullState || d.needsFullStateForDeadPeer(c)) {
		view := d.l.view()
		temporaries := pins.TemporaryRoutes(view, d.mirror, c.pinsAtNodeWithPeers(), slices.Concat(c.deletes, c.routesToRepin))
		if !d.acquireFullStateQuota(work, min(d.fullStateAndAnswerBytes(c)+d.temporaryStatesBytes(c, temporaries), resync.MemoryBudget(view))) {
			d.batch.MarkAllDirty() // Nothing was sent, but the batch may already count these names as done.
			return slot.Idle()
		}
		states = d.encodeStepStates(view, c, temporaries)
	}
	d.withdrawnInFlight, d.mirror.UnansweredRoutes = nil, slices.Concat(c.deletes, c.sets, c.pins, c.routesToRepin)
	if !states.canBeSent() {
		return d.sendAsDeltas(c, handle)
	}
	return d.sendAsFullState(states, c, handle)
}

// encodeStepStates encodes the full states of a step, and records its pins in the mirror. Nothing more is
// needed to pin an installed route: in a full state the node deletes before it sets, which is the order
// that its peers need.
func (d *routeDriver) encodeStepStates(view *fsm.View, c routeChanges, temporaries []mirror.Key) stepStates {
	states := stepStates{temporaryCount: len(temporaries)}
	markPinned(d.mirror, d.pinsAt(view).LikelyPinned(c.deletes))
	if len(temporaries) > 0 {
		states.addTemporaries = d.encodeFullState(keepEveryLink, nil, temporaries)
	}
	markPinned(d.mirror, c.routesToRepin)
	states.change = d.encodeFullState(keepEveryLink, c.deletes, slices.Concat(c.sets, temporaries))
	if len(temporaries) > 0 {
		states.deleteTemporaries = d.encodeFullState(keepEveryLink, c.deletes, c.sets)
	}
	return states
}

func keepEveryLink(string, *mirror.Link) bool { return true }

func (d *routeDriver) sendAsDeltas(c routeChanges, handle func(*routeAnswers) slot.Next) slot.Next {
	var calls []slot.Call
	var answers routeAnswers
	temporaries := pins.TemporaryRoutes(d.l.view(), d.mirror, c.pinsAtNodeWithPeers(), c.deletes)
	if len(c.deletes) > 0 {
		deletion := d.routeCall(push.RoutesToDelete, c.deletes, c.refusableDeletes)
		calls = append(calls, slot.Call{Call: deletion, Handle: slot.StoreIn(&answers.deletions)})
	}
	if len(c.sets) > 0 {
		calls = append(calls, slot.Call{Call: d.routeCall(push.RoutesToSet, c.sets, nil), Handle: slot.StoreIn(&answers.sets)})
	}
	calls = append(calls, pinCalls(d.mirror, c.pins, answers.addPin)...)
	calls = append(calls, repinCalls(d.mirror, c.routesToRepin, answers.addPin)...)
	sent := time.Now()
	return d.sendRequest(slot.Request{Calls: d.withTemporaryDeltas(calls, temporaries), RoutesToSet: c.sets, Then: func() slot.Next {
		if time.Since(sent) >= deadPeerWait {
			d.noDeadPeerAtIndex = 0 // The slow answer suggests that a sibling has died since that index.
		}
		return handle(&answers)
	}})
}

func (d *routeDriver) sendAsFullState(states stepStates, c routeChanges, handle func(*routeAnswers) slot.Next) slot.Next {
	view, sent := d.l.view(), time.Now()
	// Find a new route for which the node must wait for its peers, so that a quick answer shows that
	// none is dead. The node notifies its peers only of a name that it neither serves nor routes yet.
	newlyOffered := slices.IndexFunc(c.sets, func(route mirror.Key) bool {
		_, own := desired.AnnouncerOf(view, d.id, route.Name.Name())
		return !own && !d.mirror.HasRouteOfName(route.Name)
	})
	var answer southbound.Answer
	calls := states.calls(len(c.deletes)+len(c.routesToRepin), slot.StoreIn(&answer))
	return d.sendRequest(slot.Request{Calls: calls, RoutesToSet: c.sets, KeepsMemoryQuota: true, Then: func() slot.Next {
		if newlyOffered >= 0 && time.Since(sent) < deadPeerWait && (answer.AllRoutesDone || routeAcks(answer.Ack)[c.sets[newlyOffered]].GetSuccess()) {
			d.noDeadPeerAtIndex = view.Index()
		}
		d.readSchedule.Request(resync.FullState) // Read the route list: a route that the mirror took for undeletable may have gone with the full state.
		answers := routeAnswers{sets: answer}
		if len(c.deletes) > 0 {
			answers.deletions = answerToDeletions(answer, c.deletes)
		}
		return handle(&answers)
	}})
}

// answerToDeletions extracts the acknowledgements of deleted routes from a full state's answer, in the
// form that a delta's answer has. In a full state's answer, the node names no link for a deleted route,
// and does not mention a route that it has forgotten. It also acknowledges a deletion if the connection
// has ended, which shows only in its refusal to keep the link.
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

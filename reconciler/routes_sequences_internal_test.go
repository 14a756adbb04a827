package reconciler

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/pins"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// A driver and a simulated node go through the sequences of one route's events, the shortest first. After
// each, the mirror must be right about the route, or have its doubt on record. Of the sequences with the
// same outcome only the first is continued, so the search ends when no event leads to a new one.
func TestTheMirrorIsRightAfterEverySequenceOfEvents(t *testing.T) {
	for end, dialled := range map[string]bool{"the node has dialled the link": true, "the node has accepted the link": false} {
		t.Run(end, func(t *testing.T) {
			withRouteRig(t, dialled, func(rig *routeRig) { searchRouteEvents(rig, routeEvents()) })
		})
	}
}

func searchRouteEvents(rig *routeRig, events []routeEvent) {
	seen, sequenceCount := map[routeOutcome]bool{}, 0
	for queue := [][]routeEvent{nil}; len(queue) > 0; queue, sequenceCount = queue[1:], sequenceCount+1 {
		sequence := queue[0]
		run := rig.play(sequence)
		outcome := run.finish()
		if seen[outcome] {
			continue
		}
		seen[outcome] = true
		if fault := outcome.fault(); fault != "" {
			rig.t.Errorf("%s, after: %s\n%+v", fault, describeEvents(sequence), outcome)
			continue
		}
		for _, event := range events {
			if event.isPossible(run) {
				queue = append(queue, append(slices.Clone(sequence), event))
			}
		}
	}
	rig.t.Logf("%d sequences have %d outcomes", sequenceCount, len(seen))
}

func describeEvents(sequence []routeEvent) string {
	var names []string
	for _, event := range sequence {
		names = append(names, event.name)
	}
	return strings.Join(names, "; ")
}

// routeOutcome is the state of the driver and of the node after a sequence.
type routeOutcome struct {
	node     nodeRoute
	mirrored bool
	route    mirror.Route
	// hasLink is true if the mirror has the link, and isLinkListed if a list has shown it.
	hasLink, isLinkListed bool
	// isDeletionUnproven is true if the driver remembers a deletion that only a list can prove.
	isDeletionUnproven bool
	// isWithdrawalUnheard is true if a withdrawal is on its way through the log.
	isWithdrawalUnheard bool
	// doubtsDeletion is true if an acknowledged deletion would be followed by a list, at once or later.
	doubtsDeletion bool
	expectsRefusal bool
}

// fault returns what the mirror is wrong about, or "".
func (o routeOutcome) fault() string {
	copies := 0
	for _, has := range []bool{o.node.plain, o.node.pinned, o.node.interim, o.node.forgotten} {
		if has {
			copies++
		}
	}
	canDelete := o.node.plain || o.node.pinned
	switch {
	case o.mirrored && !o.node.exists:
		return "the mirror has a route that the node lacks"
	case !o.mirrored && o.node.exists && !o.isDeletionUnproven:
		return "the node keeps a route that the mirror takes for deleted"
	case !o.mirrored || o.isWithdrawalUnheard:
		return ""
	case o.route.IsUndeletable() && !o.node.forgotten:
		return "the link would be replaced for a route that the node can delete"
	case o.route.IsUndeletable():
		return ""
	case copies > 1 && !o.doubtsDeletion:
		return "the node has the route twice, and its deletion would be believed"
	case !canDelete && !o.expectsRefusal && !o.doubtsDeletion:
		return "the node cannot delete a route that the mirror has no doubt about"
	}
	return ""
}

// mishap is what happens while a request is in flight.
type mishap string

const (
	noMishap          mishap = ""
	requestLost       mishap = "request lost"
	answerLost        mishap = "answer lost"
	withdrawnInFlight mishap = "withdrawal ahead of the answer"
)

// routeRun is one sequence of events.
type routeRun struct {
	*routeRig
	d *driver
	// mishap is what happens to the next request.
	mishap mishap
	// isWithdrawalUnheard is true if the node has withdrawn the name, and the driver hears of it after the next event.
	isWithdrawalUnheard bool
	// ledgerHasRoute is what the node's sidecar recalls, if it is asked.
	ledgerHasRoute bool
}

func (rig *routeRig) play(sequence []routeEvent) *routeRun {
	r := &routeRun{routeRig: rig}
	r.startDriver(mirror.SetInStream)
	for _, event := range sequence {
		d, wasUnheard := r.d, r.isWithdrawalUnheard
		r.isWithdrawalUnheard = false
		event.happen(r)
		if wasUnheard && d == r.d { // A new driver never hears of it.
			r.d.routes.onWithdrawal(r.key.Name)
		}
		for r.d.readSchedule.BlocksCommands() {
			r.execute(r.d.lists.readLists)
		}
	}
	return r
}

func (r *routeRun) finish() routeOutcome {
	route := r.route()
	_, isUnproven := r.d.mirror.UnprovenDeletions[r.key]
	link, hasLink := r.d.mirror.Link(r.key.LinkID)
	outcome := routeOutcome{
		node: r.takeNodeRoute(), mirrored: r.hasRoute(), route: route, hasLink: hasLink, isLinkListed: hasLink && link.Number != 0,
		isDeletionUnproven: isUnproven, isWithdrawalUnheard: r.isWithdrawalUnheard,
		doubtsDeletion: r.d.routes.mustVerifyDeletion(r.key.Name, route) || route.IsInherited(),
		expectsRefusal: r.d.routes.pinsAt(r.leadership.view()).MayRefuseDeletion(r.key),
	}
	r.d.stop(ErrSessionOver)
	return outcome
}

func (r *routeRun) route() mirror.Route { return r.d.mirror.Route(r.key) }
func (r *routeRun) hasRoute() bool      { return r.d.mirror.HasRoute(r.key.LinkID, r.key.Name) }
func (r *routeRun) keys() []mirror.Key  { return []mirror.Key{r.key} }

// execute lets the driver carry out an action, and has the node answer until the slot is free.
func (r *routeRun) execute(action func() slot.Next) {
	r.d.mu.Lock()
	r.d.slot.Execute(action())
	r.d.mu.Unlock()
	for r.isSlotTaken() {
		asked := r.calls.asked
		if r.calls.asked = nil; len(asked) == 0 {
			rest() // The slot waits for a proposal.
		}
		for _, call := range asked {
			call.answer(r.answer(call.Call))
		}
		r.mishap = noMishap
	}
}

func (r *routeRun) isSlotTaken() bool {
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	return r.d.slot.IsTaken()
}

func (r *routeRun) answer(call southbound.Call) southbound.Answer {
	if r.mishap == requestLost {
		return southbound.Answer{Err: southbound.ErrUnreachable}
	}
	answer := r.node.answer(call)
	switch r.mishap {
	case answerLost:
		return southbound.Answer{Err: southbound.ErrUnreachable}
	case withdrawnInFlight:
		r.mishap = noMishap
		r.withdraw()
		r.d.routes.onWithdrawal(r.key.Name)
	}
	if call.Recall != nil && r.d.lists.warmStart != nil {
		recalled := &slimcppb.RecalledRoutes{}
		if r.ledgerHasRoute {
			recalled.Sum = brief.Hash(recalled.GetSeed(), r.key.Name.Encoded(), r.key.LinkID)
		}
		answer.Recall = &slimcppb.Recall{Routes: recalled, Resumed: true}
	}
	return answer
}

func (r *routeRun) replaceDriver(session fsm.Session) {
	if r.d != nil {
		r.d.stop(ErrSessionOver)
	}
	r.d = newDriver(r.leadership, r.record, session, r.leadership.view())
	r.d.initialCommandStage = stageBegun
}

// startDriver starts a driver that reads the node's lists, and guesses that the route has the given age.
func (r *routeRun) startDriver(age mirror.RouteAge) {
	session, _ := r.record.CommandSession()
	switch age {
	case mirror.SetInStream:
	case mirror.SetBeforeStream:
		session.Name.Counter++
	case mirror.AgeUnknown:
		session.Epoch = math.MaxUint64
	}
	r.replaceDriver(session)
	r.readLists()
}

// moveSidecar starts a driver from the mirror of the last one. The sidecar's ledger believes each answer, as a mirror does.
func (r *routeRun) moveSidecar() {
	warm := r.d.exportWarmStart()
	r.ledgerHasRoute = r.hasRoute()
	session, _ := r.record.CommandSession()
	session.HasSidecar, session.Continued = true, true
	r.replaceDriver(session)
	r.d.lists.useWarmStart(warm)
	r.d.readSchedule.Request(resync.ConnectionsOnlyStart)
	r.d.lists.prepareGuessedMirror()
}

func (r *routeRun) readLists() {
	r.d.readSchedule.Request(resync.RouteSweep)
	r.execute(r.d.lists.readLists)
}

func (r *routeRun) send(c routeChanges) {
	r.execute(func() slot.Next {
		return r.d.routes.sendStep(r.leadership.view(), r.record, routeStep{routeChanges: c})
	})
}

// renewLink leaves the mirror as it is if the link has come up since the last list: only the driver that
// has dialled it knows of it.
func (r *routeRun) renewLink() {
	if r.d.mirror.RemoveLink(r.key.LinkID); r.dialled {
		r.d.mirror.GetOrAddLink(r.key.LinkID).Outgoing = true
	}
}

// withdraw has an application with the route's name come and go, as a channel's member does.
func (r *routeRun) withdraw() {
	r.node.Announce(timerName.Wire())
	r.node.Withdraw(timerName.Wire())
}

// guessPinned decides the likely text of the route, if an earlier driver has set it.
func (r *routeRun) guessPinned(isPinned bool) {
	recalled := &slimcppb.RecalledPins{}
	if isPinned {
		recalled.Routes = []uint64{brief.Hash(0, r.key.Name.Encoded(), r.key.LinkID)}
	}
	r.d.pinSession.OnRecall(&slimcppb.Recall{Pins: recalled})
}

func (r *routeRun) sendFullState(c routeChanges, isLikelyPinned bool) {
	r.guessPinned(isLikelyPinned)
	c.asFullState = true
	r.send(c)
}

func (r *routeRun) probe(isLikelyPinned bool) {
	r.guessPinned(isLikelyPinned)
	r.execute(func() slot.Next { return r.d.routes.probePinStates(r.leadership.view(), r.keys(), slot.Idle) })
}

// routeEvent is something that happens to a route.
type routeEvent struct {
	name       string
	isPossible func(*routeRun) bool
	happen     func(*routeRun)
}

// routeCommands returns the commands that a driver may send about a route.
func routeCommands() []routeEvent {
	isMissing := func(r *routeRun) bool { return !r.hasRoute() }
	mayDelete := func(r *routeRun) bool { return r.hasRoute() && !r.route().IsUndeletable() }
	mayPin := func(r *routeRun) bool { return mayDelete(r) && !r.route().IsPinned() }
	isTextUnknown := func(r *routeRun) bool { return pins.IsTextUnknown(r.leadership.view(), r.key.Name, r.route()) }
	return []routeEvent{
		{"set", isMissing, func(r *routeRun) { r.send(routeChanges{sets: r.keys()}) }},
		{"set and pin", isMissing, func(r *routeRun) { r.send(routeChanges{sets: r.keys(), pins: r.keys()}) }},
		{"set as pinned", isMissing, func(r *routeRun) { r.send(routeChanges{sets: r.keys(), pinnedSets: r.keys()}) }},
		{"set in a full state", isMissing, func(r *routeRun) { r.sendFullState(routeChanges{sets: r.keys()}, false) }},
		{"set as pinned in a full state", isMissing, func(r *routeRun) {
			r.sendFullState(routeChanges{sets: r.keys(), pinnedSets: r.keys()}, false)
		}},
		{"pin", mayPin, func(r *routeRun) { r.send(routeChanges{pins: r.keys()}) }},
		{"pin as with peers", mayPin, func(r *routeRun) { r.send(routeChanges{routesToRepin: r.keys()}) }},
		{"pin in a full state", mayPin, func(r *routeRun) { r.sendFullState(routeChanges{routesToRepin: r.keys()}, false) }},
		{"full state", (*routeRun).hasRoute, func(r *routeRun) { r.sendFullState(routeChanges{}, false) }},
		{"full state, likely pinned", isTextUnknown, func(r *routeRun) { r.sendFullState(routeChanges{}, true) }},
		{"probe, likely plain", isTextUnknown, func(r *routeRun) { r.probe(false) }},
		{"probe, likely pinned", isTextUnknown, func(r *routeRun) { r.probe(true) }},
		{"delete", mayDelete, func(r *routeRun) { r.send(routeChanges{deletes: r.keys()}) }},
		{"delete in a full state", mayDelete, func(r *routeRun) { r.sendFullState(routeChanges{deletes: r.keys()}, false) }},
	}
}

// routeEvents returns the commands, with each mishap and without, and all else that happens to a route.
func routeEvents() []routeEvent {
	events := routeCommands()
	for _, command := range routeCommands() {
		for _, mishap := range []mishap{requestLost, answerLost, withdrawnInFlight} {
			events = append(events, routeEvent{fmt.Sprintf("%s (%s)", command.name, mishap), command.isPossible, func(r *routeRun) {
				r.mishap = mishap
				command.happen(r)
			}})
		}
	}
	always := func(*routeRun) bool { return true }
	isAccepted := func(r *routeRun) bool { return !r.dialled }
	isGone := func(r *routeRun) bool { return !r.hasRoute() && len(r.d.mirror.UnprovenDeletions) == 0 }
	return append(events,
		routeEvent{"new link", isGone, (*routeRun).renewLink},
		routeEvent{"list", always, (*routeRun).readLists},
		routeEvent{"withdrawal", always, func(r *routeRun) { r.withdraw(); r.d.routes.onWithdrawal(r.key.Name) }},
		routeEvent{"withdrawal, heard late", always, func(r *routeRun) { r.withdraw(); r.isWithdrawalUnheard = true }},
		routeEvent{"new leader", always, func(r *routeRun) { r.startDriver(mirror.SetInStream) }},
		routeEvent{"new leader that takes the route for old", isAccepted, func(r *routeRun) { r.startDriver(mirror.SetBeforeStream) }},
		routeEvent{"new leader that cannot tell the age", isAccepted, func(r *routeRun) { r.startDriver(mirror.AgeUnknown) }},
		routeEvent{"the sidecar moves", always, (*routeRun).moveSidecar},
		routeEvent{"new stream", isAccepted, func(r *routeRun) { // It would end a link that the node has dialled.
			r.node.CloseStream()
			r.node.register()
			r.startDriver(mirror.SetBeforeStream)
		}},
	)
}

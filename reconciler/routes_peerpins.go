package reconciler

import (
	"iter"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A node tells its peers only of the first and the last route of a name, and they delete by the subscription's id
// (protocol E20). If it had the plain and the pinned route at once, they would keep theirs for good. So a node with
// peers sets a new route with the pinned text at once, and a route that it holds takes two commands:
//
//	delete  shop/rooms/r1                        over link 7
//	set     shop/rooms/r1 (pinned by slim-cp)    over link 7
//
// Each id has its own pair, with no wait between the two. So it lacks its route for as long as in a move of that id
// alone (protocol C4), and waits for no other name meanwhile.
//
// Only the ids of the node's own applications are pinned there. When a link ends, the node withdraws no pinned route
// from its peers. For such an id it would not withdraw the plain one either, but for any other it does.

// swapsPerRepin lets a step pin six ids. A sidecar shortens the answers to 16 commands at a time (protocol H7).
const swapsPerRepin = maxSwaps / 6

// mayHavePeers reports whether the node has a sibling, or may still be connected to a former one.
func (d *routeDriver) mayHavePeers(view *fsm.View) bool {
	group, known := view.Group(d.group)
	return !known || group.Present > 1 || push.SiblingMayBeDead(view, d.id, d.peersAnswered)
}

// addPeerPins pins the routes of a name: those that a node with peers holds, or else the sets from firstSet on.
func (s *step) addPeerPins(name desired.Name, held []mirror.Key, firstSet int) {
	if len(held) == 0 {
		s.pinnedSets = append(s.pinnedSets, s.sets[firstSet:]...)
		return
	}
	s.repins = append(s.repins, held...)
	s.swaps += swapsPerRepin
	if len(s.sets) > firstSet { // The plain routes must be the name's last when they go.
		s.sets, s.again = s.sets[:firstSet], append(s.again, name)
	}
}

// byName yields the runs of routes that have one name.
func byName(routes []mirror.Key) iter.Seq[[]mirror.Key] {
	return func(yield func([]mirror.Key) bool) {
		for rest := routes; len(rest) > 0; {
			end := 1
			for end < len(rest) && rest[end].Name == rest[0].Name {
				end++
			}
			if !yield(rest[:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// repinCalls returns two calls for each name. Like pinCalls, it counts the routes as pinned from now on.
func (d *routeDriver) repinCalls(routes []mirror.Key) (calls []southbound.Call) {
	for ofName := range byName(routes) {
		var deletes, sets []byte
		for _, route := range ofName {
			if d.mirror.Route(route).Found { // It may be pinned already.
				deletes = appendRoute(deletes, push.RoutesToDelete, route, pinnedText)
			}
			deletes = appendRoute(deletes, push.RoutesToDelete, route, plainText)
			sets = appendRoute(sets, push.RoutesToSet, route, pinnedText)
			d.mirror.NotePin(route, false)
		}
		calls = append(calls, southbound.Call{Encoded: deletes, Brief: true}, southbound.Call{Encoded: sets, Brief: true})
	}
	return calls
}

// takePeerPinAnswers takes what the node has said of the pinned sets, and the answers to the repinCalls. A full state
// has none of the latter, and a list follows it anyway.
func (d *routeDriver) takePeerPinAnswers(c changes, ofSets ackOf, answers []southbound.Answer) {
	for _, route := range c.pinnedSets {
		d.planPinCheck(route, true, ofSets(route).GetSuccess(), isRefusedSet(ofSets(route)))
	}
	if len(answers) == 0 {
		return
	}
	for ofName := range byName(c.repins) {
		ofDeletes, ofPins := acksOf(answers[0]), acksOf(answers[1])
		answers = answers[2:]
		for _, route := range ofName {
			allDone := ofDeletes(route).GetSuccess() && ofPins(route).GetSuccess()
			d.mirror.NotePin(route, allDone && !d.mirror.Route(route).Found)
			d.planPinCheck(route, true, allDone, isRefusedSet(ofPins(route)))
		}
	}
}

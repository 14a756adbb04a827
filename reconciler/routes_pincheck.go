package reconciler

import (
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/pin"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

// pinCheckDelay keeps the list that checks a pin out of the way of the channel's next invitations.
const pinCheckDelay = 2 * time.Second

// pinCheck says whether the node takes pins as known releases do. SLIM does not promise that.
type pinCheck struct {
	// last is the route that was pinned last. The next list has to show it.
	last           mirror.Key
	passed, failed bool
	// withoutPlain says that this route was set without the plain one. Any node lists it by the pinned text if no
	// application had the name at that moment, which the state may not know yet.
	withoutPlain bool
}

// takePinAnswer takes the answer to the last of the pinCalls.
func (d *routeDriver) takePinAnswer(routes []mirror.Key, answer southbound.Answer) {
	acks := answer.Ack.GetRoutesStatus()
	hasFailed := func(ack *controllerpb.RouteAck) bool { return !ack.GetSuccess() }
	isWhole := answer.AllRoutesDone || len(acks) == 2*len(routes)
	allDone := isWhole && !slices.ContainsFunc(acks, hasFailed)
	for _, route := range routes {
		// A found route may also have been one that the node had forgotten.
		d.mirror.NotePin(route, allDone && !d.mirror.Route(route).Found)
	}
	d.planPinCheck(routes[0], false, allDone, !isWhole || slices.ContainsFunc(acks[:min(len(acks), len(routes))], isRefusedSet))
}

// isRefusedSet reports whether the node has not set a route although it has the link.
func isRefusedSet(ack *controllerpb.RouteAck) bool {
	return !ack.GetSuccess() && !connectionMissing(ack.GetErrorMsg())
}

// planPinCheck has the node's lists read if the outcome of a pin calls for that.
func (d *routeDriver) planPinCheck(route mirror.Key, withoutPlain, allDone, isRefused bool) {
	switch {
	case isRefused:
		d.read(resync.PinUnproven) // The node has deleted the plain route all the same.
		if !d.pinCheck.passed {
			d.stopPinning(route)
		}
	case !allDone:
		d.readAfter(resync.PinUnproven, pinCheckDelay)
	case !d.pinCheck.passed:
		d.pinCheck.last, d.pinCheck.withoutPlain = route, withoutPlain
		d.readAfter(resync.PinUnproven, pinCheckDelay)
	}
}

func (d *target) stopPinning(route mirror.Key) {
	d.pinCheck.failed = true
	d.logger.Warn("node does not keep pinned routes, so its channels may cost links", "route", route.Name.Name())
}

// checkPins looks at a list that is about to replace the mirror. If the node has lost the last pin or made another
// name of it, its pinned routes are set anew, and it gets no further pins.
func (d *listDriver) checkPins(fresh map[string]*mirror.Link, list *southbound.Answer) {
	check := &d.pinCheck
	if check.passed || check.last == (mirror.Key{}) {
		return
	}
	marked := markedNames(list.Routes)
	if name := check.last.Name; !check.failed && check.withoutPlain && marked[name] && !listsPlain(list.Routes, name) {
		check.last = mirror.Key{} // Only an entry with each text would show a mistake, so the next pin is checked.
		return
	}
	before, _ := d.mirror.Link(check.last.LinkID)
	if after := fresh[check.last.LinkID]; !check.failed && before != nil && after != nil {
		check.passed = after.Routes[check.last.Name].Pinned && !marked[check.last.Name]
		// The number is 0 after a dial.
		isSameConnection := (before.Number == 0 || after.Number == before.Number) && after.Revision == before.Revision
		if route := before.Routes[check.last.Name]; !check.passed && route.Pinned && !route.Doubtful && isSameConnection {
			d.stopPinning(check.last)
		}
	}
	if !check.failed || list.Digest != nil {
		return
	}
	for id, link := range fresh { // An entry with the mark does not show that the plain route is there.
		maps.DeleteFunc(link.Routes, func(name fsm.NameKey, route mirror.Route) bool {
			return marked[name] && (route.Pinned || !d.mirror.Holds(id, name))
		})
	}
}

// listsPlain reports whether a list has an entry of a name without the mark.
func listsPlain(entries []*controllerpb.RouteEntry, key fsm.NameKey) bool {
	return slices.ContainsFunc(entries, func(entry *controllerpb.RouteEntry) bool {
		name, err := fsm.ParseName(entry.GetName())
		return err == nil && name == key.Name() && !pin.IsMarked(entry.GetName())
	})
}

func markedNames(entries []*controllerpb.RouteEntry) map[fsm.NameKey]bool {
	marked := map[fsm.NameKey]bool{}
	for _, entry := range entries {
		if name, err := fsm.ParseName(entry.GetName()); err == nil && pin.IsMarked(entry.GetName()) {
			marked[name.Key()] = true
		}
	}
	return marked
}
